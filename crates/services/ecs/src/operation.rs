//! The table of implemented operations, and the conversion between documents and their typed inputs and
//! outputs.

mod continue_service_deployment;
mod create_capacity_provider;
mod create_cluster;
mod create_service;
mod create_task_set;
mod delete_account_setting;
mod delete_attributes;
mod delete_capacity_provider;
mod delete_cluster;
mod delete_service;
mod delete_task_definitions;
mod delete_task_set;
mod deregister_container_instance;
mod deregister_task_definition;
mod describe_capacity_providers;
mod describe_clusters;
mod describe_container_instances;
mod describe_service_deployments;
mod describe_service_revisions;
mod describe_services;
mod describe_task_definition;
mod describe_task_sets;
mod describe_tasks;
mod discover_poll_endpoint;
mod execute_command;
mod get_task_protection;
mod list_account_settings;
mod list_attributes;
mod list_clusters;
mod list_container_instances;
mod list_service_deployments;
mod list_services;
mod list_services_by_namespace;
mod list_tags_for_resource;
mod list_task_definition_families;
mod list_task_definitions;
mod list_tasks;
mod put_account_setting;
mod put_account_setting_default;
mod put_attributes;
mod put_cluster_capacity_providers;
mod register_container_instance;
mod register_task_definition;
mod run_task;
mod start_task;
mod stop_service_deployment;
mod stop_task;
mod submit_attachment_state_changes;
mod submit_container_state_change;
mod submit_task_state_change;
pub(super) mod table;
mod tag_resource;
mod untag_resource;
mod update_capacity_provider;
mod update_cluster;
mod update_cluster_settings;
mod update_container_agent;
mod update_container_instances_state;
mod update_service;
mod update_service_primary_task_set;
mod update_task_protection;
mod update_task_set;

use barque_aws_protocol::Code;
use barque_gateway::{Caller, Signer};
use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Ecs;
use crate::error::ApiError;

/// An implemented operation.
pub(super) struct Operation {
    /// The operation name, such as `ListTasks`.
    pub(super) name: &'static str,
    /// The supported input fields. See [`barque_aws_protocol::validate::supported`].
    pub(super) supported: &'static [&'static str],
    /// The handler.
    pub(super) run: Run,
}

/// Returns the output as JSON text, which avoids building a document.
type Run = for<'a> fn(&'a Ecs, Value, Signer) -> BoxFuture<'a, Result<Vec<u8>, ApiError>>;

/// Defines `OPERATION` from a name, the supported fields and the module's `async fn run(ecs: &Ecs, input:
/// Shape, caller: Caller) -> Result<Shape, ApiError>`. `run` may take a [`Signer`] instead of the caller.
macro_rules! operation {
    ($name:literal, [$($field:literal),* $(,)?]) => {
        pub(super) const OPERATION: $crate::operation::Operation =
            $crate::operation::Operation {
                name: $name,
                supported: &[$($field),*],
                run: |ecs, input, signer| {
                    Box::pin(async move {
                        let input = $crate::operation::decode(input)?;
                        $crate::operation::encode(&run(ecs, input, signer.into()).await?)
                    })
                },
            };
    };
}
use operation;

fn decode<T: DeserializeOwned>(input: Value) -> Result<T, ApiError> {
    serde_json::from_value(input).map_err(|error| ApiError::new(Code::Serialization, error.to_string()))
}

fn encode<T: Serialize>(output: &T) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(output).map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

/// Converts the authenticated caller to the identity recorded in the log.
fn principal(caller: Caller) -> barque_operations::Caller {
    barque_operations::Caller { principal: caller.arn }
}
