//! CPU units must be free.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    candidate.free.cpu_units >= request.resources.cpu_units
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::Cpu {
        free_units: candidate.free.cpu_units,
        wanted_units: request.resources.cpu_units,
    })
}
