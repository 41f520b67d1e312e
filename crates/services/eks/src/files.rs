//! The keys, certificates and settings that tasks receive in memory. Each is computed when its task starts.

use crate::control_plane;
use crate::driver::DriverError;
use crate::pki::Pki;
use crate::settings::{self, Settings};
use crate::stored::{Cluster, ControlPlane};
use barque_context::managed::SecretSource;
use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::{Task, Timestamp};
use barque_service_kit::read;

/// A task's request for one file.
pub(crate) struct FileRequest<'a> {
    pub(crate) name: &'a str,
    pub(crate) task: &'a Task,
    pub(crate) cluster: &'a Cluster,
    pub(crate) control_plane: &'a ControlPlane,
    pub(crate) pki: &'a Pki,
    pub(crate) settings: &'a Settings,
    pub(crate) now: Timestamp,
}

impl FileRequest<'_> {
    /// Returns the URL of the Kubernetes API inside the VPC.
    pub(crate) fn internal_endpoint(&self) -> String {
        self.control_plane.internal_endpoint()
    }
}

/// Resolves references of the form `CLUSTER/NAME`, for the tasks of that cluster.
pub(crate) struct Files;

#[async_trait::async_trait]
impl SecretSource for Files {
    async fn secret(
        &self,
        master: &MasterContext,
        task: &Task,
        reference: &str,
    ) -> Result<Vec<u8>, OperationError> {
        let (cluster, name) = reference.split_once('/').unwrap_or_default();
        let file = read(master, Consistency::Stale, |view| {
            let missing =
                || DriverError::Unexpected(format!("the task is not part of the cluster '{cluster}'"));
            let (control_plane, pki) = control_plane::load(view, cluster)?.ok_or_else(missing)?;
            let is_own = task.definition.family.as_str().starts_with(&control_plane.resource_name(""));
            let cluster = view.get::<Cluster>(cluster)?.filter(|_| is_own).ok_or_else(missing)?;
            let request = FileRequest {
                name,
                task,
                cluster: &cluster,
                control_plane: &control_plane,
                pki: &pki,
                settings: &settings::of(master),
                now: view.now(),
            };
            match name.strip_prefix("node/") {
                Some(name) => crate::nodes::file(&FileRequest { name, ..request }),
                None => control_plane::file(&request).map(String::into_bytes),
            }
        });
        file.await.map_err(|error| {
            let is_final = matches!(error, DriverError::Unexpected(_));
            let kind = if is_final { ErrorKind::ResourceNotFound } else { ErrorKind::Unavailable };
            OperationError::new(kind, format!("Failed to provide the file '{name}': {error}"))
        })
    }
}
