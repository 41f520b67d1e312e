//! AWS Certificate Manager, API version 2015-12-08: certificates for load balancers, imported or from an ACME CA.
//!
//! # Invariants
//! - A private key is stored only encrypted. No response or error contains it.
//! - A stored certificate matches its key, and the proxy's TLS library accepts both.
//! - A certificate cannot be deleted while a listener uses it.
//! - No CA is contacted before the operator has accepted its terms, and no order is placed for a name that does not
//!   lead to the installation.
//! - A certificate is replaced only by a valid one, in one transaction with its key, and keeps its ARN.
//!
//! # Not here
//! The stored messages (`barque-routing`), and answering challenges (`barque-traffic` and `barque-cloud-map`).

mod acme;
mod certificate;
mod describe;
mod expiry;
mod pem;
mod request;
#[rustfmt::skip]
mod shapes;

pub use acme::{Settings, configure};
pub use expiry::{ExpiringCertificate, expiring_certificates};

use barque_routing::elb::{AcmeAccount, Certificate, CertificateRequest, DESCRIPTORS};
use barque_service_kit::{Kind, Service, code as generic};
use shapes::{code, op};

/// Returns the `acm` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/acm.json"))
        .rename(generic::CONFLICT, code::CONFLICT)
        .rename(generic::INVALID_TOKEN, code::INVALID_ARGS)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS)
        .kind(Kind::of::<Certificate>(DESCRIPTORS))
        .kind(Kind::of::<CertificateRequest>(DESCRIPTORS))
        .kind(Kind::of::<AcmeAccount>(DESCRIPTORS))
        .mutation::<op::RequestCertificate>()
        .mutation::<op::ImportCertificate>()
        .mutation::<op::DeleteCertificate>()
        .mutation::<op::AddTagsToCertificate>()
        .mutation::<op::RemoveTagsFromCertificate>()
        .query::<op::DescribeCertificate>()
        .query::<op::GetCertificate>()
        .query::<op::ListCertificates>()
        .query::<op::ListTagsForCertificate>()
        .reconciler(acme::Issuer::new)
        .periodic(expiry::Publisher)
}
