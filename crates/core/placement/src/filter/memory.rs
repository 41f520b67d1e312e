//! Memory must be free.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    candidate.free.memory_mib >= request.resources.memory_mib
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::Memory {
        free_mib: candidate.free.memory_mib,
        wanted_mib: request.resources.memory_mib,
    })
}
