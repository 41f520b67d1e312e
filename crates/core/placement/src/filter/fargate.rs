//! Fargate instances accept only tasks that require an instance group.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use barque_model::attribute::INSTANCE_GROUP;

/// The attribute filter checks that it is the right group.
pub(crate) fn check(request: &Request, candidate: &Candidate) -> bool {
    !candidate.instance.is_fargate()
        || request.attributes.iter().any(|required| required.name == INSTANCE_GROUP)
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::FargateOnly)
}
