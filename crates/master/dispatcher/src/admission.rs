//! Decides which agent holds an instance.
//!
//! The instance records the incarnation of its agent as an attribute. Another incarnation is either the same machine after a reboot or
//! a clone of it. Only a clone can run at the same time as the holder, so it is admitted once the holder is lost, and not before.

use crate::inner::Inner;
use barque_model::attribute::INCARNATION;
use barque_model::{ContainerInstance, InstanceId};
use barque_replica::{Consistency, ProposeError};
use barque_state::command::RegisterInstance;
use barque_state::{Command, RequestId, State};
use sha2::{Digest, Sha256};
use std::time::{Duration, Instant};
use tonic::Status;

/// How long a registration may take to commit.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(10);
/// Incarnations that one session remembers as contenders.
const CONTENDERS_MAX: usize = 256;

/// The outcome of a hello that needs no retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The agent holds the instance.
    Admitted,
    /// The holder is running at the same time as this agent.
    Duplicate,
}

/// The incarnation in a registration. Agents of earlier releases have none.
pub(crate) fn incarnation(registration: &RegisterInstance) -> Option<&str> {
    registration.attributes.iter().find(|attribute| attribute.name == INCARNATION)?.value.as_deref()
}

/// Whether the instance is recorded with another incarnation than this one.
pub(crate) fn is_held_by_other(state: &State, instance: InstanceId, incarnation: Option<&str>) -> bool {
    let holder = state.instance(instance).and_then(|instance| instance.attribute(INCARNATION));
    holder.zip(incarnation).is_some_and(|(holder, own)| holder != own)
}

/// Registers the instance unless another agent holds it. `generation` is the highest log index that the agent has followed.
///
/// # Errors
/// `UNAVAILABLE` if the agent should try again; the rejection of the registration otherwise.
pub(crate) async fn admit(
    inner: &Inner,
    principal: &str,
    registration: RegisterInstance,
    generation: u64,
) -> Result<Admission, Status> {
    let replica = &inner.replica;
    // When a master dies, its agents reconnect all at once, usually unchanged. A master that is cut off cannot trust its own state.
    let is_unchanged =
        |state: &State| state.last_applied() >= generation && state.has_registered(&registration);
    if inner.is_heard() && replica.with_state(is_unchanged) {
        return Ok(Admission::Admitted);
    }
    replica.ready(Consistency::Linearizable).await.map_err(|error| Status::unavailable(error.to_string()))?;
    let (id, own) = (registration.id, incarnation(&registration).map(str::to_owned));
    let is_taken = |state: &State| is_held_by_other(state, id, own.as_deref());
    let request = match replica.with_state(|state| (state.instance(id).cloned(), is_taken(state))) {
        (Some(known), true) if known.connected => {
            return contend(inner, id, own.as_deref().unwrap_or_default());
        }
        (Some(known), _) if !known.connected && known.cluster == registration.cluster => claim_id(&known),
        _ => RequestId(rand::random()),
    };
    let applied =
        replica.propose_as(request, principal, Command::RegisterInstance(registration), REGISTER_TIMEOUT);
    let applied = applied.await.map_err(|error| not_registered(&error))?;
    applied.outcome.map_err(|rejection| Status::failed_precondition(rejection.to_string()))?;
    if replica.with_state(is_taken) {
        return Err(Status::unavailable(format!("another agent has just registered as instance {id}")));
    }
    Ok(Admission::Admitted)
}

/// The request id shared by all attempts to claim this version of a lost instance. The state applies an id once, so of two agents
/// that race through different masters only the first is registered.
fn claim_id(lost: &ContainerInstance) -> RequestId {
    let digest = Sha256::digest(format!("claim {} {} {}", lost.id, lost.registered_at.0, lost.version));
    RequestId(digest.iter().take(16).fold(0, |id, byte| (id << 8) | u128::from(*byte)))
}

/// Refuses an agent while the holder counts as connected. The refusal is final only if the holder's session is here and has carried a
/// message well after the contender's first attempt: a machine's previous boot cannot have sent that.
fn contend(inner: &Inner, instance: InstanceId, incarnation: &str) -> Result<Admission, Status> {
    if let Some(holder) = inner.sessions.get(instance) {
        let mut contenders = holder.contenders.lock();
        match contenders.get(incarnation).copied() {
            Some(first) if *holder.heard_at.lock() > first + inner.config.lost_after / 4 => {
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
        inner.config.lost_after.as_secs()
    )))
}

/// An agent tries another master where that may help.
pub(crate) fn not_registered(error: &ProposeError) -> Status {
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
