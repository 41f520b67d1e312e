//! The instance's zone must have one of the task's subnets.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    let zone = || candidate.instance.zone();
    request.zones.as_ref().is_none_or(|zones| zones.iter().any(|allowed| allowed == zone()))
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::OutsideSubnets)
}
