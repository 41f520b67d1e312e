//! A process's private key and certificate, with the CA roots that it trusts.

use crate::error::IdentityError;
use crate::name::{Identity, Owner};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use std::iter;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Line length of a PEM file, in characters.
const PEM_LINE_LENGTH: usize = 64;

/// A private key, its certificate and the trusted CA roots, stored in this order in a PEM file. During a
/// rotation the file contains both roots.
pub struct Credentials {
    key: PrivateKeyDer<'static>,
    certificate: CertificateDer<'static>,
    ca_roots: Vec<CertificateDer<'static>>,
    owner: Owner,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").field("identity", self.identity()).finish_non_exhaustive()
    }
}

impl Credentials {
    pub(crate) fn new(
        key: Vec<u8>,
        certificate: CertificateDer<'static>,
        ca_roots: Vec<CertificateDer<'static>>,
    ) -> Result<Self, IdentityError> {
        let owner = Owner::parse(&certificate)?;
        let key = PrivatePkcs8KeyDer::from(key).into();
        Ok(Self { key, certificate, ca_roots, owner })
    }

    /// Parses credentials from PEM.
    ///
    /// # Errors
    ///
    /// Returns [`IdentityError::Malformed`] unless the text contains a key, a Barque certificate and a CA
    /// certificate. Returns [`IdentityError::Expired`] if the certificate has expired, allowing for an
    /// agent's renewal grace period.
    pub fn from_pem(pem: &str) -> Result<Self, IdentityError> {
        let malformed = |error: &dyn std::fmt::Display| IdentityError::malformed("identity", error);
        let key = PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| malformed(&error))?;
        let certificates: Result<Vec<CertificateDer<'static>>, _> =
            CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        let mut certificates = certificates.map_err(|error| malformed(&error))?.into_iter();
        let (Some(certificate), 1..) = (certificates.next(), certificates.len()) else {
            return Err(malformed(&"expected at least two certificates: the owner's and the CA's"));
        };
        let credentials = Self::new(key.secret_pkcs8_der().to_vec(), certificate, certificates.collect())?;
        if credentials.renewable_until() <= SystemTime::now() {
            return Err(IdentityError::Expired("the certificate"));
        }
        Ok(credentials)
    }

    /// Encodes the credentials as PEM. The result contains the private key.
    #[must_use]
    pub fn to_pem(&self) -> String {
        let key = pem("PRIVATE KEY", self.key.secret_der());
        let certificates = iter::once(&self.certificate).chain(&self.ca_roots);
        iter::once(key).chain(certificates.map(|certificate| pem("CERTIFICATE", certificate))).collect()
    }

    /// Encodes the trusted CA certificates as PEM.
    #[must_use]
    pub fn ca_pem(&self) -> String {
        self.ca_roots.iter().map(|root| pem("CERTIFICATE", root)).collect()
    }

    /// Atomically writes the credentials to a file that only its owner can read.
    ///
    /// # Errors
    ///
    /// Returns [`IdentityError::File`] if the file cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), IdentityError> {
        let failed = |error| IdentityError::File { path: path.display().to_string(), error };
        barque_files::durable::write(path, self.to_pem().as_bytes()).map_err(failed)
    }

    /// Returns the identity in the certificate.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.owner.identity
    }

    /// Returns the first half of the validity period. A time before it indicates a wrong clock; after it,
    /// renewal is due.
    #[must_use]
    pub fn fresh_period(&self) -> Range<SystemTime> {
        let Range { start, end } = self.owner.valid_period;
        start..start + end.duration_since(start).unwrap_or_default() / 2
    }

    /// Returns the end of the validity period.
    #[must_use]
    pub fn expires_at(&self) -> SystemTime {
        self.owner.valid_period.end
    }

    /// Returns the last time at which the credentials can be renewed.
    #[must_use]
    pub fn renewable_until(&self) -> SystemTime {
        self.owner.renewable_until()
    }

    pub(crate) fn ca_roots(&self) -> &[CertificateDer<'static>] {
        &self.ca_roots
    }

    pub(crate) fn certified_key(&self) -> Result<Arc<CertifiedKey>, IdentityError> {
        let key = rustls::crypto::ring::sign::any_supported_type(&self.key)
            .map_err(|error| IdentityError::malformed("key", &error))?;
        Ok(Arc::new(CertifiedKey::new(vec![self.certificate.clone()], key)))
    }
}

/// Returns a certificate's validity period.
pub(crate) fn validity(certificate: &[u8]) -> Result<Range<SystemTime>, IdentityError> {
    let (_, parsed) = X509Certificate::from_der(certificate)
        .map_err(|error| IdentityError::malformed("certificate", &error))?;
    let to_time = |seconds: i64| UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or_default());
    Ok(to_time(parsed.validity().not_before.timestamp())..to_time(parsed.validity().not_after.timestamp()))
}

/// Encodes DER as a PEM block.
pub(crate) fn pem(kind: &str, der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    let mut pem = format!("-----BEGIN {kind}-----\n");
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (line, after) = rest.split_at(rest.len().min(PEM_LINE_LENGTH));
        pem.extend([line, "\n"]);
        rest = after;
    }
    pem + &format!("-----END {kind}-----\n")
}
