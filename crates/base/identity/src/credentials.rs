//! What a process shows: a key and its certificate, with the authorities that it trusts.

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

/// Characters in a line of a PEM file.
const LINE: usize = 64;

/// A key, its certificate and the authority's. In a file they stand in this order. While one root of the authority takes the place of
/// another, both are in it.
pub struct Credentials {
    key: PrivateKeyDer<'static>,
    certificate: CertificateDer<'static>,
    authorities: Vec<CertificateDer<'static>>,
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
        authorities: Vec<CertificateDer<'static>>,
    ) -> Result<Self, IdentityError> {
        let owner = Owner::of(&certificate)?;
        let key = PrivatePkcs8KeyDer::from(key).into();
        Ok(Self { key, certificate, authorities, owner })
    }

    /// Those of a file.
    ///
    /// # Errors
    /// If the text is not a key with a certificate of Barque's and that of its authority, or it is good for nothing any more: that of an
    /// agent gets it new ones for a while after its end.
    pub fn read(pem: &str) -> Result<Self, IdentityError> {
        let malformed = |error: &dyn std::fmt::Display| IdentityError::malformed("identity", error);
        let key = PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| malformed(&error))?;
        let certificates: Result<Vec<CertificateDer<'static>>, _> =
            CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        let mut certificates = certificates.map_err(|error| malformed(&error))?.into_iter();
        let (Some(certificate), 1..) = (certificates.next(), certificates.len()) else {
            return Err(malformed(&"it has not two certificates, its own and the authority's"));
        };
        let credentials = Self::new(key.secret_pkcs8_der().to_vec(), certificate, certificates.collect())?;
        if credentials.renewable_until() <= SystemTime::now() {
            return Err(IdentityError::Expired("the certificate"));
        }
        Ok(credentials)
    }

    /// Their file. A secret.
    #[must_use]
    pub fn to_pem(&self) -> String {
        let key = pem("PRIVATE KEY", self.key.secret_der());
        let certificates = iter::once(&self.certificate).chain(&self.authorities);
        iter::once(key).chain(certificates.map(|certificate| pem("CERTIFICATE", certificate))).collect()
    }

    /// Writes the file, for its owner alone and as a whole.
    ///
    /// # Errors
    /// If the disk refuses.
    pub fn write(&self, path: &Path) -> Result<(), IdentityError> {
        let failed = |error| IdentityError::File { path: path.display().to_string(), error };
        barque_files::durable::write(path, self.to_pem().as_bytes()).map_err(failed)
    }

    /// Whose they are.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.owner.identity
    }

    /// The first half of their life. Before it a clock was wrong, and after it is time for new ones.
    #[must_use]
    pub fn fresh(&self) -> Range<SystemTime> {
        let Range { start, end } = self.owner.good;
        start..start + end.duration_since(start).unwrap_or_default() / 2
    }

    /// Until when they get their owner new ones.
    #[must_use]
    pub fn renewable_until(&self) -> SystemTime {
        self.owner.renewable_until()
    }

    pub(crate) fn authorities(&self) -> &[CertificateDer<'static>] {
        &self.authorities
    }

    pub(crate) fn certified_key(&self) -> Result<Arc<CertifiedKey>, IdentityError> {
        let key = rustls::crypto::ring::sign::any_supported_type(&self.key)
            .map_err(|error| IdentityError::malformed("key", &error))?;
        Ok(Arc::new(CertifiedKey::new(vec![self.certificate.clone()], key)))
    }
}

/// From when until when a certificate is good.
pub(crate) fn validity(certificate: &[u8]) -> Result<Range<SystemTime>, IdentityError> {
    let (_, parsed) = X509Certificate::from_der(certificate)
        .map_err(|error| IdentityError::malformed("certificate", &error))?;
    let at = |seconds: i64| UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or_default());
    Ok(at(parsed.validity().not_before.timestamp())..at(parsed.validity().not_after.timestamp()))
}

/// DER as text.
pub(crate) fn pem(kind: &str, der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    let mut pem = format!("-----BEGIN {kind}-----\n");
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (line, after) = rest.split_at(rest.len().min(LINE));
        pem.extend([line, "\n"]);
        rest = after;
    }
    pem + &format!("-----END {kind}-----\n")
}
