//! `barque capacity`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::capacity_providers_client::CapacityProvidersClient;
use barque_proto::control::v1::clusters_client::ClustersClient;
use barque_proto::control::v1::{
    CapacityProviderView, CreateCapacityProviderRequest, DeleteCapacityProviderRequest, GetClusterRequest,
    ListCapacityProvidersRequest, ListCapacityProvidersResponse, UpdateClusterRequest,
};
use barque_proto::types::v1::{
    CapacityProviderSettings, CapacityProviderStrategyItem, ClusterCapacity, ManagedScaling,
};
use clap::{Args, Subcommand};

/// What to do with capacity providers.
#[derive(Debug, Subcommand)]
pub enum Capacity {
    /// List capacity providers
    Ls {
        #[command(flatten)]
        to: To,
    },
    /// Create a capacity provider for an instance group, and give it to a cluster
    Create {
        /// Its name
        name: String,
        /// The instance group, as agents name it in their configuration
        #[arg(long)]
        group: String,
        /// The cluster that gets it
        #[arg(long, default_value = "default")]
        cluster: String,
        /// Let Barque decide how many machines the group has, so that this part of them is in use
        #[arg(long, value_name = "PERCENT")]
        target: Option<u32>,
        /// How long a new machine may take, and an idle one stays, in seconds
        #[arg(long, value_name = "SECONDS", default_value_t = 300)]
        warmup: u32,
        /// Part of the cluster's default strategy with this weight
        #[arg(long, value_name = "WEIGHT")]
        default_weight: Option<u32>,
        #[command(flatten)]
        to: To,
    },
    /// Take a capacity provider from its cluster, and delete it
    Rm {
        /// Its name
        name: String,
        #[command(flatten)]
        to: To,
    },
}

/// Whom to ask, and how to print.
#[derive(Debug, Args)]
pub struct To {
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
                    step_min: 1,
                    step_max: 10_000,
                    instance_warmup_s: warmup,
                };
                let settings = CapacityProviderSettings {
                    managed_scaling: Some(scaling),
                    managed_termination_protection: target.is_some(),
                    managed_draining: true,
                };
                let channel = to.target.connect().await?;
                let request = CreateCapacityProviderRequest {
                    name: name.clone(),
                    group,
                    settings: Some(settings),
                    tags: Vec::new(),
                };
                let mut providers = CapacityProvidersClient::new(channel.clone());
                let made = providers.create_capacity_provider(request).await?.into_inner();
                change(&mut ClustersClient::new(channel), &cluster, |capacity| {
                    capacity.providers.push(name.clone());
                    capacity.default_strategy.extend(default_weight.map(|weight| {
                        CapacityProviderStrategyItem { capacity_provider: name, base: 0, weight }
                    }));
                })
                .await?;
                to.output.print(&made, |made| people(made.capacity_provider.as_slice()))
            }
            Self::Rm { name, to } => {
                let channel = to.target.connect().await?;
                let mut providers = CapacityProvidersClient::new(channel.clone());
                let all = providers.list_capacity_providers(ListCapacityProvidersRequest::default()).await?;
                let is_it = |view: &&CapacityProviderView| {
                    view.capacity_provider.as_ref().is_some_and(|provider| provider.name == name)
                };
                let all = all.into_inner().capacity_providers;
                if let Some(view) = all.iter().find(is_it).filter(|view| !view.cluster.is_empty()) {
                    change(&mut ClustersClient::new(channel), &view.cluster, |capacity| {
                        capacity.providers.retain(|other| *other != name);
                        capacity.default_strategy.retain(|item| item.capacity_provider != name);
                    })
                    .await?;
                }
                let request = DeleteCapacityProviderRequest { name };
                let gone = providers.delete_capacity_provider(request).await?.into_inner();
                to.output.print(&gone, |gone| people(gone.capacity_provider.as_slice()))
            }
        }
    }
}

async fn list(to: To) -> Result<(), Error> {
    let mut client = CapacityProvidersClient::new(to.target.connect().await?);
    let mut all = ListCapacityProvidersResponse::default();
    loop {
        let page_token = all.next_page_token.clone();
        let request = ListCapacityProvidersRequest { page_token, ..ListCapacityProvidersRequest::default() };
        let page = client.list_capacity_providers(request).await?.into_inner();
        all.capacity_providers.extend(page.capacity_providers);
        all.next_page_token = page.next_page_token;
        if all.next_page_token.is_empty() {
            return to.output.print(&all, |all| people(&all.capacity_providers));
        }
    }
}

/// Changes the capacity providers of a cluster.
async fn change(
    client: &mut ClustersClient<tonic::transport::Channel>,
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

fn people(providers: &[CapacityProviderView]) -> String {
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
    table(&["provider", "group", "cluster", "scaling", "instances", "wanted", "waiting tasks"], rows)
}
