//! GPUs and other devices must be free, whole or in part.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    request.devices.is_empty() || candidate.devices.first_shortage(&request.devices).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    let kind = candidate.devices.first_shortage(&request.devices)?;
    Some(FilterFailure::Device {
        kind,
        free_thousandths: candidate.devices.parts(kind).iter().sum(),
        required_thousandths: request.devices.parts(kind).iter().sum(),
    })
}
