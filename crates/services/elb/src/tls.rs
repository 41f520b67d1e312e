//! The certificates and security policies of listeners.
//!
//! The proxy offers only TLS 1.3, and TLS 1.2 with ECDHE and AEAD ciphers. That is at least as strict as each of
//! the listed policies. FIPS and post-quantum policies promise more, so they are not listed.

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Arn, Certificate, Listener};
use barque_service_kit::{Error, View};

use crate::code;
pub(crate) use barque_routing::elb::ssl_policy::{DEFAULT_POLICY, POLICIES};

/// The proxy's cipher suites for TLS 1.3.
pub(crate) const TLS13_CIPHERS: &[&str] =
    &["TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"];

/// The proxy's cipher suites for TLS 1.2.
pub(crate) const TLS12_CIPHERS: &[&str] = &[
    "ECDHE-ECDSA-AES256-GCM-SHA384",
    "ECDHE-ECDSA-AES128-GCM-SHA256",
    "ECDHE-ECDSA-CHACHA20-POLY1305",
    "ECDHE-RSA-AES256-GCM-SHA384",
    "ECDHE-RSA-AES128-GCM-SHA256",
    "ECDHE-RSA-CHACHA20-POLY1305",
];

/// Checks the name of a security policy.
pub(crate) fn check_policy(name: &str) -> Result<(), Error> {
    POLICIES.contains(&name).then_some(()).ok_or_else(|| {
        let message = format!(
            "SSL policy '{}' not found. DescribeSSLPolicies lists the policies that this server supports.",
            shorten(name)
        );
        Error::new(code::SSL_POLICY_NOT_FOUND, message)
    })
}

/// Returns the ID of the certificate with this ARN.
pub(crate) fn certificate_id(view: &View<'_>, arn: &str) -> Result<String, Error> {
    let certificate =
        Certificate::id_in(view.scope(), arn).map(|id| view.get::<Certificate>(id)).transpose()?;
    certificate.flatten().map(|certificate| certificate.value.uuid).ok_or_else(|| {
        let message = format!("Certificate '{arn:.256}' not found. Request or import it with ACM.");
        Error::new(code::CERTIFICATE_NOT_FOUND, message)
    })
}

/// Sets a listener's default certificate. A pending one cannot replace one that clients accept.
pub(crate) fn set_default_certificate(
    view: &View<'_>,
    listener: &mut Listener,
    arn: &str,
) -> Result<(), Error> {
    let id = certificate_id(view, arn)?;
    let is_pending =
        |id: &str| view.get::<Certificate>(id).map(|found| found.is_none_or(|it| it.is_pending()));

    if is_pending(&id)? && !is_pending(&listener.default_certificate)? {
        let message =
            format!("Certificate '{arn}' has not been issued yet, so it cannot replace the listener's.");
        return Err(Error::new(code::CERTIFICATE_NOT_FOUND, message));
    }
    listener.default_certificate = id;
    Ok(())
}
