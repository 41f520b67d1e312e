//! There must be room for the interface that a task has for itself.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.interfaces <= candidate.free_interfaces
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::NoInterface)
}
