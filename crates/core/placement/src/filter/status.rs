//! The instance must be ACTIVE.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;
use barque_model::InstanceStatus;

pub(super) fn check(_: &Request, candidate: &Candidate) -> bool {
    candidate.instance.status == InstanceStatus::Active
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then(|| Verdict::NotActive(candidate.instance.status))
}
