//! Attributes that the task needs must be there.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;
use barque_model::Attribute;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    missing(request, candidate).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    missing(request, candidate).cloned().map(Verdict::Attribute)
}

fn missing<'a>(request: &'a Request, candidate: &Candidate) -> Option<&'a Attribute> {
    request.attributes.iter().find(|wanted| !candidate.instance.has(wanted))
}
