//! The instance's disks must have free space, because every task brings an image, a writable layer and logs.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use barque_model::Resources;

/// A request for no resources only asks whether a task belongs on the instance, as the daemon reconciler
/// does. It passes, so that running tasks stay on a full disk.
pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.resources == Resources::default() || !candidate.instance.has_full_disk()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    (!check(request, candidate)).then_some(FilterFailure::FullDisk)
}
