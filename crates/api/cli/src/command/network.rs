//! `barque network`, and the network options shared with other commands.

use crate::connection::Target;
use crate::document::{self, Edit, to_value};
use crate::error::Error;
use crate::output::{Output, table};
use barque_client::Channel;
use barque_proto::control::v1::network_service_client::NetworkServiceClient;
use barque_proto::control::v1::{
    GetNetworkRequest, NetworkView, SetNetworkEncryptionRequest, SetNetworkRangeRequest, SubnetView,
};
use barque_proto::types::v1::NetworkConfiguration;
use clap::{Args, Subcommand};
use std::path::Path;

/// Manage the network of tasks in network mode awsvpc.
#[derive(Debug, Subcommand)]
pub enum Network {
    /// List the subnets of all VPCs
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Change the address range of the default VPC and the encryption
    Update {
        #[command(flatten)]
        edit: Edit,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Encrypt the traffic of awsvpc tasks between hosts with WireGuard, on UDP port 7060
    Encrypt {
        /// Send the traffic in clear text again
        #[arg(long)]
        off: bool,
        /// Proceed even if instances lack WireGuard, which cuts them off, or are disconnected and go on sending clear text
        #[arg(long, conflicts_with = "off")]
        force: bool,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Change the address range of the default VPC; possible only while no task has an address in it
    Range {
        /// CIDR block from /8 to /24, such as 10.178.0.0/16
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
                let mut client = NetworkServiceClient::new(target.connect().await?);
                let found = client.get_network(GetNetworkRequest::default()).await?.into_inner();
                output.print(&found, |found| render_table(found.network.as_ref()))
            }
            Self::Update { edit, target, output } => {
                let mut client = NetworkServiceClient::new(target.connect().await?);
                update(&mut client, &edit.file).await?;
                let found = client.get_network(GetNetworkRequest::default()).await?.into_inner();
                output.print(&found, |found| render_table(found.network.as_ref()))
            }
            Self::Encrypt { off, force, target, output } => {
                let mut client = NetworkServiceClient::new(target.connect().await?);
                let request = SetNetworkEncryptionRequest { enabled: !off, force, ..Default::default() };
                let set = client.set_network_encryption(request).await?.into_inner();
                let text = if off {
                    "Task traffic between hosts is not encrypted."
                } else {
                    "Task traffic between hosts is encrypted. Allow UDP port 7060 between them; `barque doctor` tests it."
                };
                output.print(&set, |_| text.to_owned())
            }
            Self::Range { range, target, output } => {
                let mut client = NetworkServiceClient::new(target.connect().await?);
                let set = client
                    .set_network_range(SetNetworkRangeRequest { range, ..Default::default() })
                    .await?
                    .into_inner();
                output.print(&set, |set| render_table(set.network.as_ref()))
            }
        }
    }
}

async fn update(client: &mut NetworkServiceClient<Channel>, file: &Path) -> Result<(), Error> {
    let current = client.get_network(GetNetworkRequest::default()).await?.into_inner().network;
    // The subnets follow the instances and tasks, so they change without a new version.
    let settings = |view: NetworkView| NetworkView { subnets: Vec::new(), vpcs: Vec::new(), ..view };
    let current = settings(current.unwrap_or_default());
    let wanted = settings(document::read(file, "/network")?);
    document::check_edit(file, &to_value(&wanted)?, &to_value(&current)?, &["range", "encrypted"])?;

    if wanted.range != current.range {
        client
            .set_network_range(SetNetworkRangeRequest { range: wanted.range, ..Default::default() })
            .await?;
    }
    if wanted.encrypted != current.encrypted {
        let request = SetNetworkEncryptionRequest { enabled: wanted.encrypted, ..Default::default() };
        client.set_network_encryption(request).await?;
    }
    Ok(())
}

fn render_table(network: Option<&NetworkView>) -> String {
    let Some(network) = network else { return String::new() };
    if network.subnets.is_empty() && network.vpcs.len() <= 1 {
        return format!("{}: no subnets yet, because no instance has registered", network.range);
    }
    let or_dash = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    let row = |subnet: &SubnetView, vpc: &str, range: &str| {
        let taken = subnet.taken.to_string();
        [&*subnet.id, &subnet.zone, &subnet.range, &taken, &subnet.egress, vpc, range].map(or_dash).to_vec()
    };
    let mut rows: Vec<_> =
        network.subnets.iter().map(|subnet| row(subnet, "default", &network.range)).collect();
    for vpc in network.vpcs.iter().filter(|vpc| !vpc.is_default) {
        let placeholder = vpc.subnets.is_empty().then(SubnetView::default);
        rows.extend(vpc.subnets.iter().chain(&placeholder).map(|subnet| row(subnet, &vpc.id, &vpc.range)));
    }
    table(&["subnet", "zone", "range", "taken", "egress", "vpc", "vpc range"], rows)
}

/// The network configuration options of tasks.
#[derive(Debug, Args)]
pub(super) struct NetworkArgs {
    /// Subnet for tasks in network mode awsvpc, as listed by `barque network ls`; may be repeated [default:
    /// all of the default VPC]
    #[arg(long = "subnet", value_name = "SUBNET")]
    subnets: Vec<String>,
    /// Security group name or ID for tasks in network mode awsvpc; may be repeated
    #[arg(long = "security-group", value_name = "GROUP")]
    security_groups: Vec<String>,
}

impl NetworkArgs {
    /// Returns `None` if no option was given.
    pub(super) fn configuration(&self) -> Option<NetworkConfiguration> {
        let configuration = NetworkConfiguration {
            subnets: self.subnets.clone(),
            security_groups: self.security_groups.clone(),
            assign_public_ip: false,
        };
        (configuration != NetworkConfiguration::default()).then_some(configuration)
    }
}
