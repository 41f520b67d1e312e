//! Background work of a master: revocations, the audit trail and bootstrapping of a new installation.

use super::{administrator, grants, revocations};
use crate::self_update::trial;
use barque_identity::authorization::AuthorizationLayer;
use barque_identity::{AuditHook, Caller as Peer, Security};
use barque_operations::access::Principal;
use barque_operations::{Caller, Consistency, ErrorKind, Operations};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// Timeout for flushing the audit trail at shutdown.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Retry backoff while the other masters are unavailable.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Interval between checks for membership changes.
const MEMBERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Watches for certificate revocations and writes the audit trail. Also creates the first administrator,
/// unless an administrator key is configured (`has_key`). Never returns.
pub(super) async fn run(operations: &Operations, security: &Security, has_key: bool) -> Infallible {
    let bootstrap = async {
        if !has_key {
            administrator::bootstrap(operations).await;
        }
    };
    let replica = operations.replica();
    let disconnect = grants::disconnect_deregistered(replica, security);
    tokio::join!(
        revocations::follow(replica, security),
        disconnect,
        operations.run_audit_writer(),
        bootstrap
    );
    // These futures end only when the replica stops, and the replica reports the cause.
    std::future::pending().await
}

/// Records the addresses of the masters whenever they change, for the commands that run on this host. Never
/// returns.
pub(super) async fn record_masters(
    data_dir: &std::path::Path,
    replica: &barque_replica::Replica,
) -> Infallible {
    let mut recorded = Vec::new();
    loop {
        let members = replica.consensus().status().members;
        let masters: Vec<String> = members.into_values().map(|node| node.control_addr).collect();
        if masters != recorded {
            crate::known_masters::write(data_dir, &masters).await;
            recorded = masters;
        }
        tokio::time::sleep(MEMBERSHIP_POLL_INTERVAL).await;
    }
}

/// Runs one-time startup work: reports that a self-update has passed its trial run once a quorum is
/// reachable, and raises the feature level of a new cluster. Never returns.
pub(super) async fn run_startup(operations: &Operations, is_new: bool, is_on_trial: bool) -> Infallible {
    let pass_trial = async {
        if is_on_trial {
            while let Err(error) = operations.ready(Consistency::Linearizable).await {
                tracing::warn!(%error, "failed to reach a quorum; retrying");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            trial::report_passed();
        }
    };
    let raise = async {
        if is_new {
            raise_level(operations).await;
        }
    };
    tokio::join!(pass_trial, raise);
    std::future::pending().await
}

/// Raises a new cluster to the highest feature level that all initial members support. Only the first leader
/// does this.
async fn raise_level(operations: &Operations) {
    let mut leadership = operations.replica().consensus().watch_leader();
    let Ok(true) = leadership.wait_for(|state| state.leader.is_some()).await.map(|state| state.is_local)
    else {
        return;
    };
    let caller = Caller { principal: Principal::Root.arn(operations.scope()) };
    while let Err(error) = operations.raise_feature_level(&caller).await {
        if !matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Timeout) {
            tracing::warn!(%error, "failed to raise the feature level of the new cluster: run `barque upgrade --finalize`");
            return;
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Flushes the audit trail before shutdown.
pub(super) async fn flush_audit_trail(operations: &Operations) {
    if tokio::time::timeout(AUDIT_FLUSH_TIMEOUT, operations.flush_audit_trail()).await.is_err() {
        tracing::warn!("timed out flushing the audit trail; the last calls are not recorded");
    }
}

/// Returns a callback that records join attempts in the audit trail, whether accepted or rejected.
pub(super) fn join_auditor(operations: Operations) -> AuditHook {
    Arc::new(move |principal, source, action, outcome| {
        operations.audit_non_principal_call(principal, source, action, outcome)
    })
}

/// Returns the authorization layer of the gRPC port. Mutating calls that it rejects are recorded in the
/// audit trail.
pub(super) fn authorization(operations: Operations) -> AuthorizationLayer {
    AuthorizationLayer::new(
        grants::check(operations.replica().clone()),
        Arc::new(move |peer, path, rejection| {
            let Some(action) = barque_control::mutating_action(path) else { return };
            let principal = match &peer.caller {
                Peer::Authenticated(identity) | Peer::Expired(identity) | Peer::Revoked(identity) => {
                    identity.to_string()
                }
                Peer::Anonymous | Peer::Unchecked => String::new(),
            };
            let source = peer.address.map(|address| address.ip());
            operations.audit_non_principal_call(
                &principal,
                source,
                action,
                &format!("{:?}", rejection.code()),
            );
        }),
    )
}
