//! CPU units must be free.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    candidate.free.cpu_units >= request.resources.cpu_units
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::Cpu {
        free_units: candidate.free.cpu_units,
        required_units: request.resources.cpu_units,
    })
}
