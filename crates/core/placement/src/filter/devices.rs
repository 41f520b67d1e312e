//! GPUs and other devices must be free, whole or in part.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.devices.is_empty() || candidate.devices.lacks(&request.devices).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    let kind = candidate.devices.lacks(&request.devices)?;
    Some(Verdict::Device {
        kind,
        free_thousandths: candidate.devices.parts(kind).iter().sum(),
        wanted_thousandths: request.devices.parts(kind).iter().sum(),
    })
}
