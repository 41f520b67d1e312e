//! Propagates certificate revocations from the replicated state to the TLS layer.

use barque_identity::Security;
use barque_model::Revocation;
use barque_replica::Replica;
use barque_state::Event;
use barque_state::event::AccessChange;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// Minimum interval between checks, because each change copies the whole table.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Applies the state's current revocations to `security` and returns them.
pub(super) fn apply(replica: &Replica, security: &Security) -> Arc<BTreeMap<String, Revocation>> {
    let revocations = replica.with_state(|state| Arc::clone(state.revocations()));
    let revoked = revocations.values().map(|revocation| {
        (revocation.identity.clone(), UNIX_EPOCH + Duration::from_millis(revocation.revoked_at.0))
    });
    security.revoke(revoked.collect());
    revocations
}

/// Applies every change, so that a revoked identity is disconnected shortly after this master applies the
/// revocation.
pub(super) async fn follow(replica: &Replica, security: &Security) {
    let mut applied =
        replica.subscribe(|_, event| matches!(event, Event::AccessChanged(AccessChange::Identity(_))));
    let mut current = apply(replica, security);
    while applied.changed().await.is_ok() {
        // The state replaces the table on every change, so comparing pointers is sufficient.
        if !replica.with_state(|state| Arc::ptr_eq(state.revocations(), &current)) {
            current = apply(replica, security);
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
