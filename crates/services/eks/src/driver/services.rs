//! Registers and removes the task definitions and ECS services of a cluster.

use super::{ClusterContext, DriverError, Progress};
use crate::stored::ControlPlane;
use barque_model::id::ServiceKey;
use barque_model::{ClusterName, Family, ServiceName, ServiceStatus, TaskDefinition, TaskDefinitionStatus};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// The label of a definition's first container that identifies the input from which it was registered.
const DIGEST_LABEL: &str = "barque.eks.digest";

/// Returns the digest of an input of RegisterTaskDefinition.
pub(crate) fn definition_digest(input: &Value) -> String {
    format!("{:x}", Sha256::digest(input.to_string()))
}

/// Returns the [`definition_digest`] of the input from which a definition was registered.
pub(crate) fn registered_digest(definition: &TaskDefinition) -> Option<&str> {
    definition.spec.containers.first()?.docker_labels.get(DIGEST_LABEL).map(String::as_str)
}

impl ControlPlane {
    /// Returns the key of an ECS service, unless a name is invalid.
    pub(crate) fn service_key(&self, name: &str) -> Option<ServiceKey> {
        Some(ServiceKey {
            cluster: ClusterName::new(&self.ecs_cluster).ok()?,
            name: ServiceName::new(name).ok()?,
        })
    }
}

impl ClusterContext {
    /// See [`ControlPlane::service_key`].
    pub(crate) fn service_key(&self, name: &str) -> Option<ServiceKey> {
        self.control_plane.service_key(name)
    }

    /// Registers a task definition unless the latest revision of its family has the same input. Returns
    /// `family:revision`.
    pub(crate) async fn ensure_task_definition(&self, mut input: Value) -> Result<String, DriverError> {
        let digest = definition_digest(&input);
        let family = Family::new(input["family"].as_str().unwrap_or_default());
        let latest = self.master.replica().with_state(|state| {
            let latest = state.latest_task_definition(family.as_ref().ok()?)?;
            (registered_digest(latest) == Some(&digest)).then(|| latest.id.to_string())
        });
        if let Some(id) = latest {
            return Ok(id);
        }
        input["containerDefinitions"][0]["dockerLabels"][DIGEST_LABEL] = digest.into();
        let registered = &self.invoke("ecs:RegisterTaskDefinition", input).await?["taskDefinition"];
        Ok(format!("{}:{}", registered["family"].as_str().unwrap_or_default(), registered["revision"]))
    }

    /// Deletes a service and the family of the same name. Returns `Idle` once its tasks have stopped.
    pub(crate) async fn remove_service(&self, name: &str) -> Result<Progress, DriverError> {
        let (Some(key), Ok(family)) = (self.service_key(name), Family::new(name)) else {
            return Ok(Progress::Idle);
        };
        let (is_active, has_tasks, definitions) = self.master.replica().with_state(|state| {
            (
                state.service(&key).is_some_and(|service| service.status == ServiceStatus::Active),
                state.tasks_of_service(&key).any(|task| !task.is_stopped()),
                Vec::from_iter(
                    state.task_definitions(Some(&family)).map(|it| (it.id.to_string(), it.status)),
                ),
            )
        });
        if is_active {
            self.invoke(
                "ecs:DeleteService",
                json!({"cluster": self.ecs_cluster(), "service": name, "force": true}),
            )
            .await?;
        }
        if is_active || has_tasks {
            return Ok(Progress::Busy);
        }
        for (id, status) in definitions {
            if status == TaskDefinitionStatus::Active {
                self.master.ecs().deregister_task_definition(&self.caller(), &id).await?;
            }
            if status != TaskDefinitionStatus::DeleteInProgress {
                self.master.ecs().delete_task_definitions(&self.caller(), &[id]).await?;
            }
        }
        Ok(Progress::Idle)
    }
}
