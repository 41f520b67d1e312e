//! What load balancers of all types share: names, subnets, security groups and creation.

use barque_aws_protocol::protocol::shorten;
use barque_model::managed::{NAME_PREFIX, PRINCIPAL};
use barque_model::{SecurityGroupId, VpcId};
use barque_routing::elb::{ListenerChange, LoadBalancer, LoadBalancerType, Zone};
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Caller, Error, Resource, Stored, Transaction, View};

use crate::code;

/// The hosted zone ID that load balancers report. Barque has no Route 53, so it denotes nothing.
pub(crate) const HOSTED_ZONE_ID: &str = "Z00000000BARQUE";
/// The maximum number of listeners of a load balancer.
pub(crate) const LISTENERS_MAX: usize = 50;
/// The maximum number of targets that the API registers with a target group or Classic load balancer.
pub(crate) const TARGETS_MAX: usize = 1000;
const SECURITY_GROUPS_MAX: usize = 5;
const COOKIE_KEY_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// Checks the name of a load balancer or target group. `noun` starts the error.
pub(crate) fn check_name(noun: &str, name: &str) -> Result<(), Error> {
    let is_valid = (1..=32).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && !name.starts_with('-')
        && !name.ends_with('-');
    is_valid.then_some(()).ok_or_else(|| {
        Error::invalid(format!(
            "{noun} name '{}' must have 1 to 32 letters, digits or hyphens, and cannot begin or end with a hyphen",
            shorten(name)
        ))
    })
}

/// Checks that only EKS takes the names by which it finds its load balancers and target groups.
pub(crate) fn check_unreserved(caller: &Caller, name: &str) -> Result<(), Error> {
    if name.starts_with(NAME_PREFIX) && caller.arn != PRINCIPAL {
        return Err(Error::invalid(format!("Names that begin with '{NAME_PREFIX}' are reserved for EKS")));
    }
    Ok(())
}

/// Generates the random part of an ARN.
pub(crate) fn suffix(tx: &mut Transaction<'_>) -> String {
    tx.random_string(b"0123456789abcdef", 16)
}

/// Returns the scheme of a load balancer.
pub(crate) const fn scheme(is_internal: bool) -> &'static str {
    if is_internal { "internal" } else { "internet-facing" }
}

/// Sets the subnets of `balancer`, and its VPC if it has none yet.
pub(crate) fn set_subnets(view: &View<'_>, balancer: &mut LoadBalancer, ids: &[String]) -> Result<(), Error> {
    let network = view.network();
    let mut zones = Vec::new();
    let misconfigured = |message: &str| Error::new(code::INVALID_CONFIGURATION_REQUEST, message);
    for id in ids {
        let missing =
            || Error::new(code::SUBNET_NOT_FOUND, format!("The subnet ID '{}' is not valid", shorten(id)));
        let subnet = id.parse().ok().and_then(|id| network.subnet(id)).ok_or_else(missing)?;
        if balancer.vpc.is_empty() {
            balancer.vpc = subnet.vpc.to_string();
        }
        if balancer.vpc != subnet.vpc.to_string() {
            return Err(misconfigured("All subnets of a load balancer must belong to the same VPC"));
        }
        zones.push(Zone { name: subnet.zone.clone(), subnet: subnet.id.to_string() });
    }
    zones.sort_by(|a, b| a.name.cmp(&b.name));
    zones.dedup();
    if zones.windows(2).any(|pair| pair[0].name == pair[1].name) {
        return Err(misconfigured(
            "A load balancer cannot be attached to multiple subnets in the same Availability Zone",
        ));
    }
    let first = zones.first().ok_or_else(|| Error::invalid("At least one subnet must be specified"))?;
    // AWS always requires two zones, but an installation may have only one.
    if balancer.r#type() == LoadBalancerType::Application
        && zones.len() == 1
        && network.subnets_of(vpc_of(balancer)?).any(|subnet| subnet.zone != first.name)
    {
        return Err(Error::invalid(
            "At least two subnets in two different Availability Zones must be specified",
        ));
    }
    balancer.zones = zones;
    Ok(())
}

/// Sets the security groups of `balancer`. Without any, it gets the VPC's default group, unless it is a network
/// load balancer.
pub(crate) fn set_security_groups(
    view: &View<'_>,
    balancer: &mut LoadBalancer,
    ids: &[String],
) -> Result<(), Error> {
    let vpc = vpc_of(balancer)?;
    let mut groups = Vec::new();
    for id in ids {
        let group = id.parse().ok().and_then(|id| view.security_group(id)).filter(|group| group.vpc == vpc);
        let message = || format!("The security group '{}' does not exist in the VPC '{vpc}'", shorten(id));
        groups.push(group.ok_or_else(|| Error::new(code::INVALID_SECURITY_GROUP, message()))?.id.to_string());
    }
    if groups.is_empty() && balancer.r#type() != LoadBalancerType::Network {
        groups.push(SecurityGroupId::in_vpc(vpc, "default").to_string());
    }
    groups.sort();
    groups.dedup();
    if groups.len() > SECURITY_GROUPS_MAX {
        let message = format!("A load balancer can have at most {SECURITY_GROUPS_MAX} security groups");
        return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
    }
    balancer.security_groups = groups;
    Ok(())
}

fn vpc_of(balancer: &LoadBalancer) -> Result<VpcId, Error> {
    balancer.vpc.parse().map_err(|_| Error::invalid(format!("The VPC ID '{}' is not valid", balancer.vpc)))
}

/// Completes a change of a listener, unless it would receive the traffic of another load balancer or of a task.
pub(crate) fn settle(
    tx: &mut Transaction<'_>,
    change: &ListenerChange,
    listener_id: &str,
) -> Result<(), Error> {
    let conflict = change.settle(tx, listener_id)?;
    conflict.map_or(Ok(()), |conflict| Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, conflict.0)))
}

/// Returns whether a resource has all of `tags`. A repeated create succeeds only then, because it changes nothing.
pub(crate) fn has_tags<R>(resource: &Stored<R>, tags: &[Tag]) -> bool {
    tags.iter().all(|tag| resource.tags.contains(tag))
}

/// Returns whether a request to create `requested` repeats the creation of `existing`.
pub(crate) fn is_repeated(existing: &Stored<LoadBalancer>, requested: &LoadBalancer, tags: &[Tag]) -> bool {
    (existing.r#type, existing.is_internal, &existing.zones, &existing.security_groups)
        == (requested.r#type, requested.is_internal, &requested.zones, &requested.security_groups)
        && existing.is_dualstack == requested.is_dualstack
        && has_tags(existing, tags)
}

/// Stores a new load balancer, and gives it its DNS name and cookie key.
pub(crate) fn create(
    tx: &mut Transaction<'_>,
    balancer: &mut LoadBalancer,
    tags: Vec<Tag>,
) -> Result<(), Error> {
    check_name("Load balancer", &balancer.name)?;
    if balancer.name.to_ascii_lowercase().starts_with("internal-") {
        return Err(Error::invalid("The load balancer name cannot begin with 'internal-'"));
    }
    let prefix = if balancer.is_internal { "internal-" } else { "" };
    let digits = tx.random_string(b"0123456789", 10);
    let dns_name = format!("{prefix}{}-{digits}.elb.{}", balancer.name, tx.load_balancer_domain());
    (balancer.dns_name, balancer.created_at_ms) = (dns_name.to_ascii_lowercase(), tx.now().0);
    let cookie_key = tx.random_string(COOKIE_KEY_ALPHABET, 32);
    tx.put(balancer)?;
    tx.set_secret::<LoadBalancer>(&balancer.id(), Some(cookie_key.as_bytes()))?;
    tags::add::<LoadBalancer>(tx, &balancer.id(), tags)
}
