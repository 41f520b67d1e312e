//! The IAM instance profiles of instances. An association is a row in the resource store rather than an attribute,
//! so that an agent cannot choose its own.

use crate::{Caller, Consistency, ErrorKind, MasterContext, OperationError, resolve};
use barque_model::{ContainerInstance, InstanceId};
use barque_proto::types::v1::InstanceProfileAssociation;
use barque_state::store::{BASE_LEVEL, Commit, Key, Row, Selector, Write};
use barque_state::{Command, State};
use prost::Message;
use std::sync::Arc;

/// The kind of the rows. Their IDs are instance IDs.
const KIND: &str = "ecs:instance-profile-association";
/// Maximum number of associations.
const QUOTA: u32 = 100_000;
/// Maximum number of associations of removed instances that one call deletes.
const SWEEP_MAX: usize = 100;

/// The instance profile of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InstanceProfile {
    /// The name of the profile.
    pub name: String,
    /// The ARN of its role; empty if it has none or no longer exists.
    pub role_arn: String,
}

/// Returns the version of an instance's association, which a conditional call compares.
#[must_use]
pub fn version(state: &State, instance: InstanceId) -> u64 {
    barque_state::version::of_row(state, &Key::new(KIND, instance.to_string()))
}

impl MasterContext {
    /// Assigns an instance profile to an instance, or removes the current one for `None`.
    ///
    /// # Errors
    ///
    /// Returns an error if the instance does not exist or the profile has no role, and `AccessDeniedException` if
    /// the caller may not pass that role to `ec2.amazonaws.com`.
    pub async fn set_instance_profile(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        instance: &str,
        profile: Option<&str>,
    ) -> Result<(), OperationError> {
        let writes = self.read(Consistency::Linearizable, |state| {
            let instance = self.find_instance(state, cluster, instance)?;
            let key = Key::new(KIND, instance.id.to_string());
            let Some(name) = profile else { return Ok(vec![Write::Delete(key)]) };
            self.instance_profile_role_arn(state, name)?;
            let association = InstanceProfileAssociation {
                instance_profile: name.to_owned(),
                registered_at_ms: instance.registered_at.0,
            };
            let row = Arc::new(Row::new(key, association.encode_to_vec()));
            Ok(sweep(state).into_iter().chain([Write::Put { row, quota: QUOTA }]).collect())
        });
        self.commit(caller, Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: writes.await? }).await
    }

    /// Returns the instance profile of an instance, if it has one.
    ///
    /// # Errors
    ///
    /// Returns an error if the instance does not exist.
    pub async fn instance_profile(
        &self,
        cluster: Option<&str>,
        instance: &str,
        consistency: Consistency,
    ) -> Result<Option<InstanceProfile>, OperationError> {
        self.read(consistency, |state| {
            let Some(name) = of(state, self.find_instance(state, cluster, instance)?) else {
                return Ok(None);
            };
            let role = self.directory().instance_profile_role(self.snapshot(state), &name)?;
            Ok(Some(InstanceProfile {
                name,
                role_arn: role.map(|role| role.identity.arn).unwrap_or_default(),
            }))
        })
        .await
    }

    /// Returns the ARN of the role in an instance profile.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the profile does not exist or has no role.
    pub fn instance_profile_role_arn(&self, state: &State, name: &str) -> Result<String, OperationError> {
        let role = self.directory().instance_profile_role(self.snapshot(state), name)?;
        let message = "The instance profile does not exist or has no role.";
        role.map(|role| role.identity.arn)
            .ok_or_else(|| OperationError::new(ErrorKind::ResourceNotFound, message))
    }

    fn find_instance<'s>(
        &self,
        state: &'s State,
        cluster: Option<&str>,
        instance: &str,
    ) -> Result<&'s ContainerInstance, OperationError> {
        let cluster = resolve::cluster(state, self.scope(), cluster)?;
        Ok(resolve::instance(state, self.scope(), &cluster.name, instance)?.as_ref())
    }
}

/// Returns the name of an instance's profile.
pub(crate) fn of(state: &State, instance: &ContainerInstance) -> Option<String> {
    let association = decode(&state.store().get(&Key::new(KIND, instance.id.to_string()))?.row)?;
    (association.registered_at_ms == instance.registered_at.0).then_some(association.instance_profile)
}

/// Returns the names of the profiles that `command` assigns to instances.
pub(crate) fn assigned_by(command: &Command) -> Vec<String> {
    let Command::Commit(commit) = command else { return Vec::new() };
    let assigned = |write: &Write| match write {
        Write::Put { row, .. } if row.key.kind == KIND => Some(decode(row)?.instance_profile),
        Write::Put { .. } | Write::Delete(_) => None,
    };
    commit.writes.iter().filter_map(assigned).collect()
}

fn decode(row: &Row) -> Option<InstanceProfileAssociation> {
    InstanceProfileAssociation::decode(row.body.as_slice()).ok()
}

/// Deletes associations whose instances have been removed from the state.
fn sweep(state: &State) -> Vec<Write> {
    let all = Selector::Prefix(Key::new(KIND, ""));
    let keys = state.store().select(&all, None).map(|found| &found.row.key);
    let removed = keys.filter(|key| key.id.parse().is_ok_and(|id| state.instance(id).is_none()));
    removed.take(SWEEP_MAX).cloned().map(Write::Delete).collect()
}
