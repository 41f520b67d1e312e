//! `barque network`, and how other commands name subnets.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::networks_client::NetworksClient;
use barque_proto::control::v1::{GetNetworkRequest, NetworkView, SetNetworkRangeRequest};
use barque_proto::types::v1::NetworkConfiguration;
use clap::{Args, Subcommand};

/// What to do with the network of tasks in mode awsvpc.
#[derive(Debug, Subcommand)]
pub enum Network {
    /// List its subnets, one per zone
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Give it other addresses, while no task has one
    Range {
        /// A /8 to /24, such as 10.178.0.0/16
        range: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

impl Network {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { target, output } => {
                let mut client = NetworksClient::new(target.connect().await?);
                let found = client.get_network(GetNetworkRequest::default()).await?.into_inner();
                output.print(&found, |found| people(found.network.as_ref()))
            }
            Self::Range { range, target, output } => {
                let mut client = NetworksClient::new(target.connect().await?);
                let set = client.set_network_range(SetNetworkRangeRequest { range }).await?.into_inner();
                output.print(&set, |set| people(set.network.as_ref()))
            }
        }
    }
}

fn people(network: Option<&NetworkView>) -> String {
    let Some(network) = network else { return String::new() };
    if network.subnets.is_empty() {
        return format!("{}: no subnets yet, as no instance has come", network.range);
    }
    let rows = network.subnets.iter().map(|subnet| {
        let zone = if subnet.zone.is_empty() { "-".into() } else { subnet.zone.clone() };
        vec![subnet.id.clone(), zone, subnet.range.clone(), subnet.taken.to_string()]
    });
    table(&["subnet", "zone", "range", "taken"], rows)
}

/// Where the interfaces of tasks belong.
#[derive(Debug, Args)]
pub struct Interfaces {
    /// In network mode awsvpc, a subnet that tasks may be in, as `barque network ls` shows it; may be repeated
    /// [default: all]
    #[arg(long = "subnet", value_name = "SUBNET")]
    subnets: Vec<String>,
    /// In network mode awsvpc, a security group by name or id; may be repeated
    #[arg(long = "security-group", value_name = "GROUP")]
    security_groups: Vec<String>,
}

impl Interfaces {
    /// `None` if nothing was said.
    pub(super) fn configuration(&self) -> Option<NetworkConfiguration> {
        let configuration = NetworkConfiguration {
            subnets: self.subnets.clone(),
            security_groups: self.security_groups.clone(),
            assign_public_ip: false,
        };
        (configuration != NetworkConfiguration::default()).then_some(configuration)
    }
}
