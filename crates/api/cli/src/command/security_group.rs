//! `barque security-group`.

mod file;

use crate::argument::ArgumentError;
use crate::connection::Target;
use crate::document::Edit;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_client::Channel;
use barque_proto::control::v1::security_group_service_client::SecurityGroupServiceClient;
use barque_proto::control::v1::{
    ChangeSecurityGroupRulesRequest, CreateSecurityGroupRequest, DeleteSecurityGroupRequest,
    ListSecurityGroupsRequest,
};
use barque_proto::types::v1;
use clap::{ArgGroup, Args, Subcommand};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;

/// Manage security groups.
#[derive(Debug, Subcommand)]
pub enum SecurityGroup {
    /// List security groups
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Create a security group that allows all outbound and no inbound traffic
    Create {
        /// Group name
        name: String,
        /// Description of the group
        #[arg(long, default_value = "")]
        description: String,
        /// Take the settings from the output of `barque security-group show -o json`; - is standard input
        #[arg(long, conflicts_with = "description")]
        file: Option<PathBuf>,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Show the rules of a security group
    Show {
        /// Group name or ID
        group: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Replace the rules of a security group; also applies to running tasks
    Update {
        /// Group name or ID
        group: String,
        #[command(flatten)]
        edit: Edit,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Allow traffic; also applies to running tasks
    Allow(Rules),
    /// Revoke rules; also applies to open connections
    Revoke(Rules),
    /// Delete an unused security group
    #[command(name = "rm")]
    Delete {
        /// Group name or ID
        group: String,
        #[command(flatten)]
        target: Target,
    },
}

/// The traffic and peers of the rules to add or remove.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("peer").required(true).multiple(true))]
pub struct Rules {
    /// Group name or ID
    group: String,
    /// tcp:80, tcp:8000-8080, udp:53, tcp, udp, icmp or all
    #[arg(required = true)]
    traffic: Vec<Traffic>,
    /// Inbound source: a CIDR block such as 10.0.0.0/8, or a security group; may be repeated
    #[arg(long, value_name = "PEER", group = "peer")]
    from: Vec<String>,
    /// Outbound destination: a CIDR block or a security group; may be repeated
    #[arg(long, value_name = "PEER", group = "peer")]
    to: Vec<String>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// A protocol and port range.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Traffic {
    protocol: String,
    ports: (u16, u16),
}

impl FromStr for Traffic {
    type Err = ArgumentError;

    fn from_str(text: &str) -> Result<Self, ArgumentError> {
        let (protocol, ports) =
            text.split_once(':').map_or((text, None), |(name, ports)| (name, Some(ports)));
        let has_ports = ["tcp", "udp"].contains(&protocol);
        let ports = match ports {
            None if has_ports => (0, u16::MAX),
            None => (0, 0),
            Some(ports) => {
                let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
                let port = |text: &str| text.parse().map_err(|_| ArgumentError::Port(text.to_owned()));
                (port(first)?, port(last)?)
            }
        };
        Ok(Self { protocol: protocol.to_owned(), ports })
    }
}

impl Rules {
    /// Returns one rule for each combination of traffic and peer.
    fn rules(&self) -> Vec<v1::SecurityGroupRule> {
        let peers = self.from.iter().map(|peer| (false, peer)).chain(self.to.iter().map(|peer| (true, peer)));
        let rules = peers.flat_map(|(egress, peer)| {
            self.traffic.iter().map(move |traffic| v1::SecurityGroupRule {
                egress,
                protocol: traffic.protocol.clone(),
                first_port: traffic.ports.0.into(),
                last_port: traffic.ports.1.into(),
                peer: peer.clone(),
            })
        });
        rules.collect()
    }

    async fn change(self, is_allowed: bool) -> Result<(), Error> {
        let (allow, revoke) =
            if is_allowed { (self.rules(), Vec::new()) } else { (Vec::new(), self.rules()) };
        let channel = self.target.connect().await?;
        let mut client = SecurityGroupServiceClient::new(channel.clone());
        let request =
            ChangeSecurityGroupRulesRequest { group: self.group, allow, revoke, ..Default::default() };
        let changed = client.change_security_group_rules(request).await?.into_inner();
        let all = channel.list(ListSecurityGroupsRequest::default()).await?;
        self.output.print(&changed, |changed| rules(changed.group.as_ref(), &all.groups))
    }
}

impl SecurityGroup {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { target, output } => {
                let listed = target.connect().await?.list(ListSecurityGroupsRequest::default()).await?;
                output.print(&listed, |listed| render_table(&listed.groups))
            }
            Self::Create { name, file: Some(file), target, output, .. } => {
                let channel = target.connect().await?;
                let id = file::create(&channel, &name, &file).await?;
                show(&channel, &id, output).await
            }
            Self::Update { group, edit, target, output } => {
                let channel = target.connect().await?;
                let all = channel.list(ListSecurityGroupsRequest::default()).await?.groups;
                file::update(&channel, find(&all, &group)?, &edit.file).await?;
                show(&channel, &group, output).await
            }
            Self::Create { name, description, file: None, target, output } => {
                let mut client = SecurityGroupServiceClient::new(target.connect().await?);
                let request = CreateSecurityGroupRequest { name, description, ..Default::default() };
                let created = client.create_security_group(request).await?.into_inner();
                output.print(&created, |created| render_table(created.group.as_slice()))
            }
            Self::Show { group, target, output } => show(&target.connect().await?, &group, output).await,
            Self::Allow(rules) => rules.change(true).await,
            Self::Revoke(rules) => rules.change(false).await,
            Self::Delete { group, target } => {
                let mut client = SecurityGroupServiceClient::new(target.connect().await?);
                client
                    .delete_security_group(DeleteSecurityGroupRequest { group, ..Default::default() })
                    .await?;
                Ok(())
            }
        }
    }
}

fn find<'a>(all: &'a [v1::SecurityGroup], name: &str) -> Result<&'a v1::SecurityGroup, Error> {
    crate::lookup::find("security-group", name, all, |it| {
        if it.id == name { it.id.clone() } else { qualified_name(it) }
    })
}

async fn show(channel: &Channel, name: &str, output: Output) -> Result<(), Error> {
    let all = channel.list(ListSecurityGroupsRequest::default()).await?.groups;
    output.print(find(&all, name)?, |found| rules(Some(found), &all))
}

/// Returns the name by which commands refer to a group: `VPC_ID/NAME` outside the default VPC.
fn qualified_name(group: &v1::SecurityGroup) -> String {
    if group.vpc.is_empty() { group.name.clone() } else { format!("{}/{}", group.vpc, group.name) }
}

fn render_table(groups: &[v1::SecurityGroup]) -> String {
    let rows = groups.iter().map(|group| {
        let count = |egress| group.rules.iter().filter(|rule| rule.egress == egress).count().to_string();
        let created = if group.created_at_ms == 0 { "-".to_owned() } else { age(group.created_at_ms) };
        let name = group.name.clone();
        let id = group.id.clone();
        let vpc = if group.vpc.is_empty() { "default".to_owned() } else { group.vpc.clone() };
        vec![name, id, count(false), count(true), created, vpc, group.description.clone()]
    });
    table(&["group", "id", "in", "out", "age", "vpc", "description"], rows)
}

/// Renders a group's rules, showing peer groups by name.
fn rules(group: Option<&v1::SecurityGroup>, all: &[v1::SecurityGroup]) -> String {
    let names: BTreeMap<&str, String> =
        all.iter().map(|group| (group.id.as_str(), qualified_name(group))).collect();
    let rows = group.into_iter().flat_map(|group| &group.rules).map(|rule| {
        let ports = match (rule.first_port, rule.last_port) {
            (0, 0) => "-".to_owned(),
            (0, 65_535) => "all".to_owned(),
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first}-{last}"),
        };
        let peer = names.get(rule.peer.as_str()).unwrap_or(&rule.peer);
        let direction = if rule.egress { "to" } else { "from" };
        vec![rule.protocol.clone(), ports, direction.to_owned(), peer.clone()]
    });
    table(&["protocol", "ports", "direction", "peer"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_protocol_and_ports() {
        let parse = |text: &str| text.parse::<Traffic>().map(|traffic| (traffic.protocol, traffic.ports));
        assert_eq!(parse("tcp:80"), Ok(("tcp".to_owned(), (80, 80))));
        assert_eq!(parse("udp:5000-5010"), Ok(("udp".to_owned(), (5000, 5010))));
        assert_eq!(parse("tcp"), Ok(("tcp".to_owned(), (0, 65_535))));
        assert_eq!(parse("all"), Ok(("all".to_owned(), (0, 0))));
        assert_eq!(parse("tcp:http"), Err(ArgumentError::Port("http".to_owned())));
    }
}
