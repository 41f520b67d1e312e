//! Operations on tags.

use crate::authorization::applicable;
use crate::{Caller, Consistency, ErrorKind, OperationError, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model::{Invalid, Tag, tag};
use barque_state::command::ChangeTags;
use barque_state::{CapacityRejection, Command, Rejection};

impl Operations {
    /// Returns the tags of the resource with this ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the ARN is not that of a taggable resource,
    /// `ClusterNotFoundException`, or `ResourceNotFoundException`.
    pub async fn list_tags(&self, arn: &str, consistency: Consistency) -> Result<Vec<Tag>, OperationError> {
        let permission = Permission::new("ecs:ListTagsForResource").on(ResourceType::Tagged, [arn]);
        self.authorize_read(consistency, permission).await?;

        let resource = self.scope().parse_tagged(arn)?;
        let tags = self.read(consistency, |state| Ok(state.tags(&resource)?.to_vec())).await;
        tags.map_err(not_found)
    }

    /// Adds, replaces and removes tags, and returns the resulting set.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::list_tags`], or `InvalidParameterException` for malformed or too many tags.
    pub async fn change_tags(
        &self,
        caller: &Caller,
        arn: &str,
        set: Vec<Tag>,
        removed: Vec<String>,
    ) -> Result<Vec<Tag>, OperationError> {
        let actions = [("ecs:TagResource", !set.is_empty()), ("ecs:UntagResource", !removed.is_empty())];
        let keys = || set.iter().map(|tag| &tag.key).chain(&removed);
        let describe = |permission: Permission| {
            permission.on(ResourceType::Tagged, [arn]).tags(&set).key_values("aws:TagKeys", keys())
        };
        self.authorize_all(Consistency::Linearizable, |_| applicable(actions, describe)).await?;

        let resource = self.scope().parse_tagged(arn)?;
        tag::validate(&set)?;
        if let Some(key) = removed.iter().find(|key| tag::is_reserved(key)) {
            return Err(Invalid::parameter(format!("Invalid tag key: '{key}'")).into());
        }
        let command = ChangeTags { resource: resource.clone(), set, removed };
        self.propose(caller, Command::ChangeTags(command)).await.map_err(not_found)?;
        let tags = self.replica().with_state(|state| state.tags(&resource).map(<[Tag]>::to_vec));
        tags.map_err(|rejection| not_found(rejection.into()))
    }
}

/// Maps every missing resource except a cluster to `ResourceNotFoundException`, as the tagging operations
/// require.
fn not_found(error: OperationError) -> OperationError {
    match error.rejection {
        Some(
            Rejection::InstanceNotFound(_)
            | Rejection::ServiceNotFound(_)
            | Rejection::DeploymentNotFound(..)
            | Rejection::TaskNotFound(_)
            | Rejection::TaskDefinitionNotFound(_)
            | Rejection::Capacity(CapacityRejection::ProviderNotFound(_)),
        ) => OperationError { kind: ErrorKind::ResourceNotFound, ..error },
        _ => error,
    }
}
