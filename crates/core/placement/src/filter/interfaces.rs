//! The instance must have a free network interface for an `awsvpc` task.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.interfaces <= candidate.free_interfaces
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::NoInterface)
}
