//! `distinctInstance`: no other task of the group on the instance.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    !request.distinct_instance || candidate.group(&request.group).present == 0
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then(|| FilterFailure::NotDistinct { group: request.group.clone() })
}
