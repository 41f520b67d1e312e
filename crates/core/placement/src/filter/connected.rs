//! The instance's agent must be connected.

use crate::request::Request;
use crate::verdict::Verdict;
use crate::view::Candidate;

pub(super) fn check(_: &Request, candidate: &Candidate) -> bool {
    candidate.instance.connected
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::Disconnected)
}
