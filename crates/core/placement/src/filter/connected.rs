//! The instance's agent must be connected.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(_: &Request, candidate: &Candidate) -> bool {
    candidate.instance.connected
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::Disconnected)
}
