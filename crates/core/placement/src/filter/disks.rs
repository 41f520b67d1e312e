//! The instance's disks must have room: an image, a writable layer and logs come with every task.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;
use barque_model::Resources;

/// Who asks for no room at all only wants to know whether a task belongs there, as the keeper of daemons does: what runs on a
/// full disk runs on.
pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.resources == Resources::default() || !candidate.instance.has_full_disk()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    (!check(request, candidate)).then_some(Verdict::FullDisk)
}
