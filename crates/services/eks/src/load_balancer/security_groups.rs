//! The security group of a load balancer.
//!
//! It admits the source ranges, and allows outbound traffic only to the cluster's group, which includes the pods. A
//! Kubernetes user who forges the address of a Node or a pod therefore cannot expose another task of the VPC.

use super::ClusterNetwork;
use super::spec::{NODE_PORTS, Spec};
use crate::stored::ServiceLoadBalancer;
use barque_model::security_group::{Direction, Peer, PortRange, RuleDetails, Traffic};
use barque_model::{SecurityGroupId, SecurityGroupRule, SecurityGroupRuleId};
use barque_routing::elb::Protocol;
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
    spec: &Spec,
) -> Result<SecurityGroupId, StoreError> {
    let group = id(network, owner);
    let nodes = network.group;
    let description = format!(
        "Kubernetes {} {}/{:.100}",
        if owner.is_ingress { "Ingress" } else { "Service" },
        owner.namespace,
        owner.service
    );
    if tx.security_group(group).is_none() {
        let vpc = network.vpc;
        let name = owner.name();
        let description = description.clone();
        tx.change_network(NetworkChange::CreateSecurityGroup { vpc, name, description })?;
    }
    let current = rules_of(tx, group);
    let desired = rules(spec, nodes);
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

fn rules(spec: &Spec, nodes: SecurityGroupId) -> BTreeSet<SecurityGroupRule> {
    let only = |port: u32| {
        u16::try_from(port).ok().filter(|port| *port != 0).map(|port| PortRange { first: port, last: port })
    };

    // The ports of pods are known only from their endpoints, and can change with each deployment.
    let mut outbound = vec![Traffic::All];
    if spec.groups.values().all(|(_, backend)| backend.node_port != 0) {
        let checked = spec.groups.values().filter_map(|(group, _)| only(group.health_check.as_ref()?.port));
        outbound = checked.chain([NODE_PORTS]).map(Traffic::Tcp).chain([Traffic::Udp(NODE_PORTS)]).collect();
    }
    let to_nodes =
        |traffic| SecurityGroupRule { direction: Direction::Egress, traffic, peer: Peer::Group(nodes) };
    let mut rules = BTreeSet::from_iter(outbound.into_iter().map(to_nodes));

    for (listener, _) in spec.listeners.values() {
        let protocol = listener.protocol();
        let tcp = only(listener.port).filter(|_| protocol != Protocol::Udp).map(Traffic::Tcp);
        let udp = only(listener.port).filter(|_| protocol.has_udp()).map(Traffic::Udp);

        for traffic in tcp.into_iter().chain(udp) {
            let peers = spec.source_ranges.iter().copied().map(Peer::Addresses);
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
