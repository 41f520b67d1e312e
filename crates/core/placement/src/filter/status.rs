//! The instance must be ACTIVE.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use barque_model::InstanceStatus;

pub(super) fn check(_: &Request, candidate: &Candidate) -> bool {
    candidate.instance.effective_status() == InstanceStatus::Active
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then(|| FilterFailure::NotActive(candidate.instance.effective_status()))
}
