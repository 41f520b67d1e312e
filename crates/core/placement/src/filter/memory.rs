//! Memory must be free.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    candidate.free.memory_mib >= request.resources.memory_mib
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::Memory {
        free_mib: candidate.free.memory_mib,
        required_mib: request.resources.memory_mib,
    })
}
