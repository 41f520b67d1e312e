//! Cases for networks and published ports.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use barque_runtime::{HostPort, NetworkMode, PortMapping, Protocol, RuntimeErrorKind};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use crate::case::cases;
use crate::fixture::{Fixture, tcp};

cases! {
    "a dynamic port is published and reported" => Life, dynamic_port;
    "a published port is reachable" => Process, port_reachable;
    "a port range gets contiguous host ports" => Life, port_range;
    "each port of a range is forwarded to its container port" => Process, port_range_reachable;
    "a static port is published as requested" => Process, static_port;
    "a static port in use is CannotStartContainerError" => Life, port_conflict;
    "a port is released when its container exits" => Life, port_freed;
    "two containers of a task both listen on 80" => Process, same_port_twice;
    "one container port may be published twice" => Life, published_twice;
    "the same port can be published for UDP and TCP" => Life, udp_and_tcp;
    "network mode none has only loopback" => Process, no_network;
    "network mode bridge has a private interface" => Process, own_network;
    "network mode host reports ports unchanged" => Life, host_network;
    "a port is reachable in network mode host" => Process, host_port_reachable;
}

async fn http_get(port: &HostPort) -> Result<String, std::io::Error> {
    let host = if port.bind_ip == "0.0.0.0" { "127.0.0.1" } else { port.bind_ip.as_str() };
    let mut stream = TcpStream::connect((host, port.host_port)).await?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default())
}

impl Fixture {
    async fn wait_for_response(&self, port: &HostPort, expected: &str) {
        self.wait_until(&format!("{port:?} responds with {expected:?}"), || async {
            http_get(port).await.ok().filter(|body| body == expected)
        })
        .await;
    }
}

/// Returns a port that is free, and that no other case gets, even in another process.
pub(super) fn free_port() -> u16 {
    // The range lies below those of the process tests and of dynamic ports.
    (12_000..16_000).find(|port| claim(*port).is_ok()).expect("a port is free")
}

fn claim(port: u16) -> std::io::Result<()> {
    let lock = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("barque-test-port-{port}"))?)?;

    // The probe does not listen, because a concurrently forked child would keep the listener open until it executes.
    let probe = TcpSocket::new_v4()?;
    probe.set_reuseaddr(true)?;
    probe.bind(([0, 0, 0, 0], port).into())?;

    // The kernel releases the name when this process exits.
    std::mem::forget(lock);
    Ok(())
}

async fn dynamic_port(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "80"]);
    spec.port_mappings = vec![tcp(80, 0), tcp(81, 0)];
    let started = fixture.run(&spec).await;
    let reported: Vec<_> = started.ports.iter().map(|port| (port.container_port, port.protocol)).collect();
    assert_eq!(reported, [(80, Protocol::Tcp), (81, Protocol::Tcp)]);
    assert_ne!(started.ports[0].host_port, started.ports[1].host_port);
    assert!(started.ports.iter().all(|port| port.host_port >= 1024), "{:?}", started.ports);
    assert_eq!(fixture.observed(&spec.id).await.expect("listed").ports, started.ports);
}

async fn port_reachable(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "80", "from the container"]);
    spec.port_mappings = vec![tcp(80, 0)];
    let started = fixture.run(&spec).await;
    fixture.wait_for_response(&started.ports[0], "from the container").await;
}

async fn port_range(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "9000"]);
    spec.port_mappings = vec![PortMapping { port_count: 20, ..tcp(9000, 0) }, tcp(80, 0)];
    let started = fixture.run(&spec).await;
    let reported: Vec<_> = started.ports.iter().map(|port| (port.container_port, port.port_count)).collect();
    assert!(reported == [(9000, 20), (80, 1)] || reported == [(80, 1), (9000, 20)], "{reported:?}");
    let mut other = fixture.spec("other", &["serve", "9000"]);
    other.port_mappings = vec![PortMapping { port_count: 20, ..tcp(9000, 0) }];
    let other_first = fixture.run(&other).await.ports[0].host_port;
    let first =
        started.ports.iter().find(|port| port.port_count == 20).expect("the range is reported").host_port;
    assert!(first.abs_diff(other_first) >= 20, "{first} and {other_first} overlap");
}

async fn port_range_reachable(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "9002", "the third"]);
    spec.port_mappings = vec![PortMapping { port_count: 3, ..tcp(9000, 0) }];
    let started = fixture.run(&spec).await;
    let first = &started.ports[0];
    fixture
        .wait_for_response(&HostPort { host_port: first.host_port + 2, ..first.clone() }, "the third")
        .await;
}

async fn static_port(fixture: Fixture) {
    fixture.prepare().await;
    let port = free_port();
    let mut spec = fixture.spec("app", &["serve", "80", "static"]);
    spec.port_mappings = vec![tcp(80, port)];
    let started = fixture.run(&spec).await;
    assert_eq!(started.ports[0].host_port, port);
    fixture.wait_for_response(&started.ports[0], "static").await;
}

async fn port_conflict(fixture: Fixture) {
    fixture.prepare().await;
    let port = free_port();
    let mut first = fixture.spec("first", &["serve", "80"]);
    first.port_mappings = vec![tcp(80, port)];
    fixture.run(&first).await;
    let mut second = fixture.spec("second", &["serve", "80"]);
    second.port_mappings = vec![tcp(80, port)];
    fixture.runtime.create_container(&second).await.expect("create");
    let error = fixture.runtime.start_container(&second.id).await.expect_err("the port is in use");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}");
    assert!(error.message.contains(&port.to_string()), "{error}");
}

async fn port_freed(fixture: Fixture) {
    fixture.prepare().await;
    let port = free_port();
    for name in ["first", "second"] {
        let mut spec = fixture.spec(name, &["exit", "0"]);
        spec.port_mappings = vec![tcp(80, port)];
        fixture.run(&spec).await;
        fixture.wait_for_exit(&spec.id).await;
    }
}

async fn same_port_twice(fixture: Fixture) {
    fixture.prepare().await;
    for name in ["first", "second"] {
        let mut spec = fixture.spec(name, &["serve", "80", name]);
        spec.port_mappings = vec![tcp(80, 0)];
        let started = fixture.run(&spec).await;
        fixture.wait_for_response(&started.ports[0], name).await;
    }
}

async fn published_twice(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "80"]);
    spec.port_mappings = vec![tcp(80, 0), tcp(80, free_port())];
    let started = fixture.run(&spec).await;
    assert_eq!(started.ports.len(), 2, "{:?}", started.ports);
    assert_ne!(started.ports[0].host_port, started.ports[1].host_port);
}

async fn udp_and_tcp(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["serve", "80"]);
    spec.port_mappings = vec![tcp(80, 0), PortMapping { protocol: Protocol::Udp, ..tcp(80, 0) }];
    let started = fixture.run(&spec).await;
    let reported: Vec<_> = started.ports.iter().map(|port| (port.container_port, port.protocol)).collect();
    assert_eq!(reported, [(80, Protocol::Tcp), (80, Protocol::Udp)]);
}

async fn no_network(fixture: Fixture) {
    fixture.prepare_with(NetworkMode::None).await;
    assert_eq!(fixture.output_of(&fixture.spec("app", &["interfaces"])).await.1, "lo");
}

async fn own_network(fixture: Fixture) {
    fixture.prepare().await;
    let (_, output) = fixture.output_of(&fixture.spec("app", &["interfaces"])).await;
    assert_eq!(output.lines().filter(|name| *name != "lo").collect::<Vec<_>>(), ["eth0"]);
}

async fn host_network(fixture: Fixture) {
    fixture.prepare_with(NetworkMode::Host).await;
    let port = free_port();
    let mut spec = fixture.spec("app", &["serve", &port.to_string()]);
    spec.port_mappings = vec![tcp(port, port)];
    let started = fixture.run(&spec).await;
    let reported: Vec<_> =
        started.ports.iter().map(|reported| (reported.container_port, reported.host_port)).collect();
    assert_eq!(reported, [(port, port)]);
}

async fn host_port_reachable(fixture: Fixture) {
    fixture.prepare_with(NetworkMode::Host).await;
    let port = free_port();
    let mut spec = fixture.spec("app", &["serve", &port.to_string(), "from the host"]);
    spec.port_mappings = vec![tcp(port, port)];
    let started = fixture.run(&spec).await;
    fixture.wait_for_response(&started.ports[0], "from the host").await;
}
