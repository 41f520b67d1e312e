//! Certificate revocation, and the closing of affected connections.

use crate::error::IdentityError;
use crate::name::{Identity, Owner, Role};
use crate::trust::{ClientVerifier, TrustStore, TrustedRoots};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Tracks trusted roots, revoked identities and open connections.
#[derive(Debug)]
pub(crate) struct TrustRegistry {
    trust: Arc<TrustStore>,
    state: Mutex<RegistryState>,
}

/// Revocations and connections share one lock, so that no connection can be registered during a revocation.
#[derive(Debug, Default)]
struct RegistryState {
    /// Revocation time by identity.
    revoked: BTreeMap<String, SystemTime>,
    connections: BTreeMap<u64, OpenConnection>,
    next_id: u64,
}

#[derive(Debug, Clone)]
struct OpenConnection {
    owner: Owner,
    certificate: CertificateDer<'static>,
    opened_at: Instant,
    closed: CancellationToken,
}

impl RegistryState {
    /// Agent and master names are never reused. An operator's certificate is valid if it was issued after the
    /// revocation.
    fn is_revoked(&self, Owner { identity, issued_at, .. }: &Owner) -> bool {
        let revoked_at = self.revoked.get(&identity.to_string());
        revoked_at.is_some_and(|at| identity.role() != Role::Operator || issued_at <= at)
    }
}

impl TrustRegistry {
    pub(crate) fn new(trust: Arc<TrustStore>) -> Self {
        Self { trust, state: Mutex::default() }
    }

    /// Returns the current trusted roots, to be captured before a handshake.
    pub(crate) fn trusted(&self) -> Arc<TrustedRoots> {
        self.trust.current()
    }

    /// Returns a verifier for client certificates.
    pub(crate) fn client_verifier(&self, is_mandatory: bool) -> ClientVerifier {
        ClientVerifier { trust: Arc::clone(&self.trust), is_mandatory }
    }

    /// Registers a connection. Returns `None` if its certificate is revoked, or its root stopped being
    /// trusted during the handshake.
    pub(crate) fn admit(
        self: &Arc<Self>,
        owner: Owner,
        certificate: &CertificateDer<'_>,
        trusted: &Arc<TrustedRoots>,
    ) -> Option<Registration> {
        let issued_at = owner.issued_at;
        let certificate = certificate.clone().into_owned();
        let mut state = self.state.lock();
        if state.is_revoked(&owner) {
            return None;
        }
        let id = state.next_id;
        let closed = CancellationToken::new();
        state.next_id += 1;
        let opened_at = Instant::now();
        let open =
            OpenConnection { owner, certificate: certificate.clone(), opened_at, closed: closed.clone() };
        state.connections.insert(id, open);
        drop(state);
        let registration =
            Registration { registry: Arc::clone(self), id, closed: Box::pin(closed.cancelled_owned()) };
        let current = self.trust.current();
        (Arc::ptr_eq(trusted, &current) || current.verifies(&certificate, issued_at)).then_some(registration)
    }

    /// Replaces the trusted roots and closes connections whose certificate has another root.
    pub(crate) fn trust(&self, roots: &[CertificateDer<'static>]) -> Result<(), IdentityError> {
        if !self.trust.replace(roots)? {
            return Ok(());
        }
        let current = self.trust.current();
        // Verify outside the lock: there may be many signatures, and every new connection needs the lock.
        let connections: Vec<OpenConnection> = self.state.lock().connections.values().cloned().collect();
        for OpenConnection { owner, certificate, closed, .. } in connections {
            if !current.verifies(&certificate, owner.issued_at) {
                tracing::info!(identity = %owner.identity, "closing connection: the root of its certificate is no longer trusted");
                closed.cancel();
            }
        }
        Ok(())
    }

    /// Closes the connections that are older than `age_min` and whose agent fails `has_grant`.
    pub(crate) fn disconnect_agents(&self, age_min: Duration, has_grant: impl Fn(&Identity) -> bool) {
        // Check outside the lock, because `has_grant` takes that of the replicated state.
        let connections: Vec<OpenConnection> = self.state.lock().connections.values().cloned().collect();
        for OpenConnection { owner: Owner { identity, .. }, opened_at, closed, .. } in connections {
            if identity.role() == Role::Agent && opened_at.elapsed() >= age_min && !has_grant(&identity) {
                tracing::info!(%identity, "closing connection: its instance has no grant");
                closed.cancel();
            }
        }
    }

    /// Replaces the revocation list and closes connections whose certificate is revoked.
    pub(crate) fn revoke(&self, revoked: BTreeMap<String, SystemTime>) {
        let mut state = self.state.lock();
        state.revoked = revoked;
        for OpenConnection { owner, closed, .. } in state.connections.values() {
            if state.is_revoked(owner) {
                tracing::warn!(identity = %owner.identity, "closing connection: its certificate was revoked");
                closed.cancel();
            }
        }
    }
}

/// A connection's registration, removed on drop.
pub(crate) struct Registration {
    registry: Arc<TrustRegistry>,
    id: u64,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl std::fmt::Debug for Registration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Admitted").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Registration {
    /// Resolves when the connection must be closed.
    pub(crate) fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.closed.as_mut().poll(cx)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.state.lock().connections.remove(&self.id);
    }
}
