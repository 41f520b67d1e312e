//! The certificate to show now: asked at each handshake, so that a new one needs no restart and breaks no connection.

use crate::authority::Authority;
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

/// How long a master's certificate lasts: it makes a new one when half of that is over.
const MASTER_LASTS: Duration = Duration::from_secs(24 * 60 * 60);

/// What is shown.
#[derive(Debug)]
pub(crate) struct Current {
    source: Source,
    shown: Mutex<Option<Shown>>,
}

#[derive(Debug)]
enum Source {
    /// A master makes its own.
    Authority { authority: Arc<Authority>, identity: Identity, hosts: Vec<String> },
    /// Somebody else puts them here, or nobody.
    Given,
}

#[derive(Debug, Clone)]
struct Shown {
    identity: Identity,
    key: Arc<CertifiedKey>,
    /// While it is to be shown. One from the future was made by a clock that was wrong, and nobody lets it in.
    good: Range<SystemTime>,
}

impl Shown {
    fn new(credentials: &Credentials) -> Result<Self, IdentityError> {
        let identity = credentials.identity().clone();
        Ok(Self { identity, key: credentials.certified_key()?, good: credentials.fresh() })
    }
}

impl Current {
    pub(crate) fn identity(&self) -> Option<Identity> {
        self.shown.lock().as_ref().map(|shown| shown.identity.clone())
    }

    pub(crate) fn of_master(
        authority: Arc<Authority>,
        identity: Identity,
        hosts: Vec<String>,
    ) -> Result<Self, IdentityError> {
        let source = Source::Authority { authority, identity, hosts };
        let current = Self { source, shown: Mutex::new(None) };
        // What is wrong with a host shows at the start and not at the first handshake.
        *current.shown.lock() = current.make()?;
        Ok(current)
    }

    pub(crate) fn given(credentials: Option<&Credentials>) -> Result<Self, IdentityError> {
        let current = Self { source: Source::Given, shown: Mutex::new(None) };
        if let Some(credentials) = credentials {
            current.replace(credentials)?;
        }
        Ok(current)
    }

    /// What a master makes its certificates with.
    pub(crate) fn authority(&self) -> Option<&Authority> {
        match &self.source {
            Source::Authority { authority, .. } => Some(authority),
            Source::Given => None,
        }
    }

    /// Shows a new one from now on, if it is made here.
    pub(crate) fn renew(&self) -> Result<(), IdentityError> {
        if let Some(made) = self.make()? {
            *self.shown.lock() = Some(made);
        }
        Ok(())
    }

    /// Shows these from now on.
    pub(crate) fn replace(&self, credentials: &Credentials) -> Result<(), IdentityError> {
        *self.shown.lock() = Some(Shown::new(credentials)?);
        Ok(())
    }

    fn make(&self) -> Result<Option<Shown>, IdentityError> {
        let Source::Authority { authority, identity, hosts } = &self.source else { return Ok(None) };
        Shown::new(&authority.identify(identity, hosts, MASTER_LASTS)?).map(Some)
    }

    fn key(&self) -> Option<Arc<CertifiedKey>> {
        let mut shown = self.shown.lock();
        if shown.as_ref().is_some_and(|shown| !shown.good.contains(&SystemTime::now())) {
            match self.make() {
                Ok(Some(made)) => *shown = Some(made),
                Ok(None) => {}
                Err(error) => tracing::error!(%error, "no new certificate; the old one is shown on"),
            }
        }
        shown.as_ref().map(|shown| Arc::clone(&shown.key))
    }
}

impl ResolvesServerCert for Current {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.key()
    }
}

impl ResolvesClientCert for Current {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.key()
    }

    fn has_certs(&self) -> bool {
        self.shown.lock().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name::Role;

    #[test]
    fn a_certificate_is_made_anew_when_it_is_old_and_when_its_time_is_yet_to_come() {
        let authority = Arc::new(Authority::generate().unwrap());
        let name = Identity::new(Role::Master, "master-1").unwrap();
        let current = Current::of_master(authority, name, Vec::new()).unwrap();
        let first = current.key().unwrap();
        assert!(Arc::ptr_eq(&first, &current.key().unwrap()), "it is good for a while");
        let begin = current.shown.lock().as_ref().unwrap().good.start;
        assert!(begin + Duration::from_secs(59 * 60) < SystemTime::now(), "also where a clock is behind");
        let (now, years) = (SystemTime::now(), Duration::from_secs(10 * 365 * 24 * 3600));
        for good in [now - 2 * years..now - years, now + years..now + 2 * years] {
            let before = current.key().unwrap();
            current.shown.lock().as_mut().unwrap().good = good;
            assert!(!Arc::ptr_eq(&before, &current.key().unwrap()));
        }
    }
}
