//! Validates the subnets, security groups and address ranges of clusters and node groups.

use super::invalid;
use crate::shapes::VpcConfigRequest;
use crate::stored::Cluster;
use barque_aws_protocol::protocol::shorten;
use barque_model::network::AddressRange;
use barque_model::{Subnet, prefix};
use barque_service_kit::{Error, View};
use ipnet::Ipv4Net;
use std::collections::BTreeSet;

/// As on AWS. A control plane needs three zones to survive the loss of any one.
const ZONES_MIN: usize = 2;
const SUBNETS_MAX: usize = 16;
/// A task has at most five groups, and one is the cluster's own.
const SECURITY_GROUPS_MAX: usize = 4;
const PUBLIC_ACCESS_CIDRS_MAX: usize = 40;
/// The first of these that does not overlap the VPC is the default range of Services.
const SERVICE_RANGES: [&str; 2] = ["172.20.0.0/16", "10.100.0.0/16"];

fn check_list(member: &str, values: &[String], length_max: usize) -> Result<(), Error> {
    if values.len() > length_max {
        return Err(invalid(format!("{member} can have at most {length_max} values.")));
    }
    let mut seen = BTreeSet::new();
    let repeated = values.iter().find(|value| !seen.insert(*value));
    repeated.map_or(Ok(()), |value| Err(invalid(format!("{member} contains '{}' twice.", shorten(value)))))
}

/// Returns the subnets, which must exist and belong to one VPC. The result is not empty.
pub(super) fn subnets<'v>(
    view: &'v View<'_>,
    member: &str,
    ids: &[String],
) -> Result<Vec<&'v Subnet>, Error> {
    check_list(member, ids, SUBNETS_MAX)?;
    let find = |id: &String| {
        let subnet = id.parse().ok().and_then(|id| view.network().subnet(id));
        subnet.ok_or_else(|| invalid(format!("The subnet ID '{}' was not found.", shorten(id))))
    };
    let subnets = ids.iter().map(find).collect::<Result<Vec<_>, _>>()?;
    let first = subnets.first().ok_or_else(|| invalid(format!("{member} must not be empty.")))?;
    if let Some(other) = subnets.iter().find(|subnet| subnet.vpc != first.vpc) {
        return Err(invalid(format!("Subnets {} and {} belong to different VPCs.", first.id, other.id)));
    }
    Ok(subnets)
}

/// Returns a cluster that has only the validated network settings.
pub(super) fn settings(
    view: &View<'_>,
    config: &VpcConfigRequest,
    service_cidr: Option<&str>,
) -> Result<Cluster, Error> {
    let subnet_ids = config.subnet_ids.clone().unwrap_or_default();
    let subnets = subnets(view, "subnetIds", &subnet_ids)?;
    let zones = Vec::from_iter(subnets.iter().map(|subnet| subnet.zone.as_str()).collect::<BTreeSet<_>>());
    if zones.len() < ZONES_MIN {
        return Err(invalid(format!(
            "The subnets must be in at least {ZONES_MIN} Availability Zones, but they are only in {}. With three, the \
             control plane survives the loss of any one.",
            zones.concat()
        )));
    }
    let vpc = subnets.first().and_then(|subnet| view.network().vpc(subnet.vpc));
    let vpc = vpc.ok_or_else(|| invalid("The VPC of the subnets was not found."))?;
    if !prefix::supports(vpc.range) {
        return Err(invalid(format!(
            "The range {} of {} is not supported. It must be a /16 or smaller, and outside the range of pods, {}.",
            vpc.range,
            vpc.id,
            prefix::RANGE
        )));
    }
    let security_group_ids = config.security_group_ids.clone().unwrap_or_default();
    check_list("securityGroupIds", &security_group_ids, SECURITY_GROUPS_MAX)?;
    let is_in_vpc = |id: &str| {
        id.parse().ok().and_then(|id| view.security_group(id)).is_some_and(|group| group.vpc == vpc.id)
    };
    if let Some(id) = security_group_ids.iter().find(|id| !is_in_vpc(id)) {
        return Err(invalid(format!("The security group '{}' was not found in {}.", shorten(id), vpc.id)));
    }

    let mut cluster = Cluster {
        vpc_id: vpc.id.to_string(),
        subnet_ids,
        security_group_ids,
        service_ipv4_cidr: service_range(vpc.range, service_cidr)?.to_string(),
        endpoint_public_access: true,
        ..Cluster::default()
    };
    set_endpoint_access(&mut cluster, config)?;
    Ok(cluster)
}

/// Changes those settings of the endpoint's access that `config` has.
pub(super) fn set_endpoint_access(cluster: &mut Cluster, config: &VpcConfigRequest) -> Result<(), Error> {
    cluster.endpoint_public_access = config.endpoint_public_access.unwrap_or(cluster.endpoint_public_access);
    cluster.endpoint_private_access =
        config.endpoint_private_access.unwrap_or(cluster.endpoint_private_access);
    if !cluster.endpoint_public_access && !cluster.endpoint_private_access {
        return Err(invalid("Private and public endpoint access cannot both be false."));
    }

    // An empty list must not open an endpoint that was restricted.
    let requested = config.public_access_cidrs.as_ref().filter(|cidrs| !cidrs.is_empty());
    cluster.public_access_cidrs = public_access_cidrs(requested.unwrap_or(&cluster.public_access_cidrs))?;
    Ok(())
}

fn public_access_cidrs(cidrs: &[String]) -> Result<Vec<String>, Error> {
    check_list("publicAccessCidrs", cidrs, PUBLIC_ACCESS_CIDRS_MAX)?;
    let is_valid = |cidr: &String| cidr.parse::<Ipv4Net>().is_ok_and(|net| net.trunc().to_string() == *cidr);
    if let Some(cidr) = cidrs.iter().find(|cidr| !is_valid(cidr)) {
        return Err(invalid(format!("'{}' in publicAccessCidrs is not an IPv4 CIDR block.", shorten(cidr))));
    }
    Ok(if cidrs.is_empty() { vec!["0.0.0.0/0".to_owned()] } else { cidrs.to_vec() })
}

fn service_range(vpc: AddressRange, requested: Option<&str>) -> Result<AddressRange, Error> {
    let is_usable = |range: &AddressRange| {
        (12..=24).contains(&range.prefix())
            && range.first().is_private()
            && range.last().is_private()
            && !range.contains(vpc.first())
            && !vpc.contains(range.first())
    };
    let candidates = requested.as_ref().map_or(SERVICE_RANGES.as_slice(), std::slice::from_ref);
    candidates.iter().filter_map(|range| range.parse().ok()).find(is_usable).ok_or_else(|| {
        invalid(format!(
            "serviceIpv4Cidr must be a block from /12 to /24 within 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16, \
             and must not overlap the VPC's range, {vpc}."
        ))
    })
}
