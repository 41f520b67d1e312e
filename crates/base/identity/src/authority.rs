//! The certificate authority of an installation: one file, the same on all masters.

mod root;
mod rotation;

use crate::credentials::{Credentials, pem, validity};
use crate::error::IdentityError;
use crate::name::{Identity, Role};
use parking_lot::RwLock;
use rcgen::KeyPair;
use root::{Root, broken, valid_for};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::iter;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

pub(crate) use root::{BACKDATED, MASTER_HOST};
pub use rotation::Rotation;

/// Issues certificates. Whoever has it can be everybody.
///
/// In its file are certificates with their keys, one as a rule. All of them are trusted, and the first one signs.
pub struct Authority(RwLock<Roots>);

struct Roots {
    /// Signs what masters make: their own certificates, and those of agents.
    signing: Arc<Root>,
    /// Trusted, too: the one that is to sign, or the one that did.
    others: Vec<Arc<Root>>,
    /// Keys of those that are trusted no more. What was sealed with them can still be read.
    retired: Vec<Vec<u8>>,
}

impl Roots {
    fn trusted(&self) -> impl Iterator<Item = &Arc<Root>> {
        iter::once(&self.signing).chain(&self.others)
    }

    /// Signs what people hand out: that is to outlive the day on which the newest one signs everything.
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

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

impl Authority {
    /// A new one.
    ///
    /// # Errors
    /// If the machine has no randomness to give.
    pub fn generate() -> Result<Self, IdentityError> {
        let signing = Arc::new(Root::generate(1)?);
        Ok(Self(RwLock::new(Roots { signing, others: Vec::new(), retired: Vec::new() })))
    }

    /// One from its file.
    ///
    /// # Errors
    /// If the text has no certificate of an authority, or one without its key.
    pub fn read(text: &str) -> Result<Self, IdentityError> {
        let malformed = |error: &dyn std::fmt::Display| IdentityError::malformed("authority", error);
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
        let signing = roots.next().ok_or_else(|| malformed(&"it has no certificate"))?;
        let retired = keys.iter().map(KeyPair::serialize_der).collect();
        Ok(Self(RwLock::new(Roots { signing, others: roots.collect(), retired })))
    }

    /// Its file. A secret.
    #[must_use]
    pub fn to_pem(&self) -> String {
        let roots = self.0.read();
        let key = |secret: &[u8]| pem("PRIVATE KEY", secret);
        let trusted =
            roots.trusted().map(|root| pem("CERTIFICATE", root.certificate()) + &key(root.secret()));
        trusted.chain(roots.retired.iter().map(|secret| key(secret))).collect()
    }

    /// Its certificates alone, for those who trust it. No secret.
    #[must_use]
    pub fn certificate_pem(&self) -> String {
        self.certificates().iter().map(|certificate| pem("CERTIFICATE", certificate)).collect()
    }

    /// Until when it is good: another root has to have taken its place by then.
    ///
    /// # Errors
    /// If its certificate cannot be read.
    pub fn expires_at(&self) -> Result<SystemTime, IdentityError> {
        Ok(validity(self.0.read().signing.certificate())?.end)
    }

    /// Those to be trusted.
    pub(crate) fn certificates(&self) -> Vec<CertificateDer<'static>> {
        self.0.read().trusted().map(|root| root.certificate().clone()).collect()
    }

    /// Has something derived from the key that is used now.
    pub(crate) fn derive<T>(&self, derive: impl FnOnce(&[u8]) -> T) -> T {
        derive(self.0.read().signing.secret())
    }

    /// Has something derived from the key of what people hand out.
    pub(crate) fn derive_lasting<T>(&self, derive: impl FnOnce(&[u8]) -> T) -> T {
        derive(self.0.read().newest().secret())
    }

    /// Whether this is so for the key of one that is trusted.
    pub(crate) fn has_trusted(&self, is_so: impl Fn(&[u8]) -> bool) -> bool {
        self.0.read().trusted().any(|root| is_so(root.secret()))
    }

    /// The first answer for a key that is used now or ever was.
    pub(crate) fn find_ever<T>(&self, answer: impl FnMut(&[u8]) -> Option<T>) -> Option<T> {
        self.0.read().secrets().find_map(answer)
    }

    /// A key with a certificate for somebody, reached at these hosts (names or addresses).
    ///
    /// # Errors
    /// If a host is none.
    pub fn identify(
        &self,
        identity: &Identity,
        hosts: &[String],
        lasts: Duration,
    ) -> Result<Credentials, IdentityError> {
        self.identify_between(identity, hosts, valid_for(lasts))
    }

    pub(crate) fn identify_between(
        &self,
        identity: &Identity,
        hosts: &[String],
        valid: Range<SystemTime>,
    ) -> Result<Credentials, IdentityError> {
        let key = KeyPair::generate().map_err(broken)?;
        let roots = self.0.read();
        let root = if identity.role() == Role::Operator { roots.newest() } else { &roots.signing };
        let certificate = root.certify(&key, identity, hosts, valid)?;
        let trusted = roots.trusted().map(|root| root.certificate().clone()).collect();
        Credentials::new(key.serialize_der(), certificate, trusted)
    }

    /// A certificate for the key of a signing request. Of the request only the key counts.
    ///
    /// # Errors
    /// If the request is malformed, or not signed by its key.
    pub(crate) fn sign(
        &self,
        request: &[u8],
        identity: &Identity,
        lasts: Duration,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let signing = Arc::clone(&self.0.read().signing);
        signing.sign(request, identity, lasts)
    }
}
