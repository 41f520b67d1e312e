//! Writes the rows of a load balancer. All functions are idempotent.
//!
//! Every ID contains the random suffix of the owning row, so no name that a Kubernetes user chooses can denote
//! someone else's resource. Changes through the ELB API are reverted, except for further tags.

use super::pass::ChangeError;
use super::spec::Spec;
use super::targets::Targets;
use super::{ClusterNetwork, security_groups};
use crate::rows::child_id;
use crate::stored::{Cluster, ServiceLoadBalancer};
use barque_model::Tag;
use barque_routing::elb::{
    Action, Exposure, Listener, ListenerChange, LoadBalancer, Rule, TargetGroup, TargetType,
};
use barque_service_kit::{Reference, Resource, StoreError, StoreRejection, Stored, Transaction};
use std::collections::{BTreeMap, BTreeSet};

/// The target groups of a load balancer have equal shares of this number, with which its changes fit into one
/// transaction.
const TARGETS_MAX: usize = 4000;

/// How the settings of a load balancer differ from those that were last applied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    None,
    Settings,
    Scheme,
}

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

    /// Returns the type of the load balancer, as its ARN has it.
    pub(super) const fn type_name(&self) -> &'static str {
        if self.is_ingress { "app" } else { "net" }
    }

    fn load_balancer_id(&self) -> String {
        format!("{}/{}/{}", self.type_name(), self.name(), self.suffix)
    }

    fn target_group_id(&self, key: &str) -> String {
        format!("{}/{}", self.target_group_name(key), self.suffix)
    }

    /// Returns the name of a target group. With an empty `key`, it is the prefix of all of them.
    pub(super) fn target_group_name(&self, key: &str) -> String {
        format!("k8s-{:.10}-{key}", self.suffix)
    }
}

/// Stores `owner` with the settings `spec`, and makes its resources match them. Returns the load balancer.
pub(super) fn apply(
    tx: &mut Transaction<'_>,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
    spec: &Spec,
    targets: &Targets,
) -> Result<LoadBalancer, ChangeError> {
    // A transaction whose outcome was unknown may have created other resources for the same object.
    if tx.get::<ServiceLoadBalancer>(&owner.id())?.is_some_and(|other| other.suffix != owner.suffix) {
        return Err(StoreError::from(StoreRejection::Conflict).into());
    }
    let settings_sha256 = spec.sha256();
    let is_changed = owner.settings_sha256 != settings_sha256;
    let change = match (is_changed, owner.is_internal == spec.balancer.is_internal) {
        (false, _) => Change::None,
        (true, false) if !owner.settings_sha256.is_empty() => Change::Scheme,
        (true, _) => Change::Settings,
    };
    let backends = spec.groups.iter().map(|(key, (_, backend))| (key.clone(), backend.clone())).collect();
    let owner = &ServiceLoadBalancer {
        is_internal: spec.balancer.is_internal,
        settings_sha256,
        backends,
        ..owner.clone()
    };
    tx.put(owner)?;

    let balancer = put_load_balancer(tx, network, owner, spec)?;
    for (key, (group, _)) in &spec.groups {
        let name = owner.target_group_name(key);
        let vpc = network.vpc.to_string();
        tx.put(&TargetGroup {
            name,
            suffix: owner.suffix.clone(),
            target_type: TargetType::Ip.into(),
            vpc,
            ..group.clone()
        })?;
    }
    register_targets(tx, owner, targets)?;

    for listener in balancer.listeners(tx)? {
        if !spec.listeners.contains_key(&listener.port) || listener.suffix != listener_suffix(listener.port) {
            tx.delete::<Listener>(&listener.id())?;
        }
    }
    for (listener, rules) in spec.listeners.values() {
        put_listener(tx, owner, (listener, rules), change)?;
    }

    delete_target_groups(tx, owner, &spec.groups.keys().map(|key| owner.target_group_id(key)).collect())?;
    Ok(balancer)
}

/// Makes the targets of the owner's backends follow the cluster.
pub(super) fn register_targets(
    tx: &mut Transaction<'_>,
    owner: &ServiceLoadBalancer,
    targets: &Targets,
) -> Result<(), StoreError> {
    for (key, backend) in &owner.backends {
        let Some(group) = tx.get::<TargetGroup>(&owner.target_group_id(key))? else { continue };
        targets.register(tx, &group, backend, TARGETS_MAX / owner.backends.len())?;
    }
    Ok(())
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
    spec: &Spec,
) -> Result<LoadBalancer, StoreError> {
    let id = owner.load_balancer_id();
    let existing = tx.get::<LoadBalancer>(&id)?;
    let old_tags = existing.as_ref().map(|stored| stored.tags.clone());

    let mut balancer = existing.map(|stored| stored.value).unwrap_or_else(|| {
        let name = owner.name();
        let prefix = if owner.is_internal { "internal-" } else { "" };
        let digits = tx.random_string(b"0123456789", 10);
        LoadBalancer {
            dns_name: format!("{prefix}{name}-{digits}.elb.{}", tx.load_balancer_domain())
                .to_ascii_lowercase(),
            name,
            suffix: owner.suffix.clone(),
            vpc: network.vpc.to_string(),
            created_at_ms: tx.now().0,
            ..spec.balancer.clone()
        }
    });
    // ELB's API cannot change the scheme. Here, a refused change must leave the load balancer as it is.
    balancer.is_internal = spec.balancer.is_internal;
    balancer.zones.clone_from(&spec.balancer.zones);
    balancer.attributes.clone_from(&spec.balancer.attributes);
    balancer.security_groups = vec![security_groups::apply(tx, network, owner, spec)?.to_string()];
    tx.put(&balancer)?;

    if old_tags.is_none() && owner.is_ingress {
        // The key encrypts the cookies of sticky sessions.
        tx.set_secret::<LoadBalancer>(&id, Some(&rand::random::<[u8; 32]>()))?;
    }

    let mut tags = BTreeMap::from_iter(old_tags.into_iter().flatten().map(|tag| (tag.key, tag.value)));
    let object_key = if owner.is_ingress { "ingress.k8s.aws/stack" } else { "kubernetes.io/service-name" };
    tags.extend(spec.tags.clone());
    tags.insert("eks:eks-cluster-name".to_owned(), owner.cluster.clone());
    tags.insert(object_key.to_owned(), format!("{}/{:.190}", owner.namespace, owner.service));
    tx.set_tags::<LoadBalancer>(&id, tags.into_iter().map(|(key, value)| Tag { key, value }).collect())?;
    Ok(balancer)
}

fn listener_suffix(port: u32) -> String {
    format!("{port:016x}")
}

fn put_listener(
    tx: &mut Transaction<'_>,
    owner: &ServiceLoadBalancer,
    (wanted, rules): (&Listener, &[Rule]),
    cause: Change,
) -> Result<(), ChangeError> {
    let mut listener = Listener {
        load_balancer: owner.load_balancer_id(),
        suffix: listener_suffix(wanted.port),
        ..wanted.clone()
    };
    let mut change = Some(ListenerChange::default());
    if let Some(old) =
        tx.get::<Listener>(&listener.id())?.map(|stored| stored.value).filter(|_| cause != Change::Scheme)
    {
        if old.exposure() != Exposure::Unspecified {
            change = (cause == Change::Settings).then(|| ListenerChange::begin(tx, &old)).transpose()?;
        }
        listener.exposure = old.exposure;
        listener.attributes = old.attributes;
        listener.claimed_at_ms = old.claimed_at_ms;
    }
    tx.put(&listener)?;

    let mut ids = BTreeSet::new();
    for rule in rules {
        let suffix = if rule.is_default() { owner.suffix.clone() } else { format!("{:016x}", rule.priority) };
        let mut rule = Rule { listener: listener.id(), suffix, ..rule.clone() };
        if let Some(Action::Forward(forward)) = &mut rule.action {
            forward
                .groups
                .iter_mut()
                .for_each(|group| group.target_group = owner.target_group_id(&group.target_group));
        }

        tx.put(&rule)?;
        ids.insert(rule.id());
    }
    for rule in listener.rules(tx)?.iter().filter(|rule| !ids.contains(&rule.id())) {
        tx.delete::<Rule>(&rule.id())?;
    }

    // The port of a Service is either served or not. Its nodes report a conflict, and each pass looks for a spare address
    // again. An Ingress could lose only some of its requests, and a change of scheme all, so they are refused.
    match change.map(|change| change.settle(tx, &listener.id())).transpose()?.flatten() {
        Some(conflict) if owner.is_ingress => Err(ChangeError::Port(conflict.0)),
        Some(conflict) if cause == Change::Scheme => Err(ChangeError::Scheme(conflict.0)),
        Some(_) | None => Ok(()),
    }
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
