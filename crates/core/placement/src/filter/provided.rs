//! Machines that Barque provides take only tasks that ask for their group.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;
use barque_model::attribute::INSTANCE_GROUP;

/// Which group it is, the filter of attributes says.
pub(crate) fn check(request: &Request, candidate: &Candidate) -> bool {
    !candidate.instance.is_provided() || request.attributes.iter().any(|wanted| wanted.name == INSTANCE_GROUP)
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::Provided)
}
