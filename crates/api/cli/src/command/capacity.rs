//! `barque capacity`.

mod create;

use crate::connection::Target;
use crate::document::{self, Edit};
use crate::error::Error;
use crate::lookup;
use crate::output::{Output, table};
use barque_client::Channel;
use barque_proto::control::v1::capacity_provider_service_client::CapacityProviderServiceClient;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::{
    CapacityProviderView, DeleteCapacityProviderRequest, GetClusterRequest, ListCapacityProvidersRequest,
    UpdateCapacityProviderRequest, UpdateClusterRequest,
};
use barque_proto::types::v1::ClusterCapacity;
use clap::{Args, Subcommand};
use std::path::Path;

/// Manage capacity providers.
#[derive(Debug, Subcommand)]
pub enum Capacity {
    /// List capacity providers
    Ls {
        #[command(flatten)]
        to: CommonArgs,
    },
    /// Show a capacity provider
    Show {
        /// Capacity provider name
        name: String,
        #[command(flatten)]
        to: CommonArgs,
    },
    /// Create a capacity provider for an instance group and associate it with a cluster
    Create(create::Create),
    /// Change a capacity provider's settings and tags
    Update {
        /// Capacity provider name
        name: String,
        #[command(flatten)]
        edit: Edit,
        #[command(flatten)]
        to: CommonArgs,
    },
    /// Remove a capacity provider from its cluster and delete it
    Rm {
        /// Capacity provider name
        name: String,
        #[command(flatten)]
        to: CommonArgs,
    },
}

/// Connection and output options.
#[derive(Debug, Args)]
pub struct CommonArgs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Capacity {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { to } => list(to).await,
            Self::Show { name, to } => show(&to.target.connect().await?, &name, to.output).await,
            Self::Create(create) => create.run().await,
            Self::Update { name, edit, to } => {
                let channel = to.target.connect().await?;
                update(&channel, &name, &edit.file).await?;
                show(&channel, &name, to.output).await
            }
            Self::Rm { name, to } => {
                let channel = to.target.connect().await?;
                let mut providers = CapacityProviderServiceClient::new(channel.clone());
                let all = providers.list_capacity_providers(ListCapacityProvidersRequest::default()).await?;
                let has_name = |view: &&CapacityProviderView| {
                    view.capacity_provider.as_ref().is_some_and(|provider| provider.name == name)
                };
                let all = all.into_inner().capacity_providers;
                if let Some(view) = all.iter().find(has_name).filter(|view| !view.cluster.is_empty()) {
                    change(&mut ClusterServiceClient::new(channel), &view.cluster, |capacity| {
                        capacity.providers.retain(|other| *other != name);
                        capacity.default_strategy.retain(|item| item.capacity_provider != name);
                    })
                    .await?;
                }
                let request = DeleteCapacityProviderRequest { name, ..Default::default() };
                let deleted = providers.delete_capacity_provider(request).await?.into_inner();
                to.output.print(&deleted, |deleted| render_table(deleted.capacity_provider.as_slice()))
            }
        }
    }
}

async fn list(to: CommonArgs) -> Result<(), Error> {
    let all = to.target.connect().await?.list(ListCapacityProvidersRequest::default()).await?;
    to.output.print(&all, |all| render_table(&all.capacity_providers))
}

async fn find(channel: &Channel, name: &str) -> Result<CapacityProviderView, Error> {
    let all = channel.list(ListCapacityProvidersRequest::default()).await?.capacity_providers;
    lookup::find("capacity", name, all, |view| view.capacity_provider.clone().unwrap_or_default().name)
}

async fn show(channel: &Channel, name: &str, output: Output) -> Result<(), Error> {
    output.print(&find(channel, name).await?, |found| render_table(std::slice::from_ref(found)))
}

async fn update(channel: &Channel, name: &str, file: &Path) -> Result<(), Error> {
    let view = find(channel, name).await?;
    let current = view.capacity_provider.unwrap_or_default();
    let wanted = document::read_edit(file, "/capacity_provider", &current, &["settings", "tags"])?;

    if wanted.settings != current.settings {
        let request = UpdateCapacityProviderRequest {
            name: current.name,
            settings: wanted.settings,
            expected_version: Some(current.version),
        };
        CapacityProviderServiceClient::new(channel.clone()).update_capacity_provider(request).await?;
    }
    super::tag::replace(channel, view.arn, &wanted.tags, &current.tags).await
}

/// Updates a cluster's capacity providers with a read-modify-write.
async fn change(
    client: &mut ClusterServiceClient<Channel>,
    cluster: &str,
    change: impl FnOnce(&mut ClusterCapacity),
) -> Result<(), Error> {
    let request = GetClusterRequest { cluster: cluster.to_owned(), stale: false };
    let view = client.get_cluster(request).await?.into_inner().cluster.unwrap_or_default();
    let settings = view.cluster.and_then(|cluster| cluster.settings).unwrap_or_default();
    let mut capacity = settings.capacity.unwrap_or_default();
    change(&mut capacity);
    let request = UpdateClusterRequest {
        cluster: cluster.to_owned(),
        capacity: Some(capacity),
        ..UpdateClusterRequest::default()
    };
    client.update_cluster(request).await?;
    Ok(())
}

fn render_table(providers: &[CapacityProviderView]) -> String {
    let rows = providers.iter().map(|view| {
        let provider = view.capacity_provider.clone().unwrap_or_default();
        let scaling = provider.settings.and_then(|settings| settings.managed_scaling).unwrap_or_default();
        vec![
            provider.name,
            provider.group,
            if view.cluster.is_empty() { "-".into() } else { view.cluster.clone() },
            if scaling.enabled { format!("{} %", scaling.target_capacity_percent) } else { "off".into() },
            view.instance_count.to_string(),
            if scaling.enabled { provider.fleet_size.to_string() } else { "-".into() },
            view.waiting_task_count.to_string(),
        ]
    });
    table(&["provider", "group", "cluster", "scaling", "instances", "desired", "waiting tasks"], rows)
}
