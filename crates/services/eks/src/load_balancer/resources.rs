//! Writes the rows of a Service's load balancer. All functions are idempotent.
//!
//! Every ID contains the random suffix of the owning row, so no name that a Kubernetes user chooses can denote
//! someone else's resource. Changes through the ELB API are reverted, except for tags and unrelated attributes.

use super::{ClusterNetwork, security_groups};
use crate::rows::child_id;
use crate::stored::{Cluster, LoadBalancerPort, LoadBalancerSettings, ServiceLoadBalancer};
use barque_model::Tag;
use barque_routing::elb::{
    Action, Exposure, Forward, HealthCheck, Listener, ListenerChange, LoadBalancer, LoadBalancerType,
    Protocol, Rule, Target, TargetGroup, TargetType, WeightedGroup, attribute,
};
use barque_service_kit::{Reference, Resource, StoreError, StoreRejection, Stored, Transaction};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// The port on which kube-proxy reports its health.
pub(super) const KUBE_PROXY_PORT: u16 = 10_256;

impl Resource for ServiceLoadBalancer {
    const KIND: &'static str = "eks:service-load-balancer";

    fn id(&self) -> String {
        child_id(&self.cluster, &self.uid)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Cluster::key(&self.cluster))]
    }
}

impl ServiceLoadBalancer {
    /// Returns the name of the load balancer and its security group, in the form that AWS uses.
    pub(super) fn name(&self) -> String {
        let part = |name: &str| name.chars().filter(char::is_ascii_alphanumeric).take(8).collect::<String>();
        format!("k8s-{}-{}-{:.10}", part(&self.namespace), part(&self.service), self.suffix)
    }

    /// Replaces the random parts of names in a message by `*`. Each attempt to create a load balancer has new ones,
    /// which would make the same failure a new status and a new event.
    pub(super) fn mask(&self, network: &ClusterNetwork, message: &str) -> String {
        let message = message.replace(&security_groups::id(network, self).to_string(), "*");
        message.replace(&self.suffix, "*").replace(&format!("{:.10}", self.suffix), "*")
    }

    fn load_balancer_id(&self) -> String {
        format!("net/{}/{}", self.name(), self.suffix)
    }

    /// Returns the name of a port's target group. With an empty `port`, it is the prefix of all of them.
    pub(super) fn target_group_name(&self, port: impl std::fmt::Display) -> String {
        format!("k8s-{:.10}-{port}", self.suffix)
    }
}

/// Stores `owner`, and makes its resources match its settings. Returns the load balancer.
pub(super) fn apply(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
    nodes: &BTreeSet<Ipv4Addr>,
) -> Result<LoadBalancer, StoreError> {
    let settings = owner.settings.clone().unwrap_or_default();
    // A transaction whose outcome was unknown may have created other resources for the same Service.
    if tx.get::<ServiceLoadBalancer>(&owner.id())?.is_some_and(|other| other.suffix != owner.suffix) {
        return Err(StoreRejection::Conflict.into());
    }
    tx.put(owner)?;
    let balancer = put_load_balancer(tx, network, owner, &settings)?;
    let mut listeners = BTreeSet::new();
    let mut groups = BTreeSet::new();
    for port in &settings.ports {
        let group = put_target_group(tx, network, owner, &settings, port)?;
        put_targets(tx, &group, nodes)?;
        listeners.insert(put_listener(tx, &balancer, port, &group)?);
        groups.insert(group.id());
    }
    for listener in balancer.listeners(tx)?.iter().filter(|it| !listeners.contains(&it.id())) {
        tx.delete::<Listener>(&listener.id())?;
    }
    delete_target_groups(tx, owner, &groups)?;
    Ok(balancer)
}

/// Deletes all resources but the security group, which the load balancer's interfaces use for a moment longer.
pub(super) fn delete(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
) -> Result<(), StoreError> {
    tx.delete::<LoadBalancer>(&owner.load_balancer_id())?;
    delete_target_groups(tx, owner, &BTreeSet::new())?;
    security_groups::revoke_access(tx, network, owner)
}

fn put_load_balancer(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
    settings: &LoadBalancerSettings,
) -> Result<LoadBalancer, StoreError> {
    let id = owner.load_balancer_id();
    let name = owner.name();
    let existing = tx.get::<LoadBalancer>(&id)?.map(|stored| stored.value);
    let is_new = existing.is_none();
    let mut balancer = existing.unwrap_or_else(|| {
        let prefix = if settings.is_internal { "internal-" } else { "" };
        let digits = tx.random_string(b"0123456789", 10);
        LoadBalancer {
            dns_name: format!("{prefix}{name}-{digits}.elb.{}", tx.load_balancer_domain())
                .to_ascii_lowercase(),
            name,
            suffix: owner.suffix.clone(),
            r#type: LoadBalancerType::Network.into(),
            is_internal: settings.is_internal,
            vpc: network.vpc.to_string(),
            created_at_ms: tx.now().0,
            ..LoadBalancer::default()
        }
    });
    balancer.zones.clone_from(&network.zones);
    balancer.security_groups = vec![security_groups::apply(tx, network, owner, settings)?.to_string()];
    set_flag(&mut balancer.attributes, attribute::CROSS_ZONE, settings.is_cross_zone);
    tx.put(&balancer)?;
    if is_new {
        let tags = [
            ("eks:eks-cluster-name", owner.cluster.clone()),
            ("kubernetes.io/service-name", format!("{}/{}", owner.namespace, owner.service)),
        ];
        tx.set_tags::<LoadBalancer>(&id, tags.map(|(key, value)| Tag { key: key.into(), value }).into())?;
    }
    Ok(balancer)
}

/// Sets an attribute whose default is false.
fn set_flag(attributes: &mut BTreeMap<String, String>, key: &str, is_set: bool) {
    attributes.remove(key);
    attributes.extend(is_set.then(|| (key.to_owned(), true.to_string())));
}

fn put_target_group(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
    settings: &LoadBalancerSettings,
    port: &LoadBalancerPort,
) -> Result<TargetGroup, StoreError> {
    let protocol = match (port.has_tcp, port.has_udp) {
        (true, true) => Protocol::TcpUdp,
        (false, true) => Protocol::Udp,
        (_, false) => Protocol::Tcp,
    };
    let mut group = TargetGroup {
        name: owner.target_group_name(port.port),
        suffix: owner.suffix.clone(),
        protocol: protocol.into(),
        port: port.node_port,
        target_type: TargetType::Ip.into(),
        vpc: network.vpc.to_string(),
        health_check: Some(health_check(settings)),
        ..TargetGroup::default()
    };
    group.attributes =
        tx.get::<TargetGroup>(&group.id())?.map(|old| old.value.attributes).unwrap_or_default();
    set_flag(&mut group.attributes, attribute::PROXY_PROTOCOL_V2, settings.uses_proxy_protocol);
    tx.put(&group)?;
    Ok(group)
}

fn health_check(settings: &LoadBalancerSettings) -> HealthCheck {
    let tcp = HealthCheck {
        protocol: Protocol::Tcp.into(),
        interval_s: 5,
        timeout_s: 3,
        healthy_threshold: 2,
        unhealthy_threshold: 2,
        ..HealthCheck::default()
    };
    // Checks also start with the header of the proxy protocol, which kube-proxy does not accept.
    if settings.uses_proxy_protocol {
        return tcp;
    }
    let port =
        Some(settings.health_check_node_port).filter(|port| *port != 0).unwrap_or(KUBE_PROXY_PORT.into());
    HealthCheck {
        protocol: Protocol::Http.into(),
        port,
        path: "/healthz".into(),
        matcher: "200-399".into(),
        ..tcp
    }
}

/// Registers the nodes that are in a subnet of the VPC, and removes all other targets. Open connections continue.
fn put_targets(
    tx: &mut Transaction<'_>,
    group: &TargetGroup,
    nodes: &BTreeSet<Ipv4Addr>,
) -> Result<(), StoreError> {
    let subnets: Vec<_> = tx.network().all_subnets().filter(|it| it.vpc.to_string() == group.vpc).collect();
    let target = |address: &Ipv4Addr| {
        let target = Target {
            target_group: group.id(),
            target: address.to_string(),
            port: group.port,
            zone: subnets.iter().find(|subnet| subnet.range.contains(*address))?.zone.clone(),
            registered_at_ms: tx.now().0,
            ..Target::default()
        };
        Some((target.id(), target))
    };
    let mut missing: BTreeMap<String, Target> = nodes.iter().filter_map(target).collect();
    let existing: Vec<Stored<Target>> =
        tx.referrers(&TargetGroup::key(&group.id()), None).collect::<Result<_, _>>()?;
    for target in existing.iter().filter(|target| target.drain_ends_at_ms == 0) {
        if missing.remove(&target.id()).is_none() {
            tx.delete::<Target>(&target.id())?;
        }
    }
    missing.values().try_for_each(|target| tx.put(target))
}

/// Returns the listener's ID.
fn put_listener(
    tx: &mut Transaction<'_>,
    balancer: &LoadBalancer,
    port: &LoadBalancerPort,
    group: &TargetGroup,
) -> Result<String, StoreError> {
    let mut listener = Listener {
        load_balancer: balancer.id(),
        suffix: format!("{:016x}", port.port),
        port: port.port,
        protocol: group.protocol,
        ..Listener::default()
    };
    if let Some(old) = tx.get::<Listener>(&listener.id())? {
        listener.exposure = old.exposure;
        (listener.attributes, listener.claimed_at_ms) = (old.value.attributes, old.value.claimed_at_ms);
    }
    tx.put(&listener)?;
    let groups = vec![WeightedGroup { target_group: group.id(), weight: 1 }];
    let action = Some(Action::Forward(Forward { groups, ..Forward::default() }));
    tx.put(&Rule { listener: listener.id(), suffix: balancer.suffix.clone(), action, ..Rule::default() })?;

    // After a conflict, the nodes report the port, and each pass looks for a spare address again.
    if listener.exposure() == Exposure::Unspecified {
        ListenerChange::default().settle(tx, &listener.id())?;
    }
    Ok(listener.id())
}

fn delete_target_groups(
    tx: &mut Transaction<'_>,
    owner: &ServiceLoadBalancer,
    kept: &BTreeSet<String>,
) -> Result<(), StoreError> {
    let groups: Vec<Stored<TargetGroup>> =
        tx.list(&owner.target_group_name(""), None).collect::<Result<_, _>>()?;
    for group in groups.iter().filter(|group| group.suffix == owner.suffix && !kept.contains(&group.id())) {
        tx.delete::<TargetGroup>(&group.id())?;
    }
    Ok(())
}
