//! The proxy configuration of Service Connect: a node in each client task, and a target group for each endpoint.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use barque_model::container_definition::ApplicationProtocol;
use barque_model::{InstanceId, Task, VpcId, attribute};
use barque_proxy_api::{
    Forward, GroupSettings, HttpSettings, Listener, Node, NodeKind, Protocol, ProtocolVersion, Rule, Target,
    TargetGroup, WeightedGroup, rule,
};
use barque_service_kit::View;

use super::{Directory, Endpoint, Endpoints};
use crate::workloads::{PlacedTask, Workloads};

const REQUEST_TIMEOUT_S: u32 = 15;
const HTTP_IDLE_TIMEOUT_S: u32 = 300;
const TCP_IDLE_TIMEOUT_S: u32 = 3600;
/// Stands for a disabled idle timeout, because the proxy reads 0 as its default.
const NO_IDLE_TIMEOUT_S: u32 = 365 * 24 * 3600;

/// The Service Connect part of every machine's proxy configuration.
#[derive(Debug, Default)]
pub struct Proxies {
    /// The nodes of each instance, by node ID.
    pub nodes: BTreeMap<InstanceId, BTreeMap<String, Node>>,
    /// The target groups that the nodes name, by ID. The key of a target is `task/TASK_ID:PORT`.
    pub groups: BTreeMap<String, TargetGroup>,
}

/// The network from which a client connects. It determines the targets that the client can reach.
#[derive(Debug, Clone, Copy)]
enum Source {
    Vpc(VpcId),
    /// A task without an interface in an installation on one host, which has no address.
    Host,
}

impl Proxies {
    /// Compiles the configuration. A client keeps its node until it has stopped, so it can use its aliases while
    /// it shuts down.
    #[must_use]
    pub fn compile(view: &View<'_>, workloads: &Workloads) -> Self {
        let directory = Directory::new(view, workloads);
        let mut proxies = Self::default();
        for task in &workloads.tasks {
            let (Some(connect), host) = (task.service_connect(), &task.host) else { continue };
            let Some(endpoints) = directory.0.get(&connect.namespace_arn) else { continue };
            let source = match &task.interface {
                Some(interface) => Source::Vpc(interface.vpc),
                None if host.attribute(attribute::ADDRESS).is_none() => Source::Host,
                None => Source::Vpc(VpcId::DEFAULT),
            };
            let node = proxies.node(task, (&connect.namespace_arn, endpoints), source);
            if !node.listeners.is_empty() {
                proxies.nodes.entry(host.id).or_default().insert(format!("task/{}", task.id), node);
            }
        }
        proxies
    }

    /// Returns a client's node, and adds the groups that it names.
    fn node(&mut self, task: &Task, (arn, endpoints): (&str, &Endpoints), source: Source) -> Node {
        let namespace = arn.rsplit('/').next().unwrap_or(arn);
        let mut listeners = Vec::new();
        let mut http_idle_timeout_ms = 0;
        for ((name, port), discovery_name) in &endpoints.aliases {
            let found = endpoints.by_name.get(discovery_name).zip(endpoints.addresses.get(name));
            let Some((endpoint, address)) = found else { continue };
            let target_group = match source {
                Source::Vpc(vpc) => format!("connect/{namespace}/{discovery_name}/{vpc}"),
                Source::Host => format!("connect/{namespace}/{discovery_name}/host"),
            };
            self.groups.entry(target_group.clone()).or_insert_with(|| endpoint.group(source));
            if endpoint.protocol.is_some() {
                http_idle_timeout_ms = endpoint.idle_timeout_ms().max(http_idle_timeout_ms);
            }
            let forward =
                Forward { groups: vec![WeightedGroup { target_group, weight: 1 }], ..Forward::default() };
            listeners.push(Listener {
                id: format!("{name}:{port}"),
                protocol: endpoint.transport().into(),
                port: (*port).into(),
                address: address.to_string(),
                rules: vec![Rule { action: Some(rule::Action::Forward(forward)), ..Rule::default() }],
                idle_timeout_ms: endpoint.idle_timeout_ms(),
                ..Listener::default()
            });
        }
        Node {
            kind: NodeKind::ServiceConnect.into(),
            task: task.id.to_string(),
            listeners,
            http: Some(HttpSettings { idle_timeout_ms: http_idle_timeout_ms, ..HttpSettings::default() }),
            ..Node::default()
        }
    }
}

impl Endpoint {
    const fn transport(&self) -> Protocol {
        if self.protocol.is_some() { Protocol::Http } else { Protocol::Tcp }
    }

    fn idle_timeout_ms(&self) -> u64 {
        let default = if self.protocol.is_some() { HTTP_IDLE_TIMEOUT_S } else { TCP_IDLE_TIMEOUT_S };
        let timeout_s = self.idle_timeout_s.unwrap_or(default);
        u64::from(if timeout_s == 0 { NO_IDLE_TIMEOUT_S } else { timeout_s }) * 1000
    }

    fn group(&self, source: Source) -> TargetGroup {
        let version = match self.protocol {
            Some(ApplicationProtocol::Http2) => ProtocolVersion::Http2,
            Some(ApplicationProtocol::Grpc) => ProtocolVersion::Grpc,
            Some(ApplicationProtocol::Http) | None => ProtocolVersion::Unspecified,
        };
        let target = |(task, port): &(PlacedTask, u16)| {
            let address = match (&task.interface, source) {
                // The address would denote another task in the client's VPC.
                (Some(interface), Source::Vpc(vpc)) if interface.vpc != vpc => return None,
                (Some(interface), Source::Host) if interface.vpc != VpcId::DEFAULT => return None,
                (None, Source::Host) => task.address().unwrap_or(Ipv4Addr::LOCALHOST),
                _ => task.address()?,
            };
            let target = Target {
                address: address.to_string(),
                port: (*port).into(),
                is_draining: task.drain.is_some(),
                is_healthy: task.is_healthy(),
            };
            Some((format!("task/{}:{port}", task.id), target))
        };
        let settings = GroupSettings {
            protocol: self.transport().into(),
            protocol_version: version.into(),
            request_timeout_ms: u64::from(self.request_timeout_s.unwrap_or(REQUEST_TIMEOUT_S)) * 1000,
            uses_host_network: matches!(source, Source::Host),
            ..GroupSettings::default()
        };
        TargetGroup { settings: Some(settings), targets: self.tasks.iter().filter_map(target).collect() }
    }
}
