//! What a reconciler knows about its cluster, and how it reaches other services and Kubernetes.

use crate::pki::{Pki, PkiError};
use crate::stored::{Cluster, ControlPlane, Status};
use crate::{control_plane, kubernetes, settings};
use barque_context::{Caller, Consistency, MasterContext, OperationError, managed};
use barque_model::managed::SECRET_PREFIX;
use barque_service_kit::{Services, StoreError, read};
use serde_json::{Value, json};
use std::sync::Arc;

/// A round of a reconciler failed. The next round tries again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DriverError {
    #[error("{}", .0.message)]
    Service(#[from] barque_service_kit::Error),
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Request(#[from] kubernetes::Error),
    #[error(transparent)]
    Pki(#[from] PkiError),
    #[error("failed to access the blob store: {0}")]
    Blobs(#[from] object_store::Error),
    /// A response or a stored value is not what the reconciler expects.
    #[error("{0}")]
    Unexpected(String),
}

impl DriverError {
    /// Returns the name of the error that an AWS service responded with, or an empty string.
    pub(crate) fn code(&self) -> &str {
        if let Self::Service(error) = self { error.code.json_name() } else { "" }
    }
}

/// A snapshot of a cluster for one round of a reconciler.
pub(crate) struct ClusterContext {
    pub(crate) master: MasterContext,
    pub(crate) cluster: Cluster,
    pub(crate) control_plane: ControlPlane,
    pub(crate) pki: Arc<Pki>,
    services: Services,
}

impl ClusterContext {
    /// Returns `None` if the cluster or its control plane does not exist. The read is linearizable, so a master that
    /// has lost its quorum starts no round.
    pub(super) async fn load(
        master: &MasterContext,
        services: Services,
        name: &str,
    ) -> Result<Option<Self>, DriverError> {
        read(master, Consistency::Linearizable, |view| {
            let found = view.get::<Cluster>(name)?.zip(control_plane::load(view, name)?);
            Ok(found.map(|(cluster, (control_plane, pki))| Self {
                master: master.clone(),
                cluster: cluster.value,
                control_plane,
                pki: Arc::new(pki),
                services,
            }))
        })
        .await
    }

    pub(crate) fn is_deleting(&self) -> bool {
        self.cluster.status() == Status::Deleting
    }

    /// Returns the caller that owns the cluster's resources.
    pub(crate) fn caller(&self) -> Caller {
        managed::caller()
    }

    /// Calls an action of an AWS service, such as `ecs:CreateService`, without restrictions.
    pub(crate) async fn invoke(&self, action: &str, input: Value) -> Result<Value, DriverError> {
        Ok(Box::pin(self.services.invoke(&self.master, &managed::requester(), action, input)).await?)
    }

    pub(crate) fn kubernetes(&self) -> kubernetes::Client {
        kubernetes::Client::new(&self.master, &self.control_plane, Arc::clone(&self.pki))
    }

    /// Returns the ECS cluster that hosts the tasks.
    pub(crate) fn ecs_cluster(&self) -> &str {
        &self.control_plane.ecs_cluster
    }

    /// See [`ControlPlane::resource_name`].
    pub(crate) fn resource_name(&self, suffix: &str) -> String {
        self.control_plane.resource_name(suffix)
    }

    /// Returns the cluster security group, which allows all traffic among its members.
    pub(crate) fn security_group(&self) -> &str {
        &self.control_plane.security_group
    }

    pub(crate) fn node_image(&self, version: &str) -> String {
        settings::node_image(&self.master, version)
    }

    /// Returns an entry of a container's `secrets` that delivers the file `name` at `path`; see [`crate::files`].
    pub(crate) fn file(&self, path: &str, name: &str) -> Value {
        json!({"name": path, "valueFrom": format!("{SECRET_PREFIX}{}/{name}", self.cluster.name)})
    }
}
