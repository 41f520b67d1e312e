//! One registration of a target, and the leases that count its traffic.

use super::Settings;
use super::outlier::Outlier;
use crate::cookie::stable_id;
use crate::upstream::{Peer, Pool};
use barque_proxy_api::NodeKind;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;
use tokio::sync::Notify;

/// The limit for one node's HTTP requests in flight to a target. Each may hold a connection, and HTTP/2 lets a client
/// connection carry many, so a stalled target could otherwise use up the descriptors of the process.
const REQUESTS_MAX: usize = 8192;

/// The time to connect while another target is available. It allows for one retransmission of the SYN.
const SLOW_CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// A registration. Another task at the same address is another `Target`, and shares no connections with this one.
pub(crate) struct Target {
    pub(super) key: String,
    /// Identifies the registration in cookies and hashes, on every node.
    pub(crate) id: u64,
    pub(crate) address: SocketAddr,
    pub(crate) pool: Pool,
    pub(super) outlier: Outlier,
    in_flight: AtomicUsize,
    is_candidate: AtomicBool,
    is_draining: AtomicBool,
    is_removed: AtomicBool,
    /// The number of times that the target's TCP connections had to be reset.
    resets: AtomicUsize,
    changed: Notify,
}

impl Target {
    pub(super) fn new(group_arn: &str, key: &str, address: SocketAddr) -> Self {
        Self {
            key: key.to_owned(),
            id: stable_id(&format!("{group_arn} {key}")),
            address,
            pool: Pool::default(),
            outlier: Outlier::default(),
            in_flight: AtomicUsize::new(0),
            is_candidate: AtomicBool::new(false),
            is_draining: AtomicBool::new(false),
            is_removed: AtomicBool::new(false),
            resets: AtomicUsize::new(0),
            changed: Notify::new(),
        }
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.load(Relaxed)
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_draining.load(Relaxed)
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(SeqCst)
    }

    pub(super) fn set_candidate(&self, is_candidate: bool) {
        self.is_candidate.store(is_candidate, Relaxed);
    }

    pub(super) fn set_draining(&self, is_draining: bool) {
        if self.is_draining.swap(is_draining, Relaxed) != is_draining {
            self.pool.set_closed(is_draining);
        }
    }

    pub(super) fn remove(&self, resets_connections: bool) {
        self.set_candidate(false);
        self.pool.set_closed(true);
        self.is_removed.store(true, SeqCst);
        self.resets.fetch_add(usize::from(resets_connections), SeqCst);
        self.changed.notify_waiters();
    }

    pub(super) fn reset_connections(&self) {
        self.resets.fetch_add(1, SeqCst);
        self.changed.notify_waiters();
    }

    pub(crate) async fn wait_until(&self, condition: impl Fn(&Self) -> bool) {
        loop {
            let changed = self.changed.notified();
            if condition(self) {
                return;
            }
            changed.await;
        }
    }
}

/// The selection of a target for one request, connection or flow, which is in flight until the lease is dropped.
pub struct Lease {
    pub(crate) target: Arc<Target>,
    pub(crate) settings: Arc<Settings>,
    resets: usize,
    /// Whether another target was available for a retry when this one was selected.
    pub(crate) has_alternative: bool,
    /// The peer of the connection on which a request waits for the head of its response.
    peer: Mutex<Option<Arc<dyn Peer>>>,
}

impl Lease {
    pub(super) fn new(target: &Arc<Target>, settings: &Arc<Settings>, has_alternative: bool) -> Self {
        target.in_flight.fetch_add(1, Relaxed);
        Self {
            target: target.clone(),
            settings: settings.clone(),
            resets: target.resets.load(SeqCst),
            has_alternative,
            peer: Mutex::new(None),
        }
    }

    pub(crate) fn is_within_limit(&self) -> bool {
        self.target.in_flight() <= REQUESTS_MAX
    }

    /// Returns the target's key in its group.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.target.key
    }

    /// Returns the target's address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.target.address
    }

    /// Returns whether the group would still select the target.
    #[must_use]
    pub fn is_usable(&self) -> bool {
        self.target.is_candidate.load(Relaxed)
    }

    /// Waits until the group's settings require a reset of the connection, because the target was removed or became
    /// unhealthy.
    pub async fn reset(&self) {
        self.target.wait_until(|target| target.resets.load(SeqCst) != self.resets).await;
    }

    /// Waits for `connecting` for at most `timeout`, or more briefly if another target is available. Returns `None` if
    /// that time passes, and then has the group avoid the target for a while.
    pub async fn await_connection<T>(
        &self,
        timeout: Duration,
        connecting: impl Future<Output = T>,
    ) -> Option<T> {
        let timeout = if self.has_alternative { timeout.min(SLOW_CONNECT_TIMEOUT) } else { timeout };
        let connected = tokio::time::timeout(timeout, connecting).await.ok();

        if connected.is_none() {
            self.avoid_target();
        }
        connected
    }

    pub(crate) fn observe(&self, peer: Option<Arc<dyn Peer>>) {
        *self.peer.lock() = peer;
    }

    /// Returns whether the observed peer has gone silent, and then has the group avoid the target for a while.
    pub(crate) fn detect_silence(&self) -> bool {
        let is_silent = self.peer.lock().as_ref().is_some_and(|peer| peer.is_silent());

        if is_silent {
            self.avoid_target();
        }
        is_silent
    }

    fn avoid_target(&self) {
        self.target.outlier.record_silence();
        self.target.pool.clear();
    }

    /// Records a failure of the target. Service Connect ejects a target that fails repeatedly.
    pub fn report_failure(&self) {
        if self.settings.kind == NodeKind::ServiceConnect {
            self.target.outlier.record_failure();
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.target.in_flight.fetch_sub(1, Relaxed);
    }
}
