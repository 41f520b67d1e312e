//! The security group of a Service's load balancer.
//!
//! It admits the Service's source ranges, and allows outbound traffic only to the node ports of the cluster's
//! group. A Kubernetes user who forges the address of a Node therefore cannot expose another task of the VPC.

use super::ClusterNetwork;
use super::resources::KUBE_PROXY_PORT;
use super::settings::NODE_PORTS;
use crate::stored::{LoadBalancerSettings, ServiceLoadBalancer};
use barque_model::security_group::{Direction, Peer, PortRange, RuleDetails, Traffic};
use barque_model::{SecurityGroupId, SecurityGroupRule, SecurityGroupRuleId};
use barque_service_kit::{StoreError, Transaction};
use barque_state::command::NetworkChange;
use std::collections::BTreeSet;

/// Returns the ID of the load balancer's group.
pub(super) fn id(network: &ClusterNetwork, owner: &ServiceLoadBalancer) -> SecurityGroupId {
    SecurityGroupId::in_vpc(network.vpc, &owner.name())
}

/// Creates the group if necessary, sets its rules, and lets the cluster's group admit it.
pub(super) fn apply(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
    settings: &LoadBalancerSettings,
) -> Result<SecurityGroupId, StoreError> {
    let group = id(network, owner);
    let nodes = network.group;
    let description = format!("Kubernetes Service {}/{}", owner.namespace, owner.service);
    if tx.security_group(group).is_none() {
        let vpc = network.vpc;
        let name = owner.name();
        let description = description.clone();
        tx.change_network(NetworkChange::CreateSecurityGroup { vpc, name, description })?;
    }
    let current = rules_of(tx, group);
    let desired = rules(settings, nodes);
    change_rules(tx, group, desired.difference(&current), current.difference(&desired), &description)?;
    let missing = Some(access(group)).filter(|rule| !rules_of(tx, nodes).contains(rule));
    change_rules(tx, nodes, &missing, [], &description)?;
    Ok(group)
}

/// Removes the rule with which the cluster's group admits the load balancer.
pub(super) fn revoke_access(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
) -> Result<(), StoreError> {
    let nodes = network.group;
    let present = Some(access(id(network, owner))).filter(|rule| rules_of(tx, nodes).contains(rule));
    change_rules(tx, nodes, [], &present, "")
}

/// One rule per load balancer keeps the cluster's group within its quota. The outbound rules restrict the ports.
const fn access(group: SecurityGroupId) -> SecurityGroupRule {
    SecurityGroupRule { direction: Direction::Ingress, traffic: Traffic::All, peer: Peer::Group(group) }
}

fn rules(settings: &LoadBalancerSettings, nodes: SecurityGroupId) -> BTreeSet<SecurityGroupRule> {
    let only = |port| PortRange { first: port, last: port };
    let outbound = [Traffic::Tcp(NODE_PORTS), Traffic::Udp(NODE_PORTS), Traffic::Tcp(only(KUBE_PROXY_PORT))];
    let to_nodes =
        |traffic| SecurityGroupRule { direction: Direction::Egress, traffic, peer: Peer::Group(nodes) };
    let mut rules = BTreeSet::from(outbound.map(to_nodes));
    for port in &settings.ports {
        let Ok(range) = u16::try_from(port.port).map(only) else { continue };
        let inbound =
            [port.has_tcp.then_some(Traffic::Tcp(range)), port.has_udp.then_some(Traffic::Udp(range))];
        for traffic in inbound.into_iter().flatten() {
            let peers =
                settings.source_ranges.iter().filter_map(|block| block.parse().ok()).map(Peer::Addresses);
            rules.extend(peers.map(|peer| SecurityGroupRule {
                direction: Direction::Ingress,
                traffic,
                peer,
            }));
        }
    }
    rules
}

fn rules_of(tx: &Transaction<'_>, group: SecurityGroupId) -> BTreeSet<SecurityGroupRule> {
    tx.security_group(group).map(|group| group.rules.clone()).unwrap_or_default()
}

fn change_rules<'a>(
    tx: &mut Transaction<'_>,
    group: SecurityGroupId,
    allowed: impl IntoIterator<Item = &'a SecurityGroupRule>,
    revoked: impl IntoIterator<Item = &'a SecurityGroupRule>,
    description: &str,
) -> Result<(), StoreError> {
    let mut details =
        || RuleDetails { id: SecurityGroupRuleId::of(&tx.uuid()), description: description.to_owned() };
    let allowed: Vec<_> = allowed.into_iter().map(|rule| (*rule, details())).collect();
    let revoked: Vec<_> = revoked.into_iter().copied().collect();
    if allowed.is_empty() && revoked.is_empty() {
        return Ok(());
    }
    tx.change_network(NetworkChange::ChangeRules { group, revoked, allowed })
}
