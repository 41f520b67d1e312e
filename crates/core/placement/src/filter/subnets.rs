//! The zone must have one of the subnets that the task may be in.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    let zone = || candidate.instance.zone();
    request.zones.as_ref().is_none_or(|zones| zones.iter().any(|wanted| wanted == zone()))
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::OutsideSubnets)
}
