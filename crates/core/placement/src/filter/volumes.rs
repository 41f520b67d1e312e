//! A task with persistent volumes runs at their home.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use barque_model::Resources;

/// A request for no resources only asks whether a task belongs on the instance, as the daemon reconciler does. It
/// ignores the obstacle, which can be that task itself.
pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.volumes.as_ref().is_none_or(|volumes| {
        volumes.allows(candidate.instance.id)
            && (volumes.obstacle.is_none() || request.resources == Resources::default())
    })
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    let volumes = request.volumes.as_ref().filter(|_| !check(request, candidate))?;
    volumes.failure(candidate.instance.id).map(FilterFailure::Volume)
}
