//! The instance's agent must be connected.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(_: &Request, candidate: &Candidate) -> bool {
    candidate.instance.connected
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::Disconnected)
}
