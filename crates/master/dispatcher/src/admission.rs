//! Decides which agent owns an instance.
//!
//! The instance records its agent's incarnation as an attribute. A different incarnation is either the same
//! host after a reboot or a clone of it. A clone may run at the same time as the owner, so a new incarnation
//! is admitted only once the owner is lost.

use crate::inner::Inner;
use barque_identity::NO_GRANT_KEY;
use barque_model::attribute::INCARNATION;
use barque_model::{AuditRecord, ClusterName, ContainerInstance, Grant, InstanceId};
use barque_replica::{Consistency, ProposeError, Replica};
use barque_state::command::{CommitWith, CreateCluster, RegisterInstance};
use barque_state::store::Commit;
use barque_state::{Command, Rejection, RequestId, State};
use sha2::{Digest, Sha256};
use std::time::{Duration, Instant};
use tonic::Status;

/// Timeout for committing a registration.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(10);
/// The cluster that is created when an instance registers into it, as in ECS.
const DEFAULT_CLUSTER: &str = "default";
/// Maximum number of contending incarnations that one session tracks.
const CONTENDERS_MAX: usize = 256;

/// The outcome of a hello that needs no retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The agent owns the instance.
    Admitted,
    /// The owner is running at the same time as this agent.
    Duplicate,
}

/// Returns the incarnation in a registration. AWS's agent has none.
pub(crate) fn incarnation(registration: &RegisterInstance) -> Option<&str> {
    registration.attributes.iter().find(|attribute| attribute.name == INCARNATION)?.value.as_deref()
}

/// Returns whether the instance is recorded with a different incarnation.
pub(crate) fn is_owned_by_other(state: &State, instance: InstanceId, incarnation: Option<&str>) -> bool {
    let owner = state.instance(instance).and_then(|instance| instance.attribute(INCARNATION));
    owner.zip(incarnation).is_some_and(|(owner, own)| owner != own)
}

/// Returns the refusal of an agent whose instance has no grant in the committed state.
#[must_use]
pub fn no_grant(instance: InstanceId) -> Status {
    Status::permission_denied(format!(
        "instance {instance} has no grant, because it was deregistered, did not register within an hour, or joined after \
         the backup from which the masters were restored: run `barque join` with a new token, or set `join_token`"
    ))
}

/// Limits a registration to the grant of its instance, and returns the condition that the grant is unchanged.
fn apply_grant(inner: &Inner, registration: &mut RegisterInstance) -> Result<Commit, Status> {
    let id = registration.id;
    let (grant, condition) = inner.replica.with_state(|state| (state.grant(id), state.require_grant(id)));
    let grant = grant.ok_or_else(|| {
        let mut status = no_grant(id);
        if let Ok(cluster_id) = inner.config.cluster_id.parse() {
            status.metadata_mut().insert(NO_GRANT_KEY, cluster_id);
        }
        status
    })?;

    let restricted = grant.restrict(&registration.cluster, &mut registration.attributes);
    restricted.map_err(|error| Status::permission_denied(error.message()))?;
    Ok(condition)
}

/// Registers the instance unless another agent owns it. `generation` is the highest log index that the agent
/// has seen. `certified` is the address of an agent that has a certificate, and therefore needs a grant.
///
/// # Errors
///
/// Returns `UNAVAILABLE` if the agent should retry, and otherwise the rejection of the registration.
pub(crate) async fn admit(
    inner: &Inner,
    principal: &str,
    mut registration: RegisterInstance,
    generation: u64,
    certified: Option<String>,
) -> Result<Admission, Status> {
    let replica = &inner.replica;
    // When a master dies, its agents all reconnect at once, usually unchanged, so skip the write. A
    // partitioned master cannot trust its own state for this.
    let is_unchanged = |state: &State| {
        let mut granted = registration.clone();
        let restrict = |grant: Grant| grant.restrict(&granted.cluster, &mut granted.attributes).is_ok();
        let is_granted = certified.is_none() || state.grant(registration.id).is_some_and(restrict);
        is_granted && state.last_applied() >= generation && state.has_registered(&granted)
    };
    if inner.is_reaching_leader() && replica.with_state(is_unchanged) {
        return Ok(Admission::Admitted);
    }
    replica.ready(Consistency::Linearizable).await.map_err(|error| Status::unavailable(error.to_string()))?;
    let condition = certified.is_some().then(|| apply_grant(inner, &mut registration)).transpose()?;
    prepare_cluster(inner, principal, &registration).await?;
    let id = registration.id;
    let own = incarnation(&registration).map(str::to_owned);
    let is_taken = |state: &State| is_owned_by_other(state, id, own.as_deref());
    let request = match replica.with_state(|state| (state.instance(id).cloned(), is_taken(state))) {
        (Some(known), true) if known.connected => {
            return contend(inner, id, own.as_deref().unwrap_or_default());
        }
        (Some(known), _) if !known.connected && known.cluster == registration.cluster => claim_id(&known),
        _ => RequestId(rand::random()),
    };

    let is_new = replica.with_state(|state| state.instance(id).is_none());
    let record = certified.filter(|_| is_new).map(|source| audit_record(replica, &registration, source));
    let mut command = Command::RegisterInstance(registration);
    // A deregistration may commit first, and the instance must not return without a grant.
    if let Some(commit) = condition {
        command = Command::CommitWith(CommitWith { commit, command: command.into() });
    }
    let applied = match record {
        Some(record) => replica.propose_audited(vec![record], principal, command).await,
        None => replica.propose_with_id(request, principal, command, REGISTER_TIMEOUT).await,
    };
    let applied = applied.map_err(|error| registration_error(&error))?;
    applied.outcome.map_err(|rejection| Status::failed_precondition(rejection.to_string()))?;
    if replica.with_state(is_taken) {
        return Err(Status::unavailable(format!("another agent has just registered as instance {id}")));
    }
    Ok(Admission::Admitted)
}

fn audit_record(replica: &Replica, registration: &RegisterInstance, source: String) -> AuditRecord {
    AuditRecord {
        at: replica.wall_clock(),
        principal: format!("agent/{}", registration.id),
        source,
        action: "ecs:RegisterContainerInstance".to_owned(),
        resources: format!("cluster/{}", registration.cluster),
        outcome: "OK".to_owned(),
        master: replica.consensus().name().unwrap_or_default(),
        count: 1,
    }
}

/// Returns whether an instance can register into `cluster`: it is active, or is created on first use.
#[must_use]
pub fn is_cluster_available(state: &State, cluster: &ClusterName) -> bool {
    is_active(state, cluster) || cluster.as_str() == DEFAULT_CLUSTER
}

fn is_active(state: &State, cluster: &ClusterName) -> bool {
    state.cluster(cluster).is_some_and(|cluster| cluster.active)
}

/// Creates the default cluster if the registration needs it. A registration that cannot succeed is rejected
/// here, because the agent retries indefinitely and each rejected proposal would add a log entry.
async fn prepare_cluster(
    inner: &Inner,
    principal: &str,
    registration: &RegisterInstance,
) -> Result<(), Status> {
    let id = registration.id;
    let name = &registration.cluster;
    let exists = inner.replica.with_state(|state| {
        if let Some(known) = state.instance(id).filter(|known| known.cluster != *name) {
            let rejection = Rejection::InstanceInOtherCluster(id, known.cluster.clone());
            return Err(Status::failed_precondition(rejection.to_string()));
        }
        if !is_cluster_available(state, name) {
            return Err(Status::failed_precondition(format!(
                "cluster '{name}' does not exist: run `barque cluster create {name}`, or correct the \
                 agent's `cluster` setting"
            )));
        }
        Ok(is_active(state, name))
    })?;
    if exists {
        return Ok(());
    }
    let command = Command::CreateCluster(CreateCluster { name: name.clone(), tags: Vec::new() });
    let applied =
        inner.replica.propose(principal, command).await.map_err(|error| registration_error(&error))?;
    applied.outcome.map(drop).map_err(|rejection| Status::failed_precondition(rejection.to_string()))
}

/// Returns the request ID shared by all attempts to claim this version of a lost instance. The state applies
/// an ID once, so if two agents race through different masters, only the first is registered.
fn claim_id(lost: &ContainerInstance) -> RequestId {
    let digest = Sha256::digest(format!("claim {} {} {}", lost.id, lost.registered_at.0, lost.version));
    RequestId(digest.iter().take(16).fold(0, |id, byte| (id << 8) | u128::from(*byte)))
}

/// Rejects an agent while the owner counts as connected. The rejection is final only if the owner's session
/// is on this master and received a message well after the contender's first attempt, which a host's previous
/// boot cannot have sent.
fn contend(inner: &Inner, instance: InstanceId, incarnation: &str) -> Result<Admission, Status> {
    if let Some(owner) = inner.sessions.get(instance) {
        let mut contenders = owner.contenders.lock();
        match contenders.get(incarnation).copied() {
            Some(first) if *owner.last_seen_at.lock() > first + inner.config.heartbeat_timeout / 4 => {
                return Ok(Admission::Duplicate);
            }
            None if contenders.len() < CONTENDERS_MAX => {
                contenders.insert(incarnation.to_owned(), Instant::now());
            }
            Some(_) | None => {}
        }
    }
    Err(Status::unavailable(format!(
        "instance {instance} is still connected from another boot or data directory; after a reboot this clears within {} s",
        inner.config.heartbeat_timeout.as_secs()
    )))
}

/// Maps a failed registration to a status. `UNAVAILABLE` makes the agent try another master.
pub(crate) fn registration_error(error: &ProposeError) -> Status {
    let message = error.to_string();
    match error {
        ProposeError::NoLeader
        | ProposeError::OutcomeUnknown
        | ProposeError::Overloaded(_)
        | ProposeError::DiskFull(_)
        | ProposeError::Stopped(_) => Status::unavailable(message),
        ProposeError::TooLarge { .. } => Status::invalid_argument(message),
        ProposeError::FeatureLevel { .. } => Status::failed_precondition(message),
    }
}
