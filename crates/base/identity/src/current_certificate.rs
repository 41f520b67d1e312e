//! The certificate to present. It is resolved at each handshake, so renewal needs no restart and does not
//! affect open connections.

use crate::authority::CertificateAuthority;
use crate::credentials::Credentials;
use crate::error::IdentityError;
use crate::name::Identity;
use parking_lot::Mutex;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Lifetime of a master's certificate. The master renews it halfway through.
const MASTER_CERTIFICATE_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// Resolves the certificate that this process presents.
#[derive(Debug)]
pub(crate) struct CurrentCertificate {
    source: Source,
    active: Mutex<Option<ActiveCertificate>>,
}

#[derive(Debug)]
enum Source {
    /// A master issues its own certificate.
    Authority { ca: Arc<CertificateAuthority>, identity: Identity, hosts: Vec<String> },
    /// The certificate, if any, is supplied by the caller.
    Supplied,
}

#[derive(Debug, Clone)]
struct ActiveCertificate {
    identity: Identity,
    key: Arc<CertifiedKey>,
    /// Period in which the certificate is presented. One that starts in the future was issued with a wrong
    /// clock, and peers reject it.
    fresh_period: Range<SystemTime>,
}

impl ActiveCertificate {
    fn new(credentials: &Credentials) -> Result<Self, IdentityError> {
        let identity = credentials.identity().clone();
        Ok(Self { identity, key: credentials.certified_key()?, fresh_period: credentials.fresh_period() })
    }
}

impl CurrentCertificate {
    pub(crate) fn identity(&self) -> Option<Identity> {
        self.active.lock().as_ref().map(|active| active.identity.clone())
    }

    /// Returns the expiry of the certificate that the next handshake would present.
    pub(crate) fn expires_at(&self) -> Option<SystemTime> {
        Some(crate::credentials::validity(self.key()?.cert.first()?).ok()?.end)
    }

    pub(crate) fn for_master(
        ca: Arc<CertificateAuthority>,
        identity: Identity,
        hosts: Vec<String>,
    ) -> Result<Self, IdentityError> {
        let source = Source::Authority { ca, identity, hosts };
        let current = Self { source, active: Mutex::new(None) };
        // Report an invalid host at startup rather than at the first handshake.
        *current.active.lock() = current.issue()?;
        Ok(current)
    }

    pub(crate) fn from_credentials(credentials: Option<&Credentials>) -> Result<Self, IdentityError> {
        let current = Self { source: Source::Supplied, active: Mutex::new(None) };
        if let Some(credentials) = credentials {
            current.replace(credentials)?;
        }
        Ok(current)
    }

    /// Returns the CA, if this process is a master.
    pub(crate) fn ca(&self) -> Option<&CertificateAuthority> {
        match &self.source {
            Source::Authority { ca, .. } => Some(ca),
            Source::Supplied => None,
        }
    }

    /// Issues and installs a new certificate, if this process is a master.
    pub(crate) fn renew(&self) -> Result<(), IdentityError> {
        if let Some(issued) = self.issue()? {
            *self.active.lock() = Some(issued);
        }
        Ok(())
    }

    /// Installs `credentials` for future handshakes.
    pub(crate) fn replace(&self, credentials: &Credentials) -> Result<(), IdentityError> {
        *self.active.lock() = Some(ActiveCertificate::new(credentials)?);
        Ok(())
    }

    fn issue(&self) -> Result<Option<ActiveCertificate>, IdentityError> {
        let Source::Authority { ca, identity, hosts } = &self.source else { return Ok(None) };
        ActiveCertificate::new(&ca.issue(identity, hosts, MASTER_CERTIFICATE_LIFETIME)?).map(Some)
    }

    fn key(&self) -> Option<Arc<CertifiedKey>> {
        let mut active = self.active.lock();
        if active.as_ref().is_some_and(|active| !active.fresh_period.contains(&SystemTime::now())) {
            match self.issue() {
                Ok(Some(issued)) => *active = Some(issued),
                Ok(None) => {}
                Err(error) => {
                    tracing::error!(%error, "failed to renew the certificate; continuing with the old one")
                }
            }
        }
        active.as_ref().map(|active| Arc::clone(&active.key))
    }
}

impl ResolvesServerCert for CurrentCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.key()
    }
}

impl ResolvesClientCert for CurrentCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.key()
    }

    fn has_certs(&self) -> bool {
        self.active.lock().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::Role;

    #[test]
    fn renews_certificate_when_old_or_not_yet_valid() {
        let ca = Arc::new(CertificateAuthority::generate().unwrap());
        let name = Identity::new(Role::Master, "master-1").unwrap();
        let current = CurrentCertificate::for_master(ca, name, Vec::new()).unwrap();
        let first = current.key().unwrap();
        assert!(Arc::ptr_eq(&first, &current.key().unwrap()), "a fresh certificate should be reused");
        let begin = current.active.lock().as_ref().unwrap().fresh_period.start;
        assert!(
            begin + Duration::from_secs(59 * 60) < SystemTime::now(),
            "the certificate should be backdated for clock skew"
        );
        let now = SystemTime::now();
        let years = Duration::from_secs(10 * 365 * 24 * 3600);
        for fresh_period in [now - 2 * years..now - years, now + years..now + 2 * years] {
            let before = current.key().unwrap();
            current.active.lock().as_mut().unwrap().fresh_period = fresh_period;
            assert!(!Arc::ptr_eq(&before, &current.key().unwrap()));
        }
    }
}
