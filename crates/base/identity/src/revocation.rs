//! Certificates that count no more, and the connections that end with them.

use crate::error::IdentityError;
use crate::name::{Owner, Role};
use crate::trust::{Callers, Trust, Trusted};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::SystemTime;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Whose certificates count, and who is connected.
#[derive(Debug)]
pub(crate) struct Register {
    trust: Arc<Trust>,
    known: Mutex<Known>,
}

/// Who was revoked and who is connected are under one lock: nobody slips in between.
#[derive(Debug, Default)]
struct Known {
    /// By identity, when.
    revoked: BTreeMap<String, SystemTime>,
    connected: BTreeMap<u64, Connected>,
    next: u64,
}

#[derive(Debug, Clone)]
struct Connected {
    owner: Owner,
    certificate: CertificateDer<'static>,
    cut: CancellationToken,
}

impl Known {
    /// Names of agents and masters are never used again. Operators are people: what they were given later is good.
    fn is_revoked(&self, Owner { identity, issued_at, .. }: &Owner) -> bool {
        let revoked_at = self.revoked.get(&identity.to_string());
        revoked_at.is_some_and(|at| identity.role() != Role::Operator || issued_at <= at)
    }
}

impl Register {
    pub(crate) fn new(trust: Arc<Trust>) -> Self {
        Self { trust, known: Mutex::default() }
    }

    /// Who is trusted at the beginning of a handshake.
    pub(crate) fn trusted(&self) -> Arc<Trusted> {
        self.trust.now()
    }

    /// Asks callers for a certificate.
    pub(crate) fn callers(&self, need_one: bool) -> Callers {
        Callers { trust: Arc::clone(&self.trust), need_one }
    }

    /// Takes note of a connection. None if its certificate was revoked, or its root is trusted no more since the handshake began.
    pub(crate) fn admit(
        self: &Arc<Self>,
        owner: Owner,
        certificate: &CertificateDer<'_>,
        trusted: &Arc<Trusted>,
    ) -> Option<Admitted> {
        let (issued_at, certificate) = (owner.issued_at, certificate.clone().into_owned());
        let mut known = self.known.lock();
        if known.is_revoked(&owner) {
            return None;
        }
        let (number, cut) = (known.next, CancellationToken::new());
        known.next += 1;
        known
            .connected
            .insert(number, Connected { owner, certificate: certificate.clone(), cut: cut.clone() });
        drop(known);
        let admitted = Admitted { register: Arc::clone(self), number, cut: Box::pin(cut.cancelled_owned()) };
        let now = self.trust.now();
        (Arc::ptr_eq(trusted, &now) || now.includes(&certificate, issued_at)).then_some(admitted)
    }

    /// These roots are trusted, and no others; whoever is connected with a certificate of another one is cut off.
    pub(crate) fn trust(&self, roots: &[CertificateDer<'static>]) -> Result<(), IdentityError> {
        if !self.trust.replace(roots)? {
            return Ok(());
        }
        let now = self.trust.now();
        // Many signatures may have to be checked: not under the lock that all new connections need.
        let connected: Vec<Connected> = self.known.lock().connected.values().cloned().collect();
        for Connected { owner, certificate, cut } in connected {
            if !now.includes(&certificate, owner.issued_at) {
                tracing::info!(identity = %owner.identity, "cut off: the root of its certificate is trusted no more");
                cut.cancel();
            }
        }
        Ok(())
    }

    /// These are revoked, and no others; whoever is connected with such a certificate is cut off.
    pub(crate) fn revoke(&self, revoked: BTreeMap<String, SystemTime>) {
        let mut known = self.known.lock();
        known.revoked = revoked;
        for Connected { owner, cut, .. } in known.connected.values() {
            if known.is_revoked(owner) {
                tracing::warn!(identity = %owner.identity, "cut off: its certificate was revoked");
                cut.cancel();
            }
        }
    }
}

/// A connection that is taken note of as long as this lives.
pub(crate) struct Admitted {
    register: Arc<Register>,
    number: u64,
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl std::fmt::Debug for Admitted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Admitted").field("number", &self.number).finish_non_exhaustive()
    }
}

impl Admitted {
    /// Ready once the connection is to end.
    pub(crate) fn poll_cut(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.cut.as_mut().poll(cx)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.register.known.lock().connected.remove(&self.number);
    }
}
