//! The instance must have the attributes that the task requires.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use barque_model::Attribute;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    missing(request, candidate).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    missing(request, candidate).cloned().map(FilterFailure::Attribute)
}

fn missing<'a>(request: &'a Request, candidate: &Candidate) -> Option<&'a Attribute> {
    request.attributes.iter().find(|required| !candidate.instance.has_attribute(required))
}
