//! Configurations, targets and clients.

use barque_proxy::Proxy;
use barque_proxy_api::{
    FixedResponse, Forward, GroupSettings, Listener, LocalUpdate, Node, NodeKind, Protocol, ProxyConfig,
    ProxyStatus, Rule, Target, TargetGroup, Tls, WeightedGroup, rule::Action,
};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

pub(crate) const PORT: u16 = 18_080;
/// The ID of the node and the group of [`Plan::forwarding`].
pub(crate) const WEB: &str = "web";

/// A configuration with a loopback address of its own, so that tests do not compete for ports.
pub(crate) struct Plan {
    pub(crate) config: ProxyConfig,
    pub(crate) address: SocketAddr,
    pub(crate) reserved_ports: Vec<u32>,
}

impl Plan {
    pub(crate) fn new() -> Self {
        let ip = Ipv4Addr::new(127, rand::random_range(1..255), rand::random(), rand::random_range(1..255));
        Self { config: ProxyConfig::default(), address: (ip, PORT).into(), reserved_ports: Vec::new() }
    }

    /// Returns a load balancer whose listener forwards to one group.
    pub(crate) fn forwarding(protocol: Protocol) -> Self {
        let mut plan = Self::new();
        let groups = vec![WeightedGroup { target_group: WEB.into(), weight: 1 }];
        plan.add_node(WEB, protocol, Action::Forward(Forward { groups, ..Forward::default() }));
        let protocol = if protocol == Protocol::Tls { Protocol::Tcp } else { protocol };
        let settings = Some(GroupSettings { protocol: protocol.into(), ..GroupSettings::default() });
        plan.config.target_groups.insert(WEB.into(), TargetGroup { settings, ..TargetGroup::default() });
        plan
    }

    /// Adds a load balancer with the DNS name `ID.test` that responds with its ID.
    pub(crate) fn add_site(&mut self, id: &str, protocol: Protocol) {
        let response = FixedResponse { status: 200, body: id.into(), ..FixedResponse::default() };
        self.add_node(id, protocol, Action::FixedResponse(response));
    }

    pub(crate) fn add_node(&mut self, id: &str, protocol: Protocol, action: Action) {
        let is_http = matches!(protocol, Protocol::Http | Protocol::Https);
        let listener = Listener {
            id: format!("{id}/listener"),
            protocol: protocol.into(),
            port: PORT.into(),
            allowed_sources: vec!["0.0.0.0/0".into()],
            tls: matches!(protocol, Protocol::Https | Protocol::Tls).then(Tls::default),
            rules: vec![Rule { action: Some(action), ..Rule::default() }],
            ..Listener::default()
        };
        let node = Node {
            kind: if is_http { NodeKind::Application } else { NodeKind::Network }.into(),
            ingress_address: self.address.ip().to_string(),
            host_names: vec![format!("{id}.test")],
            created_at_ms: self.config.nodes.len() as u64,
            listeners: vec![listener],
            ..Node::default()
        };
        self.config.nodes.insert(id.into(), node);
    }

    pub(crate) fn node(&mut self, id: &str) -> &mut Node {
        self.config.nodes.get_mut(id).unwrap()
    }

    pub(crate) fn listener(&mut self, node: &str) -> &mut Listener {
        &mut self.node(node).listeners[0]
    }

    pub(crate) fn group(&mut self) -> &mut TargetGroup {
        self.config.target_groups.get_mut(WEB).unwrap()
    }

    pub(crate) fn settings(&mut self) -> &mut GroupSettings {
        self.group().settings.as_mut().unwrap()
    }

    pub(crate) fn register(&mut self, key: &str, address: SocketAddr) {
        let port = address.port().into();
        let address = address.ip().to_string();
        self.group()
            .targets
            .insert(key.into(), Target { address, port, is_healthy: true, ..Target::default() });
    }

    pub(crate) fn deregister(&mut self, key: &str) {
        self.group().targets.get_mut(key).unwrap().is_draining = true;
    }

    /// Returns the configuration with the next index.
    pub(crate) fn next(&mut self) -> ProxyConfig {
        self.config.index += 1;
        self.config.clone()
    }
}

/// A proxy in this process.
pub(crate) struct Fixture {
    pub(crate) proxy: Proxy,
    _dir: TempDir,
}

impl Fixture {
    pub(crate) fn start(plan: &mut Plan) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut fixture = Self { proxy: Proxy::new(dir.path()), _dir: dir };
        fixture.apply(plan);
        fixture
    }

    pub(crate) fn apply(&mut self, plan: &mut Plan) {
        let update = Some(plan.next().snapshot());
        let reserved_ports = plan.reserved_ports.clone();
        self.proxy.apply(LocalUpdate { update, reserved_ports, ..LocalUpdate::default() });
    }

    pub(crate) fn errors(&self, node: &str) -> String {
        self.proxy.status().nodes[node].errors.iter().map(|error| error.message.as_str()).collect()
    }
}

pub(crate) fn busy_targets(status: &ProxyStatus) -> Vec<String> {
    let groups = status.nodes.values().flat_map(|node| node.target_groups.values());
    groups.flat_map(|group| group.busy_targets.clone()).collect()
}

/// Starts a target that passes each connection to `serve`.
pub(crate) async fn target<F: Future<Output = io::Result<()>> + Send + 'static>(
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    address
}

/// Starts a target that responds to each byte with `name`.
pub(crate) async fn named_target(name: u8) -> SocketAddr {
    target(move |mut stream| async move {
        loop {
            stream.read_u8().await?;
            stream.write_u8(name).await?;
        }
    })
    .await
}

/// Returns the name of the [`named_target`] behind a connection.
pub(crate) async fn ping(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<u8> {
    stream.write_u8(0).await?;
    stream.read_u8().await
}

pub(crate) async fn connect_and_ping(address: SocketAddr) -> io::Result<u8> {
    ping(&mut TcpStream::connect(address).await?).await
}

/// Reads up to the end of an HTTP head.
pub(crate) async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    Ok(head)
}

/// Sends a request, and returns the head and the body of the response.
pub(crate) async fn get(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    host: &str,
) -> io::Result<(String, String)> {
    stream.write_all(format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes()).await?;
    let head = read_head(stream).await?.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await?;
    Ok((head, String::from_utf8(body).unwrap()))
}
