//! Authorizes the backups, restores and moves of persistent volumes, which `barque-volumes` performs.

use crate::{Consistency, OperationError, Operations, managed};
use barque_context::access::{Permission, ResourceType};
use barque_model::{ContainerInstance, VolumeKey, id};
use barque_state::State;
use std::sync::Arc;

/// The subjects of a restore or a move.
#[derive(Debug, Clone)]
pub struct Relocation {
    /// The volume, which need not exist.
    pub key: VolumeKey,
    /// The volume that a restore creates instead.
    pub new_key: Option<VolumeKey>,
    /// The instance that receives the data.
    pub target: Arc<ContainerInstance>,
}

impl Operations {
    /// Authorizes `action` on a volume or a file system, which need not exist, and returns its key.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`, or `InvalidParameterException` for an invalid or reserved name.
    pub async fn authorize_backups(
        &self,
        action: &'static str,
        cluster: Option<&str>,
        name: &str,
    ) -> Result<VolumeKey, OperationError> {
        self.authorize(self.volume_permission(action, cluster, name)).await?;

        self.volume_key(cluster, name)
    }

    /// Authorizes `action` on a volume, on its `new_name`, and on `instance`, which defaults to the volume's home.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::authorize_backups`], or an error if the instance does not exist.
    pub async fn authorize_relocation(
        &self,
        action: &'static str,
        cluster: Option<&str>,
        name: &str,
        new_name: Option<&str>,
        instance: Option<&str>,
    ) -> Result<Relocation, OperationError> {
        let key = self.volume_key(cluster, name);
        let home = |state: &State| Some(state.volume(key.as_ref().ok()?)?.home.to_string());
        self.ready(Consistency::Linearizable).await?;
        let instance = instance.map(str::to_owned).or_else(|| self.replica().with_state(home));

        let volumes =
            [name].into_iter().chain(new_name).map(|name| self.volume_permission(action, cluster, name));
        let target = instance
            .iter()
            .map(|it| Permission::new(action).in_cluster(cluster).on(ResourceType::Instance, [it]));
        let permissions = volumes.chain(target).collect();
        let authorized = self.authorize_all(Consistency::Linearizable, |_| permissions).await?;

        let key = key?;
        // The data of another volume would run as root on the node's instance.
        new_name.iter().try_for_each(|name| managed::unreserved("volume name", name))?;
        let new_key = new_name.map(|name| self.volume_key(cluster, name)).transpose()?;
        let no_home =
            || OperationError::invalid(format!("The volume {name} has no home. Name an instance with --to."));
        let target = authorized
            .get_instance(cluster, &instance.ok_or_else(no_home)?, Consistency::Linearizable)
            .await?;
        Ok(Relocation { key, new_key, target: target.instance })
    }

    fn volume_permission(&self, action: &'static str, cluster: Option<&str>, name: &str) -> Permission {
        if !is_file_system(name) {
            return Permission::new(action).in_cluster(cluster).on(ResourceType::Volume, [name]);
        }

        // A file system belongs to no cluster, so the permissions for a cluster's volumes do not cover it.
        let arn = self.scope().arn("elasticfilesystem", format_args!("file-system/{name}"));
        Permission::new(action).on(ResourceType::Named, [arn])
    }

    fn volume_key(&self, cluster: Option<&str>, name: &str) -> Result<VolumeKey, OperationError> {
        if !id::is_name(name) {
            let message =
                format!("Invalid volume name '{name}': use letters, digits, hyphens and underscores.");
            return Err(OperationError::invalid(message));
        }
        if !barque_model::managed::is_node_disk(name) {
            managed::unreserved("volume name", name)?;
        }

        if is_file_system(name) {
            return Ok(VolumeKey::FileSystem(name.to_owned()));
        }
        Ok(VolumeKey::Shared { cluster: self.scope().parse_cluster(cluster)?, name: name.to_owned() })
    }
}

fn is_file_system(name: &str) -> bool {
    name.starts_with("fs-") && id::is_name(name)
}
