//! Service Connect: the endpoints that ECS services offer in a namespace, and the addresses of their aliases.
//!
//! Everything is derived from services and tasks. Agents resolve an alias to an address in `127.255.0.0/16`, where
//! the proxy listens inside each client task.

mod proxies;

pub use proxies::Proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use barque_context::OperationError;
use barque_context::routing_validator::RoutingRequest;
use barque_model::ServiceStatus;
use barque_model::container_definition::{ApplicationProtocol, PortMapping};
use barque_model::routing::{ServiceConnect, ServiceConnectService};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_service_kit::View;
use barque_service_kit::control::decodable;

use crate::cloud_map::Namespace;
use crate::workloads::{PlacedTask, Workloads};

/// The endpoints of all namespaces that ECS services use, by namespace ARN.
#[derive(Debug, Default)]
pub struct Directory(BTreeMap<String, Endpoints>);

/// The endpoints of one namespace.
#[derive(Debug, Default)]
pub struct Endpoints {
    domain: String,
    /// The endpoints by discovery name.
    by_name: BTreeMap<String, Endpoint>,
    /// The discovery name behind each DNS name and port.
    aliases: BTreeMap<(String, u16), String>,
    /// The address of each DNS name.
    addresses: BTreeMap<String, Ipv4Addr>,
}

/// A port that the tasks of one service offer.
#[derive(Debug)]
struct Endpoint {
    protocol: Option<ApplicationProtocol>,
    idle_timeout_s: Option<u32>,
    request_timeout_s: Option<u32>,
    /// The registered and the draining tasks, with the port at which each is reached.
    tasks: Vec<(PlacedTask, u16)>,
}

impl Directory {
    /// Collects the endpoints. An alias exists from the creation of its service until its last task has stopped.
    #[must_use]
    pub fn new(view: &View<'_>, workloads: &Workloads) -> Self {
        let mut directory = Self::default();
        let mut services: Vec<_> = workloads.services.iter().collect();
        // The oldest service keeps an alias that two claim.
        services.sort_by_key(|(service, _)| service.created_at);
        for (service, definition) in services {
            let Some(connect) = service.routing.enabled_service_connect() else { continue };
            directory.namespace(view, connect).add(connect, &definition.spec, None);
        }
        for task in &workloads.tasks {
            let Some(connect) = task.service_connect() else { continue };
            directory.namespace(view, connect).add(connect, &task.definition.spec, Some(task));
        }
        directory.0.values_mut().for_each(Endpoints::assign_addresses);
        directory
    }

    /// Returns the ARN and the endpoints of each namespace.
    pub fn namespaces(&self) -> impl Iterator<Item = (&String, &Endpoints)> {
        self.0.iter()
    }

    fn namespace(&mut self, view: &View<'_>, connect: &ServiceConnect) -> &mut Endpoints {
        let endpoints = self.0.entry(connect.namespace_arn.clone()).or_default();
        if endpoints.domain.is_empty() {
            let namespace = decodable(Namespace::named(view, &connect.namespace_arn)).flatten();
            endpoints.domain =
                namespace.map_or_else(|| connect.namespace.to_ascii_lowercase(), |it| it.domain());
        }
        endpoints
    }
}

impl Endpoints {
    /// Returns the address of each DNS name.
    #[must_use]
    pub const fn addresses(&self) -> &BTreeMap<String, Ipv4Addr> {
        &self.addresses
    }

    fn add(&mut self, connect: &ServiceConnect, spec: &TaskDefinitionSpec, task: Option<&PlacedTask>) {
        for offer in &connect.services {
            let Some((container, mapping)) = find_port(spec, &offer.port_name) else { continue };
            let name = offer.effective_discovery_name();
            let port = mapping.container_span().0;
            for alias in aliases(offer, port, &self.domain) {
                self.aliases.entry(alias).or_insert_with(|| name.to_owned());
            }
            let endpoint = self.by_name.entry(name.to_owned()).or_insert_with(|| Endpoint {
                protocol: mapping.application_protocol,
                idle_timeout_s: offer.idle_timeout_s,
                request_timeout_s: offer.per_request_timeout_s,
                tasks: Vec::new(),
            });
            let task = task.filter(|task| task.is_registered() || task.drain.is_some());
            endpoint.tasks.extend(task.map(|task| (task.clone(), task.reachable_port(container, port))));
        }
    }

    /// Derives each address from its name, so that it stays the same for clients that cache it. A name moves to
    /// the next address only if another one has both the same address and one of its ports.
    fn assign_addresses(&mut self) {
        let mut ports: BTreeMap<&str, Vec<u16>> = BTreeMap::new();
        for (name, port) in self.aliases.keys() {
            ports.entry(name).or_default().push(*port);
        }
        let mut taken = BTreeSet::new();
        for (name, ports) in ports {
            let is_free = |address: &Ipv4Addr| ports.iter().all(|port| !taken.contains(&(*address, *port)));
            let Some(address) = candidates(name).find(is_free) else { continue };
            taken.extend(ports.iter().map(|port| (address, *port)));
            self.addresses.insert(name.to_owned(), address);
        }
    }
}

/// Returns the usable addresses of `127.255.0.0/16`, starting at the FNV-1a hash of `name`.
fn candidates(name: &str) -> impl Iterator<Item = Ipv4Addr> {
    let hash =
        name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    let hosts = (0..=0xffff).map(move |step| (hash ^ hash >> 16).wrapping_add(step) & 0xffff);
    hosts.filter(|host| !matches!(host & 0xff, 0 | 0xff)).map(|host| Ipv4Addr::from_bits(0x7fff_0000 | host))
}

/// Returns the container and the port mapping with this name.
fn find_port<'a>(spec: &'a TaskDefinitionSpec, name: &str) -> Option<(&'a str, &'a PortMapping)> {
    spec.containers.iter().find_map(|container| {
        let mapping = container.port_mappings.iter().find(|mapping| mapping.name == name)?;
        Some((container.name.as_str(), mapping))
    })
}

/// Returns the DNS names and ports of an offer. Without aliases, it has its default name and its container port.
fn aliases(offer: &ServiceConnectService, container_port: u16, domain: &str) -> Vec<(String, u16)> {
    let name = |given: &str| match given {
        "" => format!("{}.{domain}", offer.effective_discovery_name()).to_ascii_lowercase(),
        given => given.trim_end_matches('.').to_ascii_lowercase(),
    };
    if offer.client_aliases.is_empty() {
        return vec![(name(""), container_port)];
    }
    offer.client_aliases.iter().map(|alias| (name(&alias.dns_name), alias.port)).collect()
}

/// Rejects a discovery name or alias that another active service has in the namespace, or whose protocol changes.
pub(crate) fn check_conflicts(
    request: &RoutingRequest<'_>,
    namespace: &Namespace,
    connect: &ServiceConnect,
) -> Result<(), OperationError> {
    let state = request.state;
    let domain = namespace.domain();
    let claims = |connect: &ServiceConnect, spec: Option<&TaskDefinitionSpec>| {
        let mut claims = Vec::new();
        for offer in &connect.services {
            claims.push(format!("discoveryName {}", offer.effective_discovery_name()));
            let mapping = spec.and_then(|spec| find_port(spec, &offer.port_name));
            let port = mapping.map_or(0, |(_, mapping)| mapping.container_span().0);
            let aliases = aliases(offer, port, &domain).into_iter();
            claims.extend(aliases.map(|(name, port)| format!("client alias {name}:{port}")));
        }
        claims
    };
    let mut own = BTreeSet::new();
    if let Some(claim) =
        claims(connect, request.definition).into_iter().find(|claim| !own.insert(claim.clone()))
    {
        return Err(OperationError::invalid(format!("The {claim} is used more than once.")));
    }
    for other in
        state.services().filter(|it| it.status == ServiceStatus::Active && it.key != *request.service)
    {
        let theirs = other.routing.enabled_service_connect();
        let Some(theirs) = theirs.filter(|theirs| theirs.namespace_arn == connect.namespace_arn) else {
            continue;
        };
        let definition = other.definition.as_ref().and_then(|id| state.task_definition(id));
        let theirs = claims(theirs, definition.map(|definition| &definition.spec));
        if let Some(claim) = theirs.into_iter().find(|claim| own.contains(claim)) {
            return Err(OperationError::invalid(format!(
                "The {claim} is already used by the service {} in the namespace {}.",
                other.key.name, namespace.name
            )));
        }
    }
    check_protocols(request, connect)
}

/// Rejects a change of an endpoint's protocol while it has tasks, because a proxy speaks one protocol to all of them.
/// An alias cannot move to another endpoint either, which would have no tasks yet.
fn check_protocols(request: &RoutingRequest<'_>, connect: &ServiceConnect) -> Result<(), OperationError> {
    let state = request.state;
    let protocol = |spec: Option<&TaskDefinitionSpec>, offer: &ServiceConnectService| {
        Some(find_port(spec?, &offer.port_name)?.1.application_protocol)
    };

    for task in state.tasks_of_service(request.service).filter(|task| !task.is_stopped()) {
        let offered = task.service_connect().filter(|it| it.namespace_arn == connect.namespace_arn);
        let spec = state.task_definition(&task.definition).map(|definition| &definition.spec);

        for old in offered.iter().flat_map(|it| &it.services) {
            let name = old.effective_discovery_name();
            let has_alias = |new: &&ServiceConnectService| {
                new.client_aliases
                    .iter()
                    .any(|alias| !alias.dns_name.is_empty() && old.client_aliases.contains(alias))
            };
            if connect.services.iter().filter(has_alias).any(|new| new.effective_discovery_name() != name) {
                return Err(OperationError::invalid(format!(
                    "A client alias cannot leave the discoveryName {name} while the service has tasks. Use a new \
                     client alias, or scale the service to zero first."
                )));
            }

            let new = connect.services.iter().find(|new| new.effective_discovery_name() == name);
            let protocols = protocol(spec, old).zip(new.and_then(|new| protocol(request.definition, new)));

            if protocols.is_some_and(|(old, new)| old != new) {
                return Err(OperationError::invalid(format!(
                    "The appProtocol of the discoveryName {name} cannot change while the service has tasks. Use a new \
                     discoveryName and client alias, or scale the service to zero first."
                )));
            }
        }
    }
    Ok(())
}
