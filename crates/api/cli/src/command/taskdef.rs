//! `barque taskdef`.

use super::definition::as_request;
use super::scope::CommonArgs;
use crate::DefinitionDecoder;
use crate::error::Error;
use crate::output::{age, key_values, table, time};
use barque_model_codec::ToProto;
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{
    DeleteTaskDefinitionsRequest, DeregisterTaskDefinitionRequest, GetTaskDefinitionRequest,
    GetTaskDefinitionResponse, ListTaskDefinitionFamiliesRequest, ListTaskDefinitionsRequest,
    RegisterTaskDefinitionRequest,
};
use barque_proto::types::v1::{TaskDefinition, TaskDefinitionSpec};
use clap::Subcommand;
use std::path::{Path, PathBuf};

/// Manage task definitions.
#[derive(Debug, Subcommand)]
pub enum Taskdef {
    /// List revisions
    Ls {
        /// Only revisions of this family
        #[arg(long, default_value = "")]
        family: String,
        /// List INACTIVE revisions instead of ACTIVE ones
        #[arg(long)]
        inactive: bool,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show a revision
    Show {
        /// family:revision, or family for its latest ACTIVE revision
        taskdef: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Register a revision from a JSON file, in the format of `aws ecs register-task-definition
    /// --cli-input-json` or of the output of `aws ecs describe-task-definition` or `barque taskdef show -o json`
    Register {
        /// JSON file, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Mark a revision INACTIVE; existing tasks and services keep running, but new ones cannot use it
    Deregister {
        /// Revision, as family:revision
        taskdef: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Delete INACTIVE revisions once nothing uses them
    #[command(name = "rm")]
    Delete {
        /// Up to 10 revisions, as family:revision
        #[arg(required = true)]
        taskdefs: Vec<String>,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List families
    Families {
        /// Only families with this name prefix
        #[arg(default_value = "")]
        prefix: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Taskdef {
    pub(super) async fn run(self, decode: DefinitionDecoder) -> Result<(), Error> {
        match self {
            Self::Ls { family, inactive, scope } => {
                let status = if inactive { "INACTIVE" } else { "ACTIVE" };
                let request =
                    ListTaskDefinitionsRequest { family, status: status.into(), ..Default::default() };
                let all = scope.target.connect().await?.list(request).await?;
                scope.output.print(&all, |all| render_table(&all.task_definitions))
            }
            Self::Show { taskdef, scope } => {
                let request = GetTaskDefinitionRequest { task_definition: taskdef, stale: false };
                let mut client = TaskDefinitionServiceClient::new(scope.target.connect().await?);
                let found = client.get_task_definition(request).await?.into_inner();
                scope.output.print(&found, render_details)
            }
            Self::Register { file, scope } => {
                let spec = read_definition(&file, decode)?;
                let mut client = TaskDefinitionServiceClient::new(scope.target.connect().await?);
                let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
                let registered = client.register_task_definition(request).await?.into_inner();
                scope
                    .output
                    .print(&registered, |registered| render_table(registered.task_definition.as_slice()))
            }
            Self::Deregister { taskdef, scope } => {
                let mut client = TaskDefinitionServiceClient::new(scope.target.connect().await?);
                let request = DeregisterTaskDefinitionRequest { task_definition: taskdef };
                let removed = client.deregister_task_definition(request).await?.into_inner();
                scope.output.print(&removed, |removed| render_table(removed.task_definition.as_slice()))
            }
            Self::Delete { taskdefs, scope } => {
                let mut client = TaskDefinitionServiceClient::new(scope.target.connect().await?);
                let request = DeleteTaskDefinitionsRequest { task_definitions: taskdefs };
                let removed = client.delete_task_definitions(request).await?.into_inner();
                scope.output.print(&removed, |removed| render_table(&removed.task_definitions))?;
                match removed.failures.first() {
                    Some(failure) => Err(Error::Input(format!("{}: {}", failure.arn, failure.reason))),
                    None => Ok(()),
                }
            }
            Self::Families { prefix, scope } => families(prefix, scope).await,
        }
    }
}

/// Reads a task definition from a file, or from standard input for `-`.
fn read_definition(file: &Path, decode: DefinitionDecoder) -> Result<TaskDefinitionSpec, Error> {
    let text = crate::file::text(file)?;
    if serde_json::from_str::<serde_json::Value>(&text)
        .is_ok_and(|shown| shown["task_definition"].is_object())
    {
        let shown: GetTaskDefinitionResponse = crate::file::message(file, &text)?;
        return Ok(as_request(
            shown.task_definition.and_then(|definition| definition.spec).unwrap_or_default(),
        ));
    }

    let (spec, ignored) =
        decode(&text).map_err(|cause| Error::Input(format!("{}: {cause}", file.display())))?;
    for path in ignored {
        eprintln!("barque: warning: {}: ignored the unknown field {path}", file.display());
    }
    Ok(as_request(spec.to_proto()))
}

async fn families(prefix: String, scope: CommonArgs) -> Result<(), Error> {
    let request = ListTaskDefinitionFamiliesRequest { prefix, ..Default::default() };
    let all = scope.target.connect().await?.list(request).await?;
    scope.output.print(&all, |all| table(&["family"], all.families.iter().map(|family| vec![family.clone()])))
}

fn render_table(definitions: &[TaskDefinition]) -> String {
    let rows = definitions.iter().map(|definition| {
        let spec = definition.spec.clone().unwrap_or_default();
        let images: Vec<String> = spec.containers.iter().map(|container| container.image.clone()).collect();
        vec![
            format!("{}:{}", definition.family, definition.revision),
            definition.status.clone(),
            spec.network_mode,
            images.join(", "),
            age(definition.registered_at_ms),
        ]
    });
    table(&["definition", "status", "network", "images", "age"], rows)
}

fn render_details(found: &GetTaskDefinitionResponse) -> String {
    let definition = found.task_definition.clone().unwrap_or_default();
    let spec = definition.spec.unwrap_or_default();
    let header = key_values(&[
        ("definition", format!("{}:{}", definition.family, definition.revision)),
        ("arn", found.arn.clone()),
        ("status", definition.status),
        ("network", spec.network_mode.clone()),
        ("registered", format!("{} by {}", time(definition.registered_at_ms), definition.registered_by)),
    ]);
    let rows = spec.containers.iter().map(|container| {
        let ports: Vec<String> = container
            .port_mappings
            .iter()
            .map(|mapping| match mapping.host_port {
                0 => format!("dynamic->{}", mapping.container_port),
                port => format!("{port}->{}", mapping.container_port),
            })
            .collect();
        let memory = container.memory_mib.or(container.memory_reservation_mib);
        vec![
            container.name.clone(),
            container.image.clone(),
            container.cpu_units.to_string(),
            memory.map_or_else(|| "-".into(), |mib| format!("{mib} MiB")),
            if container.essential() { "yes".into() } else { "no".into() },
            if ports.is_empty() { "-".into() } else { ports.join(", ") },
            [container.entry_point.clone(), container.command.clone()].concat().join(" "),
        ]
    });
    let containers = table(&["container", "image", "cpu", "memory", "essential", "ports", "command"], rows);
    format!("{header}\n{containers}")
}
