//! A load balancer with one listener on an HTTP and an HTTPS port.

use crate::wire::{Manual, Wire, listen, tls_acceptor};
use barque_proxy_api as api;
use barque_proxy_http::{
    Budget, Client, Connected, Connector, Holder, Listener, NodeResources, Peer, Stream, TargetGroup,
    TlsInfo, serve,
};
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

/// An address at which nothing listens.
pub(crate) const REFUSING: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

/// An address whose machine is dead, so that a connection is neither accepted nor refused.
pub(crate) const SILENT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 2);

/// A client that may have only one request in flight.
pub(crate) const LIMITED_CLIENT: std::net::Ipv4Addr = std::net::Ipv4Addr::new(127, 0, 0, 8);

/// The targets whose machines count as dead on the connections that are open.
pub(crate) static DEAD: Mutex<Vec<SocketAddr>> = Mutex::new(Vec::new());

struct Machine(SocketAddr);

impl Peer for Machine {
    fn is_silent(&self) -> bool {
        DEAD.lock().contains(&self.0)
    }
}

pub(crate) struct Loopback;

#[async_trait::async_trait]
impl Connector for Loopback {
    async fn connect(&self, address: SocketAddr) -> std::io::Result<Connected> {
        if address == SILENT {
            std::future::pending::<()>().await;
        }

        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok((Box::new(stream), Some(Arc::new(Machine(address)))))
    }
}

pub(crate) struct Balancer {
    pub(crate) http: SocketAddr,
    pub(crate) https: SocketAddr,
    pub(crate) node: api::Node,
    pub(crate) resources: NodeResources,
    pub(crate) shutdown: CancellationToken,
    current: Arc<Mutex<Option<Arc<Listener>>>>,
}

impl Balancer {
    /// Starts a load balancer that forwards everything to the group `web`.
    pub(crate) async fn start(kind: api::NodeKind, web: &api::TargetGroup) -> Self {
        let current = Arc::<Mutex<Option<Arc<Listener>>>>::default();
        let shutdown = CancellationToken::new();
        let port = |acceptor: Option<tokio_rustls::TlsAcceptor>| {
            let current = current.clone();
            let shutdown = shutdown.clone();
            let budget = Budget::new(1 << 20);
            listen(move |stream| {
                let acceptor = acceptor.clone();
                let current = current.clone();
                let shutdown = shutdown.clone();
                let peer = stream.peer_addr().unwrap();
                let max = if peer.ip() == LIMITED_CLIENT { 1 } else { usize::MAX };
                let requests = Some((budget.clone(), Holder::new("", "", usize::MAX).peer(peer.ip(), max)));
                let local = stream.local_addr().unwrap();
                async move {
                    let (tls, stream): (_, Box<dyn Stream>) = match acceptor {
                        Some(acceptor) => {
                            let stream = acceptor.accept(stream).await.unwrap();
                            (Some(TlsInfo::new(stream.get_ref().1)), Box::new(stream))
                        }
                        None => (None, Box::new(stream)),
                    };
                    serve(
                        stream,
                        Client { peer, local, tls, requests },
                        move |_| current.lock().clone(),
                        shutdown,
                    )
                    .await;
                }
            })
        };
        let http = port(None).await;
        let https = port(Some(tls_acceptor())).await;
        let node = api::Node { kind: kind.into(), ..Default::default() };
        let mut balancer = Self { http, https, node, resources: NodeResources::default(), shutdown, current };
        balancer.set_group("web", web);
        balancer.configure(|_| {});
        balancer
    }

    pub(crate) async fn new(web: &api::TargetGroup) -> Self {
        Self::start(api::NodeKind::Application, web).await
    }

    /// Starts a load balancer with one target that the test operates.
    pub(crate) async fn manual() -> (Self, Manual) {
        let target = Manual::new().await;
        (Self::new(&group(&[target.address()])).await, target)
    }

    pub(crate) fn web(&self) -> &TargetGroup {
        &self.resources.groups["web"]
    }

    pub(crate) fn set_group(&mut self, id: &str, config: &api::TargetGroup) {
        let create = || TargetGroup::new(self.node.kind(), Arc::new(Loopback));
        self.resources.groups.entry(id.to_owned()).or_insert_with(create).update(config);
    }

    /// Changes the settings, and restores the initial rule.
    pub(crate) fn configure(&mut self, change: impl FnOnce(&mut api::HttpSettings)) {
        change(self.node.http.get_or_insert_default());
        self.set_rules(vec![rule(0, vec![], forward(&[("web", 1)], 0))]);
    }

    pub(crate) fn set_rules(&self, rules: Vec<api::Rule>) {
        let listener = api::Listener { rules, ..Default::default() };
        *self.current.lock() = Some(Listener::compile(&self.node, &listener, &self.resources).unwrap());
    }

    pub(crate) async fn client(&self) -> Wire {
        Wire::connect(self.http).await
    }

    pub(crate) fn counter(&self, name: &str) -> u64 {
        self.resources.counters.snapshot().get(name).copied().unwrap_or(0)
    }
}

/// Returns a group of healthy targets with the keys `0`, `1` and so on.
pub(crate) fn group(addresses: &[SocketAddr]) -> api::TargetGroup {
    group_with(addresses, |_| {})
}

pub(crate) fn group_with(
    addresses: &[SocketAddr],
    change: impl FnOnce(&mut api::GroupSettings),
) -> api::TargetGroup {
    let targets = addresses.iter().enumerate().map(|(key, address)| {
        let port = address.port().into();
        let address = address.ip().to_string();
        (key.to_string(), api::Target { address, port, is_healthy: true, ..Default::default() })
    });
    let mut settings = api::GroupSettings::default();
    change(&mut settings);
    api::TargetGroup { settings: Some(settings), targets: targets.collect() }
}

pub(crate) fn rule(priority: u32, conditions: Vec<api::Condition>, action: api::rule::Action) -> api::Rule {
    api::Rule { priority, conditions, action: Some(action) }
}

pub(crate) fn condition(field: api::Field, values: &[&str]) -> api::Condition {
    api::Condition {
        field: field.into(),
        values: values.iter().map(ToString::to_string).collect(),
        ..Default::default()
    }
}

pub(crate) fn forward(groups: &[(&str, u32)], stickiness_duration_s: u32) -> api::rule::Action {
    let groups =
        groups.iter().map(|&(id, weight)| api::WeightedGroup { target_group: id.to_owned(), weight });
    api::rule::Action::Forward(api::Forward { groups: groups.collect(), stickiness_duration_s })
}

pub(crate) fn fixed(status: u32, body: &str) -> api::rule::Action {
    let content_type = "text/plain".to_owned();
    let body = body.to_owned();
    api::rule::Action::FixedResponse(api::FixedResponse { status, content_type, body })
}
