//! `distinctInstance`: no other task of the group on the instance.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    !request.distinct_instance || candidate.group(&request.group).present == 0
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then(|| Verdict::NotDistinct { group: request.group.clone() })
}
