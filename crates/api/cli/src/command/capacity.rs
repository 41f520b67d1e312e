//! `barque capacity`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::capacity_provider_service_client::CapacityProviderServiceClient;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::{
    CapacityProviderView, CreateCapacityProviderRequest, DeleteCapacityProviderRequest, GetClusterRequest,
    ListCapacityProvidersRequest, UpdateClusterRequest,
};
use barque_proto::types::v1::{
    CapacityProviderSettings, CapacityProviderStrategyItem, ClusterCapacity, ManagedScaling,
};
use clap::{Args, Subcommand};

/// Manage capacity providers.
#[derive(Debug, Subcommand)]
pub enum Capacity {
    /// List capacity providers
    Ls {
        #[command(flatten)]
        to: CommonArgs,
    },
    /// Create a capacity provider for an instance group and associate it with a cluster
    Create {
        /// Capacity provider name
        name: String,
        /// Instance group, as named in the agents' configuration
        #[arg(long)]
        group: String,
        /// Cluster to associate the provider with
        #[arg(long, default_value = "default")]
        cluster: String,
        /// Enable managed scaling with this target utilization
        #[arg(long, value_name = "PERCENT")]
        target: Option<u32>,
        /// Seconds that a new instance may take to start, and that an idle one is kept
        #[arg(long, value_name = "SECONDS", default_value_t = 300)]
        warmup: u32,
        /// Add the provider to the cluster's default strategy with this weight
        #[arg(long, value_name = "WEIGHT")]
        default_weight: Option<u32>,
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
            Self::Create { name, group, cluster, target, warmup, default_weight, to } => {
                let scaling = ManagedScaling {
                    enabled: target.is_some(),
                    target_capacity_percent: target.unwrap_or(100),
                    instance_warmup_s: Some(warmup),
                    ..ManagedScaling::default()
                };
                let settings = CapacityProviderSettings {
                    managed_scaling: Some(scaling),
                    managed_termination_protection: target.is_some(),
                    managed_draining: None,
                };
                let channel = to.target.connect().await?;
                let request = CreateCapacityProviderRequest {
                    name: name.clone(),
                    group,
                    settings: Some(settings),
                    tags: Vec::new(),
                    ..Default::default()
                };
                let mut providers = CapacityProviderServiceClient::new(channel.clone());
                let created = providers.create_capacity_provider(request).await?.into_inner();
                change(&mut ClusterServiceClient::new(channel), &cluster, |capacity| {
                    capacity.providers.push(name.clone());
                    capacity.default_strategy.extend(default_weight.map(|weight| {
                        CapacityProviderStrategyItem { capacity_provider: name, base: 0, weight }
                    }));
                })
                .await?;
                to.output.print(&created, |created| render_table(created.capacity_provider.as_slice()))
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

/// Updates a cluster's capacity providers with a read-modify-write.
async fn change(
    client: &mut ClusterServiceClient<barque_client::Channel>,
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
