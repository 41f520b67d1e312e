//! A listener, compiled for serving.

use crate::catalog::Catalog;
use crate::certificate::{self, Certificate};
use crate::error::NodeError;
use crate::group::Upstream;
use barque_proxy_api::{self as api, NodeKind, PORT_CLAIM, Protocol, StickinessKind, rule};
use barque_proxy_http::{Counters, Holder, Listener, NodeResources};
use ipnet::IpNet;
use rustls::ServerConfig;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

const TCP_IDLE_TIMEOUT: Duration = Duration::from_secs(350);
const UDP_IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The limit for one task's Service Connect connections.
const TASK_CONNECTIONS_MAX: usize = 4096;

/// What the listeners of a node share.
pub(crate) struct Environment<'a> {
    pub(crate) id: &'a str,
    pub(crate) node: &'a api::Node,
    pub(crate) catalog: &'a Catalog,
    pub(crate) upstreams: &'a BTreeMap<String, Arc<Upstream>>,
    pub(crate) resources: NodeResources,
}

/// A listener of a node.
pub(crate) struct Service {
    pub(crate) node: String,
    pub(crate) kind: NodeKind,
    pub(crate) listener: String,
    pub(crate) protocol: Protocol,
    pub(crate) port: u16,
    /// The address inside the node's namespaces, or `None` for all.
    pub(crate) address: Option<IpAddr>,
    pub(crate) ingress_address: Option<IpAddr>,
    /// The addresses that the machine need not have.
    pub(crate) further_addresses: Vec<IpAddr>,
    /// Whether the listener leaves the ingress address to other load balancers.
    pub(crate) is_exclusive: bool,
    pub(crate) allowed_sources: Vec<IpNet>,
    /// The load balancer's own names.
    pub(crate) host_names: Vec<String>,
    /// Since when the listener has claimed its port, in milliseconds since the Unix epoch.
    pub(crate) claimed_at_ms: u64,
    /// The other host names that the listener claims, which can start with `*`, and since when.
    pub(crate) claims: Vec<(String, u64)>,
    /// The values of the `host-header` conditions.
    pub(crate) host_patterns: Vec<String>,
    pub(crate) requires_tls13: bool,
    pub(crate) tls: Option<Arc<ServerConfig>>,
    pub(crate) handler: Handler,
    pub(crate) counters: Arc<Counters>,
    holder: Holder,
}

pub(crate) enum Handler {
    Http(Arc<Listener>),
    Forward(Forward),
}

impl Service {
    pub(crate) fn compile(
        listener: &api::Listener,
        environment: &Environment<'_>,
    ) -> Result<Self, NodeError> {
        let node = environment.node;
        let protocol = listener.protocol();
        let handler = match protocol {
            Protocol::Http | Protocol::Https => {
                Handler::Http(Listener::compile(node, listener, &environment.resources)?)
            }
            Protocol::Tcp | Protocol::Tls | Protocol::Udp => {
                Handler::Forward(Forward::compile(listener, environment)?)
            }
            Protocol::Unspecified => return Err(NodeError::invalid("listener protocol", listener.protocol)),
        };
        let ids = listener.tls.iter().flat_map(|tls| &tls.certificates);
        let certificates: Vec<Arc<Certificate>> =
            ids.map(|id| environment.catalog.certificate(id)).collect::<Result<_, _>>()?;
        let names_of =
            |id: &str| environment.catalog.certificate(id).map(|it| it.names.clone()).unwrap_or_default();
        let since = |name: &str| listener.claimed_at_ms.get(name).copied().unwrap_or(u64::MAX);
        let claims = node.claims(listener, names_of).into_iter().map(|name| {
            let since_ms = since(&name);
            (name, since_ms)
        });
        // A name that no listener claims still goes to one whose certificate is valid for it.
        let certified = certificates.iter().flat_map(|it| &it.names).map(|name| (name.clone(), u64::MAX));
        let claims = claims.chain(certified).collect();
        let source = |range: &String| range.parse().map_err(|_| NodeError::invalid("source range", range));
        let port = u16::try_from(listener.port).ok().filter(|port| *port > 0);
        let address = optional_address(&listener.address)?;
        // In a task that uses the host's network, the listener would otherwise be open to other machines.
        if node.kind() == NodeKind::ServiceConnect && !address.is_some_and(|address| address.is_loopback()) {
            return Err(NodeError::invalid("Service Connect address", &listener.address));
        }
        let connections_max =
            if node.kind() == NodeKind::ServiceConnect { TASK_CONNECTIONS_MAX } else { usize::MAX };
        Ok(Self {
            node: environment.id.to_owned(),
            kind: node.kind(),
            listener: listener.id.clone(),
            protocol,
            port: port.ok_or_else(|| NodeError::invalid("listener port", listener.port))?,
            address,
            // Clients resolve every name below `localhost` to the ingress address, so it must still lead here.
            ingress_address: optional_address(&node.ingress_address)?.filter(|_| {
                !listener.is_exclusive || node.host_names.iter().any(|name| name.ends_with(".localhost"))
            }),
            further_addresses: listener
                .further_addresses
                .iter()
                .filter_map(|text| optional_address(text).transpose())
                .collect::<Result<_, _>>()?,
            is_exclusive: listener.is_exclusive,
            allowed_sources: listener.allowed_sources.iter().map(source).collect::<Result<_, _>>()?,
            host_names: node.host_names.clone(),
            claimed_at_ms: since(PORT_CLAIM),
            claims,
            host_patterns: listener.host_patterns().collect(),
            requires_tls13: listener.tls.as_ref().is_some_and(|tls| tls.requires_tls13),
            tls: tls_config(node, listener, certificates)?,
            handler,
            counters: Arc::clone(&environment.resources.counters),
            holder: Holder::new(environment.id, &listener.id, connections_max),
        })
    }

    /// Returns the holder of a client's connections or requests.
    pub(crate) fn holder_for(&self, client: IpAddr, max: usize) -> Holder {
        match client {
            IpAddr::V4(address) => self.holder.peer(address, max),
            // An IPv6 host can use every address of its network.
            IpAddr::V6(address) => self.holder.peer(address.to_bits() >> 64, max),
        }
    }
}

fn optional_address(text: &str) -> Result<Option<IpAddr>, NodeError> {
    let parse = || text.parse().map_err(|_| NodeError::invalid("IP address", text));
    (!text.is_empty()).then(parse).transpose()
}

fn tls_config(
    node: &api::Node,
    listener: &api::Listener,
    certificates: Vec<Arc<Certificate>>,
) -> Result<Option<Arc<ServerConfig>>, NodeError> {
    let tls = listener.tls.clone().unwrap_or_default();
    let alpn_protocols = match listener.protocol() {
        Protocol::Https if node.http.as_ref().is_some_and(|http| http.is_http2_disabled) => {
            vec!["http/1.1".into(), "http/1.0".into()]
        }
        Protocol::Https => vec!["h2".into(), "http/1.1".into(), "http/1.0".into()],
        Protocol::Tls => tls.alpn_protocols.into_iter().map(String::into_bytes).collect(),
        Protocol::Http | Protocol::Tcp | Protocol::Udp | Protocol::Unspecified => return Ok(None),
    };
    certificate::server_config(certificates, tls.requires_tls13, alpn_protocols).map(Some)
}

/// The action of a TCP, TLS or UDP listener.
pub(crate) struct Forward {
    /// The groups that have a weight.
    groups: Vec<(Arc<Upstream>, u64)>,
    is_sticky: bool,
    pub(crate) idle_timeout: Duration,
}

impl Forward {
    fn compile(listener: &api::Listener, environment: &Environment<'_>) -> Result<Self, NodeError> {
        let [api::Rule { action: Some(rule::Action::Forward(forward)), .. }] = listener.rules.as_slice()
        else {
            return Err(NodeError::invalid("action of listener", &listener.id));
        };
        let weighted = forward.groups.iter().filter(|group| group.weight > 0);
        let groups = weighted.filter_map(|group| {
            Some((Arc::clone(environment.upstreams.get(&group.target_group)?), group.weight.into()))
        });
        let idle_timeout = match listener.idle_timeout_ms {
            0 if listener.protocol() == Protocol::Udp => UDP_IDLE_TIMEOUT,
            0 => TCP_IDLE_TIMEOUT,
            millis => Duration::from_millis(millis),
        };
        Ok(Self { groups: groups.collect(), is_sticky: forward.stickiness_duration_s > 0, idle_timeout })
    }

    /// Returns the group of a new flow, and the hash that selects its target. The hash has no random seed,
    /// so another proxy process selects the same target.
    pub(crate) fn select(&self, peer: SocketAddr) -> Option<(&Arc<Upstream>, u64)> {
        let hash = |purpose: u8, is_sticky: bool| {
            let mut hasher = DefaultHasher::new();
            (purpose, peer.ip(), if is_sticky { 0 } else { peer.port() }).hash(&mut hasher);
            hasher.finish()
        };
        let mut point = hash(0, self.is_sticky).checked_rem(self.groups.iter().map(|group| group.1).sum())?;
        let (upstream, _) = self.groups.iter().find(|(_, weight)| {
            let is_selected = point < *weight;
            point = point.saturating_sub(*weight);
            is_selected
        })?;
        let stickiness = upstream.setting(|settings| settings.stickiness.as_ref().map(api::Stickiness::kind));
        Some((upstream, hash(1, stickiness == Some(StickinessKind::SourceIp))))
    }

    pub(crate) fn includes(&self, upstream: &Arc<Upstream>) -> bool {
        self.groups.iter().any(|(group, _)| Arc::ptr_eq(group, upstream))
    }
}
