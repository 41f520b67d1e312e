//! Stores the grants of hosts, and keeps agents without one away from the gRPC port.

use barque_identity::authorization::GrantCheck;
use barque_identity::{GrantHook, Identity, Security};
use barque_model::{Grant, InstanceId};
use barque_replica::{Consistency, Replica};
use barque_state::{Command, Rejection};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Interval at which the connections of agents without a grant are closed, and the age that they may reach.
const DISCONNECT_INTERVAL: Duration = Duration::from_secs(5);

fn has_grant(replica: &Replica, identity: &Identity) -> bool {
    identity.name().parse().is_ok_and(|instance| replica.with_state(|state| state.grant(instance).is_some()))
}

/// Returns the check that the gRPC port applies to the calls of agents.
pub(super) fn check(replica: Replica) -> GrantCheck {
    Arc::new(move |identity| has_grant(&replica, identity))
}

/// Ends the streams that deregistered agents still have open. Never returns.
pub(super) async fn disconnect_deregistered(replica: &Replica, security: &Security) -> Infallible {
    while security.is_tls() {
        tokio::time::sleep(DISCONNECT_INTERVAL).await;
        security.disconnect_agents(DISCONNECT_INTERVAL, |identity| has_grant(replica, identity));
    }
    std::future::pending().await
}

/// Returns the hook that binds each certificate to a grant before the agent receives it.
pub(super) fn hook(replica: Replica) -> GrantHook {
    Arc::new(move |instance, grant| {
        let replica = replica.clone();
        Box::pin(async move {
            match grant {
                Some(grant) => put(&replica, instance, &grant).await,
                None => require(&replica, instance).await,
            }
        })
    })
}

/// Checks a renewal. A grant in the local state suffices, so that certificates do not expire during a loss of quorum.
async fn require(replica: &Replica, instance: InstanceId) -> Result<(), Status> {
    let has_grant = || replica.with_state(|state| state.grant(instance).is_some());
    if !has_grant() {
        replica
            .ready(Consistency::Linearizable)
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
    }
    if has_grant() { Ok(()) } else { Err(barque_dispatcher::no_grant(instance)) }
}

async fn put(replica: &Replica, instance: InstanceId, grant: &Grant) -> Result<(), Status> {
    replica.ready(Consistency::Linearizable).await.map_err(|error| Status::unavailable(error.to_string()))?;

    let now = replica.now();
    let commit = replica.with_state(|state| match state.instance(instance) {
        Some(known) if known.cluster != grant.cluster => {
            Err(Rejection::InstanceInOtherCluster(instance, known.cluster.clone()))
        }
        Some(_) | None => {
            Ok((state.grant(instance).as_ref() != Some(grant)).then(|| state.put_grant(instance, grant, now)))
        }
    });
    let Some(commit) = commit.map_err(|rejection| Status::failed_precondition(rejection.to_string()))? else {
        return Ok(());
    };

    let applied = replica.propose(&format!("barque:agent/{instance}"), Command::Commit(commit)).await;
    let outcome = applied.map_err(|error| Status::unavailable(error.to_string()))?.outcome;
    outcome.map(drop).map_err(|rejection| Status::unavailable(rejection.to_string()))
}
