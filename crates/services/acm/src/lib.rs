//! AWS Certificate Manager, API version 2015-12-08: imported certificates for load balancers.
//!
//! # Invariants
//! - A private key is stored only encrypted. No response or error contains it.
//! - A stored certificate matches its key, and the proxy's TLS library accepts both.
//! - A certificate cannot be deleted while a listener uses it.
//!
//! # Not here
//! Issuing and renewing certificates, and the stored message (`barque-routing`).

mod certificate;
mod describe;
mod pem;
#[rustfmt::skip]
mod shapes;

use barque_routing::elb::{Certificate, DESCRIPTORS};
use barque_service_kit::{Error, Kind, Service, View, code as generic};
use shapes::{code, op};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the `acm` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/acm.json"))
        .rename(generic::CONFLICT, code::CONFLICT)
        .rename(generic::INVALID_TOKEN, code::INVALID_ARGS)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS)
        .kind(Kind::of::<Certificate>(DESCRIPTORS))
        .mutation::<op::ImportCertificate>()
        .mutation::<op::DeleteCertificate>()
        .mutation::<op::AddTagsToCertificate>()
        .mutation::<op::RemoveTagsFromCertificate>()
        .query::<op::DescribeCertificate>()
        .query::<op::GetCertificate>()
        .query::<op::ListCertificates>()
        .query::<op::ListTagsForCertificate>()
}

/// Returns the expiry and the ID of the certificate that expires first.
///
/// # Errors
///
/// Returns an error if a stored certificate cannot be decoded.
pub fn first_certificate_expiry(view: &View<'_>) -> Result<Option<(SystemTime, String)>, Error> {
    let mut expiries = Vec::new();
    for certificate in view.list::<Certificate>("", None) {
        let certificate = certificate?;
        for der in pem::certificates("Certificate", certificate.certificate_pem.as_bytes())? {
            let expiry_s = pem::parse(&der)?.validity().not_after.timestamp().unsigned_abs();
            expiries.push((UNIX_EPOCH + Duration::from_secs(expiry_s), certificate.uuid.clone()));
        }
    }

    Ok(expiries.into_iter().min())
}
