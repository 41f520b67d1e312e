//! `memberOf`: every expression must match the instance.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use alloc::string::ToString;
use barque_query::Expr;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    unmatched(request, candidate).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    let expression = unmatched(request, candidate)?.to_string();
    Some(FilterFailure::NotMember { expression })
}

fn unmatched<'a>(request: &'a Request, candidate: &Candidate) -> Option<&'a Expr> {
    request.member_of.iter().find(|expression| !expression.matches(candidate))
}
