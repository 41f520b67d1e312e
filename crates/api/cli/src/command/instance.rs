//! `barque instance`.

mod prune;
mod run;
mod sink;
mod tasks;
mod update_agent;

pub(super) use update_agent::UpdateAgent;

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, key_values, short, table, time};
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::{
    ChangeAttributesRequest, DeregisterInstanceRequest, GetInstanceProfileRequest, GetInstanceRequest,
    InstanceView, ListInstancesRequest, SetInstanceProfileRequest, SetInstanceStatusRequest,
};
use barque_proto::types::v1::Attribute;
use clap::{Args, Subcommand};
use std::process::ExitCode;

/// Manage container instances.
#[derive(Debug, Subcommand)]
pub enum Instance {
    /// List instances
    Ls {
        /// Only instances that match this expression, such as 'attribute:ecs.availability-zone == us-east-1a'
        #[arg(long, default_value = "")]
        filter: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show an instance
    Show(InstanceArgs),
    /// Move service tasks off an instance and stop placing tasks on it
    Drain {
        #[command(flatten)]
        one: InstanceArgs,
        /// First move the instance's persistent volumes to this instance [default: ask on a terminal]
        #[arg(long, value_name = "INSTANCE")]
        move_volumes_to: Option<String>,
    },
    /// Resume placing tasks on an instance
    Activate(InstanceArgs),
    /// Run a command on the hosts of instances, outside containers, and show their output
    Run(run::Run),
    /// Replace the agents' binary in batches, without stopping their tasks
    UpdateAgent(UpdateAgent),
    /// Show an instance's attributes, and set or remove custom ones
    Attributes {
        #[command(flatten)]
        one: InstanceArgs,
        /// Set an attribute, as name=value or name; may be repeated
        #[arg(long, value_name = "ATTRIBUTE")]
        set: Vec<String>,
        /// Remove an attribute; may be repeated
        #[arg(long, value_name = "NAME")]
        remove: Vec<String>,
    },
    /// Show, set or remove an instance's IAM instance profile, whose role pulls images for tasks without an
    /// execution role
    Profile {
        #[command(flatten)]
        one: InstanceArgs,
        /// Assign the instance profile with this name
        #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        set: Option<String>,
        /// Remove the instance profile
        #[arg(long, conflicts_with = "set")]
        remove: bool,
    },
    /// Remove an instance from its cluster
    Deregister {
        #[command(flatten)]
        one: InstanceArgs,
        /// Deregister even if the instance has tasks, which are then marked as stopped
        #[arg(long)]
        force: bool,
    },
    /// Deregister the disconnected instances of all clusters, to confirm that their hosts are gone
    Prune(prune::Prune),
}

/// Cluster, connection and output options.
#[derive(Debug, Args)]
pub struct CommonArgs {
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// Arguments that identify one instance.
#[derive(Debug, Args)]
pub struct InstanceArgs {
    /// Instance ID, unique ID prefix, ARN or host name
    instance: String,
    #[command(flatten)]
    scope: CommonArgs,
}

impl Instance {
    /// Runs the command. The exit code is 0 if everything requested succeeded.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let result = match self {
            Self::Run(run) => return run.run().await,
            Self::UpdateAgent(update) => update.run().await,
            Self::Prune(prune) => prune.run().await,
            Self::Ls { filter, scope } => list(filter, scope).await,
            Self::Show(InstanceArgs { instance, scope }) => {
                let request = GetInstanceRequest { cluster: scope.cluster, instance, stale: false };
                let mut client = InstanceServiceClient::new(scope.target.connect().await?);
                let found = client.get_instance(request).await?.into_inner();
                scope
                    .output
                    .print(&found, |found| found.instance.as_ref().map(render_details).unwrap_or_default())
            }
            Self::Drain { one, move_volumes_to } => drain(one, move_volumes_to).await,
            Self::Activate(one) => set_status(one, "ACTIVE").await,
            Self::Attributes { one, set, remove } => attributes(one, set, remove).await,
            Self::Profile { one, set, remove } => {
                profile(one, set.or_else(|| remove.then(String::new))).await
            }
            Self::Deregister { one: InstanceArgs { instance, scope }, force } => {
                let request = DeregisterInstanceRequest {
                    cluster: scope.cluster,
                    instance,
                    force,
                    ..Default::default()
                };
                let mut client = InstanceServiceClient::new(scope.target.connect().await?);
                let deregistered = client.deregister_instance(request).await?.into_inner();
                scope
                    .output
                    .print(&deregistered, |deregistered| render_table(deregistered.instance.as_slice()))
            }
        };
        result.map(|()| ExitCode::SUCCESS)
    }
}

async fn list(filter: String, scope: CommonArgs) -> Result<(), Error> {
    let request = ListInstancesRequest { cluster: scope.cluster.clone(), filter, ..Default::default() };
    let all = scope.target.connect().await?.list(request).await?;
    scope.output.print(&all, |all| render_table(&all.instances))
}

/// Moves the volumes first, because their tasks would otherwise be down until the operator has answered.
async fn drain(one: InstanceArgs, move_volumes_to: Option<String>) -> Result<(), Error> {
    let channel = one.scope.target.connect().await?;
    super::volume_backup::offer_moves(channel, &one.scope.cluster, &one.instance, move_volumes_to).await?;

    set_status(one, "DRAINING").await
}

async fn set_status(InstanceArgs { instance, scope }: InstanceArgs, status: &str) -> Result<(), Error> {
    let request = SetInstanceStatusRequest {
        cluster: scope.cluster,
        instance,
        status: status.into(),
        ..Default::default()
    };
    let mut client = InstanceServiceClient::new(scope.target.connect().await?);
    let changed = client.set_instance_status(request).await?.into_inner();
    scope.output.print(&changed, |changed| render_table(changed.instance.as_slice()))
}

async fn attributes(
    InstanceArgs { instance, scope }: InstanceArgs,
    set: Vec<String>,
    remove: Vec<String>,
) -> Result<(), Error> {
    let attribute = |text: String| match text.split_once('=') {
        Some((name, value)) => Attribute { name: name.to_owned(), value: Some(value.to_owned()) },
        None => Attribute { name: text, value: None },
    };
    let set = set.into_iter().map(attribute).collect();
    let request =
        ChangeAttributesRequest { cluster: scope.cluster, instance, set, remove, ..Default::default() };
    let mut client = InstanceServiceClient::new(scope.target.connect().await?);
    let updated = client.change_attributes(request).await?.into_inner();
    scope.output.print(&updated, |updated| {
        let attributes =
            updated.instance.iter().filter_map(|view| view.instance.as_ref()).flat_map(|i| &i.attributes);
        let row = |attribute: &Attribute| {
            vec![attribute.name.clone(), attribute.value.clone().unwrap_or_else(|| "-".into())]
        };
        table(&["attribute", "value"], attributes.map(row))
    })
}

/// Shows the instance profile after setting it to `new`, where an empty name removes it.
async fn profile(InstanceArgs { instance, scope }: InstanceArgs, new: Option<String>) -> Result<(), Error> {
    let mut client = InstanceServiceClient::new(scope.target.connect().await?);
    let cluster = scope.cluster;
    if let Some(instance_profile) = new {
        let request = SetInstanceProfileRequest {
            cluster: cluster.clone(),
            instance: instance.clone(),
            instance_profile,
            ..Default::default()
        };
        client.set_instance_profile(request).await?;
    }
    let found =
        client.get_instance_profile(GetInstanceProfileRequest { cluster, instance, stale: false }).await?;
    let or_none = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    scope.output.print(found.get_ref(), |found| {
        key_values(&[("profile", or_none(&found.instance_profile)), ("role", or_none(&found.role_arn))])
    })
}

fn render_table(instances: &[InstanceView]) -> String {
    let rows = instances.iter().map(|view| {
        let instance = view.instance.clone().unwrap_or_default();
        let registered = instance.registered.unwrap_or_default();
        let remaining = view.remaining.unwrap_or_default();
        vec![
            short(&instance.id),
            instance.name.clone(),
            zone(view),
            if has_full_disk(view) { format!("{}, FULL DISK", instance.status) } else { instance.status },
            if instance.connected { "yes".into() } else { "NO".into() },
            format!(
                "{}/{}",
                registered.cpu_units - remaining.cpu_units.min(registered.cpu_units),
                registered.cpu_units
            ),
            format!(
                "{}/{}",
                registered.memory_mib - remaining.memory_mib.min(registered.memory_mib),
                registered.memory_mib
            ),
            view.running_task_count.to_string(),
            view.pending_task_count.to_string(),
        ]
    });
    table(&["instance", "name", "zone", "status", "agent", "cpu", "memory", "running", "pending"], rows)
}

fn render_details(view: &InstanceView) -> String {
    let instance = view.instance.clone().unwrap_or_default();
    let remaining = view.remaining.unwrap_or_default();
    let attributes: Vec<String> = instance
        .attributes
        .iter()
        .map(|attribute| match &attribute.value {
            Some(value) => format!("{}={value}", attribute.name),
            None => attribute.name.clone(),
        })
        .collect();
    key_values(&[
        ("instance", instance.id.clone()),
        ("arn", view.arn.clone()),
        ("name", instance.name.clone()),
        ("zone", zone(view)),
        ("status", instance.status.clone()),
        ("agent", if instance.connected { "connected".into() } else { "NOT connected".into() }),
        ("since", time(instance.connectivity_changed_at_ms)),
        ("free", format!("{} CPU units, {} MiB", remaining.cpu_units, remaining.memory_mib)),
        ("tasks", format!("{} running, {} pending", view.running_task_count, view.pending_task_count)),
        ("versions", format!("agent {}, {}", instance.agent_version, instance.runtime_version)),
        ("registered", time(instance.registered_at_ms)),
        ("attributes", attributes.join("\n            ")),
    ])
}

/// Returns whether the instance reports a full disk, which excludes it from placement.
fn has_full_disk(view: &InstanceView) -> bool {
    let mut attributes = view.instance.iter().flat_map(|instance| &instance.attributes);
    attributes.any(|attribute| attribute.name == "barque.full-disk")
}

fn zone(view: &InstanceView) -> String {
    let attributes = view.instance.iter().flat_map(|instance| &instance.attributes);
    let mut zones = attributes.filter(|attribute| attribute.name == "ecs.availability-zone");
    zones.next().and_then(|attribute| attribute.value.clone()).unwrap_or_else(|| "-".into())
}
