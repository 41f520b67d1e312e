//! Derives the DNS zones from the rows and the tasks.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use barque_model::InterfaceId;
use barque_proxy_api::dns::{Endpoint, PUBLIC_ZONE, RecordSet, Zone};
use barque_routing::Workloads;
use barque_routing::cloud_map::{Namespace, Registrations, Service};
use barque_routing::elb::{CertificateRequest, LoadBalancer, Node};
use barque_routing::service_connect::Directory;
use barque_service_kit::control::decodable;
use barque_service_kit::{Resource, View};

/// The TTL of a load balancer's name, which bounds how long clients use a node that has failed.
const LOAD_BALANCER_TTL_S: u32 = 5;
/// The TTL of a Service Connect alias.
const ALIAS_TTL_S: u32 = 5;

type Zones = BTreeMap<String, Zone>;

/// Returns the zones that have records, by ID. A row that cannot be decoded has none.
pub(super) fn zones(view: &View<'_>, workloads: &Workloads) -> Zones {
    let mut zones = Zones::new();
    add_namespaces(&mut zones, view, workloads);
    for balancer in view.list::<LoadBalancer>("", None).filter_map(decodable) {
        add_load_balancer(&mut zones, view, &balancer);
    }
    for request in view.list::<CertificateRequest>("", None).filter_map(decodable) {
        // Resolvers remember for minutes that a server does not have a zone, so it exists before the challenges do.
        records(&mut zones, PUBLIC_ZONE, &request.dns_zone).soa_ttl_s = Some(LOAD_BALANCER_TTL_S);
        for challenge in request.challenges.iter().filter(|challenge| !challenge.record_name.is_empty()) {
            records(&mut zones, PUBLIC_ZONE, &challenge.record_name).texts.push(challenge.value.clone());
        }
    }
    for (arn, endpoints) in Directory::new(view, workloads).namespaces() {
        for (name, address) in endpoints.addresses() {
            let records = records(&mut zones, arn, name);
            records.address_ttl_s = Some(ALIAS_TTL_S);
            records.endpoints.insert(String::new(), endpoint(*address, true));
        }
    }
    zones
}

fn records<'a>(zones: &'a mut Zones, zone: &str, name: &str) -> &'a mut RecordSet {
    zones.entry(zone.to_owned()).or_default().names.entry(name.to_owned()).or_default()
}

const fn endpoint(address: Ipv4Addr, is_healthy: bool) -> Endpoint {
    Endpoint { address: address.to_bits(), port: 0, is_healthy, ipv6_address: Vec::new() }
}

fn add_namespaces(zones: &mut Zones, view: &View<'_>, workloads: &Workloads) {
    let registrations = Registrations::new(workloads, view.scope());
    for namespace in view.list::<Namespace>("", None).filter_map(decodable) {
        if !namespace.has_dns() {
            continue;
        }
        records(zones, &namespace.vpc, &namespace.domain()).soa_ttl_s = Some(namespace.soa_ttl_s);
        for service in view.referrers::<Service>(&Namespace::key(&namespace.id), None).filter_map(decodable) {
            if service.records.is_empty() {
                continue;
            }
            let records = records(zones, &namespace.vpc, &service.dns_name(&namespace));
            (records.address_ttl_s, records.srv_ttl_s) = (service.address_ttl_s(), service.srv_ttl_s());
            records.is_weighted = service.is_weighted;
            for (id, member) in registrations.members(view, &service) {
                // The address of a task in another VPC would denote a different task in this one.
                let interface = member.task().and_then(|task| task.interface.as_ref());
                if interface.is_none_or(|interface| interface.vpc.to_string() == namespace.vpc) {
                    let address = member.address.unwrap_or(Ipv4Addr::UNSPECIFIED);
                    let port = member.port.unwrap_or_default().into();
                    let endpoint = Endpoint { port, ..endpoint(address, member.is_healthy != Some(false)) };
                    records.endpoints.insert(id.to_ascii_lowercase(), endpoint);
                }
            }
        }
    }
}

/// Publishes the nodes' interfaces in the balancer's VPC, and their ingress addresses everywhere else. As on AWS,
/// the name of an internal balancer resolves to its private addresses everywhere.
fn add_load_balancer(zones: &mut Zones, view: &View<'_>, balancer: &LoadBalancer) {
    let name = &balancer.dns_name;
    if let Some((_, domain)) = name.split_once('.') {
        records(zones, PUBLIC_ZONE, domain).soa_ttl_s = Some(LOAD_BALANCER_TTL_S);
    }
    records(zones, PUBLIC_ZONE, name).address_ttl_s = Some(LOAD_BALANCER_TTL_S);
    for node in view.referrers::<Node>(&LoadBalancer::key(&balancer.id()), None).filter_map(decodable) {
        let interface =
            node.interface.parse::<InterfaceId>().ok().and_then(|id| view.network().interface(id));
        let private = interface.map(|interface| interface.address);
        let is_healthy = node.is_ready && node.errors.is_empty();

        let private = Vec::from_iter(private.map(|address| endpoint(address, is_healthy)));
        let is_private = balancer.is_internal && !private.is_empty();
        let public = if is_private { private.clone() } else { public_endpoints(&node, is_healthy) };

        for (zone, endpoints) in [(balancer.vpc.as_str(), private), (PUBLIC_ZONE, public)] {
            for (position, endpoint) in endpoints.into_iter().enumerate() {
                let records = records(zones, zone, name);
                records.address_ttl_s = Some(LOAD_BALANCER_TTL_S);
                records.endpoints.insert(format!("{}.{position}", node.instance), endpoint);
            }
        }
    }
}

/// Returns an endpoint for each published address of a node. An endpoint always has an IPv4 address, so the further ones
/// repeat the first.
fn public_endpoints(node: &Node, is_healthy: bool) -> Vec<Endpoint> {
    let default = node.published_addresses.is_empty().then_some(&node.ingress_address);
    let published = || node.published_addresses.iter().chain(default);
    let Some(first) = published().find_map(|address| address.parse().ok()) else { return Vec::new() };

    let port = node.ports.iter().find_map(|port| port.strip_suffix("/tcp")?.parse().ok()).unwrap_or(0);
    let port = node.substituted_ports.get(&port).copied().unwrap_or(port);

    let endpoints = published().filter_map(|address| address.parse().ok()).map(|address| match address {
        IpAddr::V4(address) => Endpoint { port, ..endpoint(address, is_healthy) },
        IpAddr::V6(address) => {
            Endpoint { port, ipv6_address: address.octets().into(), ..endpoint(first, is_healthy) }
        }
    });
    endpoints.collect()
}
