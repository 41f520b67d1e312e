//! `barque capacity create`.

use super::{CommonArgs, change, render_table};
use crate::document;
use crate::error::Error;
use barque_proto::control::v1::capacity_provider_service_client::CapacityProviderServiceClient;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::{CapacityProviderView, CreateCapacityProviderRequest};
use barque_proto::types::v1::{
    CapacityProvider, CapacityProviderSettings, CapacityProviderStrategyItem, ManagedScaling,
};
use clap::Args;
use std::path::PathBuf;

/// Options of `barque capacity create`.
#[derive(Debug, Args)]
pub struct Create {
    /// Capacity provider name
    name: String,
    /// Instance group, as named in the agents' configuration
    #[arg(long, required_unless_present = "file")]
    group: Option<String>,
    /// Take the settings from the output of `barque capacity show -o json`; - is standard input
    #[arg(long, conflicts_with_all = ["target", "warmup"])]
    file: Option<PathBuf>,
    /// Cluster to associate the provider with [default: that of --file, or default]
    #[arg(long)]
    cluster: Option<String>,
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
}

impl Create {
    pub(super) async fn run(self) -> Result<(), Error> {
        let wanted = match &self.file {
            Some(file) => document::read(file, "")?,
            None => self.view(),
        };
        let provider = wanted.capacity_provider.unwrap_or_default();
        let request = CreateCapacityProviderRequest {
            name: self.name.clone(),
            group: self.group.unwrap_or(provider.group),
            settings: provider.settings,
            tags: provider.tags,
            ..Default::default()
        };

        let channel = self.to.target.connect().await?;
        let mut providers = CapacityProviderServiceClient::new(channel.clone());
        let created = providers.create_capacity_provider(request).await?.into_inner();

        let cluster = self.cluster.unwrap_or(wanted.cluster);
        if !cluster.is_empty() || self.default_weight.is_some() {
            change(&mut ClusterServiceClient::new(channel), &cluster, |capacity| {
                capacity.providers.push(self.name.clone());
                capacity.default_strategy.extend(self.default_weight.map(|weight| {
                    CapacityProviderStrategyItem { capacity_provider: self.name, base: 0, weight }
                }));
            })
            .await?;
        }
        self.to.output.print(&created, |created| render_table(created.capacity_provider.as_slice()))
    }

    /// Returns the provider that the options describe.
    fn view(&self) -> CapacityProviderView {
        let scaling = ManagedScaling {
            enabled: self.target.is_some(),
            target_capacity_percent: self.target.unwrap_or(100),
            instance_warmup_s: Some(self.warmup),
            ..ManagedScaling::default()
        };
        let settings = CapacityProviderSettings {
            managed_scaling: Some(scaling),
            managed_termination_protection: self.target.is_some(),
            managed_draining: None,
        };

        let provider = CapacityProvider { settings: Some(settings), ..Default::default() };
        CapacityProviderView {
            capacity_provider: Some(provider),
            cluster: "default".into(),
            ..Default::default()
        }
    }
}
