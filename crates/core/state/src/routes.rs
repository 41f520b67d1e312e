//! The addresses and host ports to which a proxy may still send a service's traffic.
//!
//! A route is a row of the resource store that outlives its task until every proxy has dropped the task. It declares
//! its endpoints in indexes, so that allocation needs no knowledge of its body. The same service may reuse them, because
//! a request that reaches its new task is served correctly, and so a dead proxy never holds up a replacement.

use crate::State;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use barque_model::id::ServiceKey;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    ClusterName, ContainerInstance, InstanceId, Port, Routing, ServiceName, VpcId, attribute,
};
use barque_store::{Row, Selector};
use core::net::Ipv4Addr;

/// The kind of a route's row.
pub const KIND: &str = "elb:route";
/// The index of routes by the result of [`address_value`], and by each host port, such as `80/tcp`.
pub const BY_ENDPOINT: &str = "endpoint";
/// The index of routes by the result of [`service_value`].
pub const BY_SERVICE: &str = "service";
/// The index of routes by the result of [`host_value`].
pub const BY_HOST: &str = "host";

/// The service that asks for an endpoint, or `None` for anything else.
pub type Claimant<'a> = Option<(&'a ClusterName, &'a ServiceName)>;

/// Returns the value of an address in [`BY_ENDPOINT`].
#[must_use]
pub fn address_value(vpc: VpcId, address: Ipv4Addr) -> String {
    format!("{vpc}/{address}")
}

/// Returns the value of an instance in [`BY_HOST`]: its address, or else its ID. A proxy knows only the address, which
/// a reinstalled host keeps although it becomes a new instance.
#[must_use]
pub fn host_value(instance: &ContainerInstance) -> String {
    instance.attribute(attribute::ADDRESS).map_or_else(|| instance.id.to_string(), String::from)
}

/// Returns the value of a service in [`BY_SERVICE`], which a later service of the same name does not share.
///
/// Returns `None` unless the service is published, because a proxy that lags would otherwise expose its tasks.
#[must_use]
pub fn service_value(state: &State, claimant: Claimant<'_>) -> Option<String> {
    let (cluster, name) = claimant?;
    let service = state.service(&ServiceKey { cluster: cluster.clone(), name: name.clone() })?;

    let task_sets = service.deployments.iter().filter_map(|entry| entry.task_set.as_ref());
    let mut routings = task_sets.map(|set| &set.routing).chain([&service.routing]);
    let is_published = routings.any(|routing| {
        !routing.load_balancers.is_empty() || routing.service_connect.as_ref().is_some_and(|it| it.enabled)
    });
    is_published.then(|| format!("{cluster}/{name}/{}", service.created_at.0))
}

/// Returns whether a proxy may send another service's traffic to an address.
pub(crate) fn holds_address(state: &State, vpc: VpcId, address: Ipv4Addr, claimant: Claimant<'_>) -> bool {
    state.store().count(KIND) > 0
        && of_others(state, BY_ENDPOINT, address_value(vpc, address), claimant).next().is_some()
}

/// Returns the instances on which a proxy may send another service's traffic to a port that appears free.
pub fn instances<'a>(
    state: &'a State,
    port: Port,
    claimant: Claimant<'_>,
) -> impl Iterator<Item = InstanceId> + use<'a> {
    let mut hosts = BTreeSet::new();
    let mut in_use = BTreeSet::new();
    for row in of_others(state, BY_ENDPOINT, port.to_string(), claimant) {
        hosts.extend(value(row, BY_HOST));

        // Placement reports the port of a running task as in use, with ECS's message.
        let task = row.key.id.parse().ok().and_then(|id| state.task(id));
        in_use.extend(task.filter(|task| !task.is_terminating()).and_then(|task| task.instance));
    }

    // Most ports have no such route, and then the instances are not scanned.
    let candidates = (!hosts.is_empty()).then(|| state.instances()).into_iter().flatten();
    candidates
        .filter(move |instance| {
            !in_use.contains(&instance.id) && hosts.contains(host_value(instance).as_str())
        })
        .map(|instance| instance.id)
}

/// Returns the numbers of an instance's host ports to which a proxy may send another service's traffic.
#[must_use]
pub fn host_ports(state: &State, instance: InstanceId, claimant: Claimant<'_>) -> BTreeSet<u16> {
    let Some(instance) = state.instance(instance) else { return BTreeSet::new() };

    let routes = of_others(state, BY_HOST, host_value(instance), claimant);
    let endpoints = routes.flat_map(|row| row.indexes.iter()).filter(|entry| entry.name == BY_ENDPOINT);

    // An address starts with the ID of its VPC, which is not a number.
    endpoints.filter_map(|entry| entry.value.split_once('/')?.0.parse().ok()).collect()
}

fn of_others<'a>(
    state: &'a State,
    index: &str,
    wanted: String,
    claimant: Claimant<'_>,
) -> impl Iterator<Item = &'a Row> + use<'a> {
    let own = service_value(state, claimant);
    let selector = Selector::Index { kind: KIND.into(), name: index.into(), value: wanted };

    let rows = state.store().select(&selector, None).map(|found| &*found.row);
    rows.filter(move |row| value(row, BY_SERVICE) != own.as_deref())
}

fn value<'a>(row: &'a Row, index: &str) -> Option<&'a str> {
    row.indexes.iter().find(|entry| entry.name == index).map(|entry| entry.value.as_str())
}

/// The kind of a listener's row.
pub const LISTENER_KIND: &str = "elb:listener";
/// The index of the listeners that accept clients on their hosts' addresses, by port, such as `80/tcp`.
pub const LISTENERS_BY_PORT: &str = "port";

/// Returns the static host ports that a task publishes as dynamic ones, because a listener has the same number. These are
/// only ports of the `bridge` network mode that a load balancer targets, since it follows the reported binding.
#[must_use]
pub fn relocated_ports(
    state: &State,
    spec: &TaskDefinitionSpec,
    routing: Option<&Routing>,
) -> BTreeSet<Port> {
    let balancers = routing.filter(|_| spec.network_mode == NetworkMode::Bridge).into_iter();
    let targeted = balancers.flat_map(|routing| &routing.load_balancers).flat_map(|balancer| {
        let mappings = spec.container(&balancer.container_name).into_iter().flat_map(|it| &it.port_mappings);
        mappings.filter(|mapping| mapping.container_port == balancer.container_port && mapping.host_port != 0)
    });

    let has_listener = |port: &Port| {
        let selector = Selector::Index {
            kind: LISTENER_KIND.into(),
            name: LISTENERS_BY_PORT.into(),
            value: port.to_string(),
        };
        state.store().select(&selector, None).next().is_some()
    };
    targeted
        .map(|mapping| Port { protocol: mapping.protocol, number: mapping.host_port })
        .filter(has_listener)
        .collect()
}
