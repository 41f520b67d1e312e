//! The installation's certificate authority (CA), stored in one file that is identical on all masters.

mod root;
mod rotation;

use crate::credentials::{Credentials, pem, validity};
use crate::error::IdentityError;
use crate::name::{Identity, Role};
use parking_lot::RwLock;
use rcgen::KeyPair;
use root::{Root, certificate_error, valid_for};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::iter;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

pub(crate) use root::{CLOCK_SKEW_MAX, MASTER_HOST};
pub use rotation::Rotation;

/// The certificate authority. Anyone who holds it can impersonate any principal.
///
/// Its file contains root certificates with their keys, usually just one. All roots are trusted, and the
/// first one signs.
pub struct CertificateAuthority(RwLock<Roots>);

struct Roots {
    /// The root that signs master and agent certificates.
    signing: Arc<Root>,
    /// Other trusted roots: the next or previous signing root during a rotation.
    others: Vec<Arc<Root>>,
    /// Keys of roots that are no longer trusted, kept to decrypt data that was sealed with them.
    retired: Vec<Vec<u8>>,
}

impl Roots {
    fn trusted(&self) -> impl Iterator<Item = &Arc<Root>> {
        iter::once(&self.signing).chain(&self.others)
    }

    /// Returns the newest root. It signs operator certificates and join tokens, which must remain valid after
    /// a rotation.
    fn newest(&self) -> &Arc<Root> {
        self.others.iter().fold(
            &self.signing,
            |newest, root| {
                if root.number() > newest.number() { root } else { newest }
            },
        )
    }

    fn secrets(&self) -> impl Iterator<Item = &[u8]> {
        self.trusted().map(|root| root.secret()).chain(self.retired.iter().map(Vec::as_slice))
    }
}

impl std::fmt::Debug for CertificateAuthority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

impl CertificateAuthority {
    /// Generates a CA with a new root.
    ///
    /// # Errors
    ///
    /// Returns an error if the system's random number generator fails.
    pub fn generate() -> Result<Self, IdentityError> {
        let signing = Arc::new(Root::generate(1)?);
        Ok(Self(RwLock::new(Roots { signing, others: Vec::new(), retired: Vec::new() })))
    }

    /// Parses a CA from the PEM contents of its file.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is malformed, contains no certificate, or lacks the key of a certificate.
    pub fn from_pem(text: &str) -> Result<Self, IdentityError> {
        let malformed =
            |error: &dyn std::fmt::Display| IdentityError::malformed("certificate authority", error);
        let mut keys = Vec::new();
        for key in PrivateKeyDer::pem_slice_iter(text.as_bytes()) {
            let key = key.map_err(|error| malformed(&error))?;
            keys.push(KeyPair::try_from(key.secret_der()).map_err(|error| malformed(&error))?);
        }
        let mut roots = Vec::new();
        for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
            let certificate = certificate.map_err(|error| malformed(&error))?;
            roots.push(Arc::new(Root::find(certificate, &mut keys)?));
        }
        let mut roots = roots.into_iter();
        let signing = roots.next().ok_or_else(|| malformed(&"the file contains no certificate"))?;
        let retired = keys.iter().map(KeyPair::serialize_der).collect();
        Ok(Self(RwLock::new(Roots { signing, others: roots.collect(), retired })))
    }

    /// Encodes the CA as PEM. The result contains private keys.
    #[must_use]
    pub fn to_pem(&self) -> String {
        let roots = self.0.read();
        let key = |secret: &[u8]| pem("PRIVATE KEY", secret);
        let trusted =
            roots.trusted().map(|root| pem("CERTIFICATE", root.certificate()) + &key(root.secret()));
        trusted.chain(roots.retired.iter().map(|secret| key(secret))).collect()
    }

    /// Encodes only the trusted root certificates as PEM. The result is not secret.
    #[must_use]
    pub fn certificate_pem(&self) -> String {
        self.certificates().iter().map(|certificate| pem("CERTIFICATE", certificate)).collect()
    }

    /// Returns when the signing root expires. It must be rotated before then.
    ///
    /// # Errors
    ///
    /// Returns an error if the root certificate cannot be parsed.
    pub fn expires_at(&self) -> Result<SystemTime, IdentityError> {
        Ok(validity(self.0.read().signing.certificate())?.end)
    }

    /// Returns the trusted root certificates.
    pub(crate) fn certificates(&self) -> Vec<CertificateDer<'static>> {
        self.0.read().trusted().map(|root| root.certificate().clone()).collect()
    }

    /// Calls `derive` with the key of the signing root.
    pub(crate) fn derive<T>(&self, derive: impl FnOnce(&[u8]) -> T) -> T {
        derive(self.0.read().signing.secret())
    }

    /// Calls `derive` with the key of the newest root, for values that must survive a rotation.
    pub(crate) fn derive_from_newest<T>(&self, derive: impl FnOnce(&[u8]) -> T) -> T {
        derive(self.0.read().newest().secret())
    }

    /// Returns whether the key of any trusted root satisfies the predicate.
    pub(crate) fn any_trusted_key(&self, predicate: impl Fn(&[u8]) -> bool) -> bool {
        self.0.read().trusted().any(|root| predicate(root.secret()))
    }

    /// Returns the first `Some` that the closure yields for a trusted or retired key.
    pub(crate) fn find_map_keys<T>(&self, f: impl FnMut(&[u8]) -> Option<T>) -> Option<T> {
        self.0.read().secrets().find_map(f)
    }

    /// Issues a key and certificate for `identity`, reachable at `hosts` (DNS names or IP addresses).
    ///
    /// # Errors
    ///
    /// Returns an error if a host is invalid or key generation fails.
    pub fn issue(
        &self,
        identity: &Identity,
        hosts: &[String],
        lifetime: Duration,
    ) -> Result<Credentials, IdentityError> {
        self.issue_with_validity(identity, hosts, valid_for(lifetime))
    }

    pub(crate) fn issue_with_validity(
        &self,
        identity: &Identity,
        hosts: &[String],
        valid: Range<SystemTime>,
    ) -> Result<Credentials, IdentityError> {
        let key = KeyPair::generate().map_err(certificate_error)?;
        let roots = self.0.read();
        let root = if identity.role() == Role::Operator { roots.newest() } else { &roots.signing };
        let certificate = root.certify(&key, identity, hosts, valid)?;
        let trusted = roots.trusted().map(|root| root.certificate().clone()).collect();
        Credentials::new(key.serialize_der(), certificate, trusted)
    }

    /// Issues a certificate for the key in a certificate signing request. The request's other fields are
    /// ignored.
    ///
    /// # Errors
    ///
    /// Returns an error if the request is malformed or not signed by its key.
    pub(crate) fn sign(
        &self,
        request: &[u8],
        identity: &Identity,
        lifetime: Duration,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let signing = Arc::clone(&self.0.read().signing);
        signing.sign(request, identity, lifetime)
    }
}
