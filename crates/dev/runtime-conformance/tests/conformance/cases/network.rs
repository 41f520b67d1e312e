//! Networks and published ports.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};

use barque_runtime::{HostPort, NetworkMode, PortMapping, Protocol, RuntimeErrorKind};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::bench::{Bench, tcp};
use crate::case::cases;

cases! {
    "a dynamic port is published and told" => Life, dynamic_port;
    "a published port answers" => Process, port_answers;
    "ports in a row get ports of the host in a row" => Life, row;
    "each port of a row leads to its own" => Process, row_answers;
    "a static port is published as asked" => Process, static_port;
    "a static port in use is CannotStartContainerError" => Life, port_conflict;
    "a port is free again when its container has ended" => Life, port_freed;
    "two containers of a task both listen on 80" => Process, same_port_twice;
    "one container port may be published twice" => Life, published_twice;
    "UDP and TCP of one number are two ports" => Life, udp_and_tcp;
    "without a network there is loopback only" => Process, no_network;
    "behind the bridge there is an interface of one's own" => Process, own_network;
    "with the host's network ports are told as they are" => Life, host_network;
    "with the host's network a port answers" => Process, host_answers;
}

async fn page(port: &HostPort) -> Result<String, std::io::Error> {
    let host = if port.bind_ip == "0.0.0.0" { "127.0.0.1" } else { port.bind_ip.as_str() };
    let mut stream = TcpStream::connect((host, port.host_port)).await?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default())
}

impl Bench {
    async fn answers(&self, port: &HostPort, expected: &str) {
        self.until(&format!("{port:?} answers {expected:?}"), || async {
            page(port).await.ok().filter(|body| body == expected)
        })
        .await;
    }
}

/// A port that is free at this moment.
pub(super) fn free_port() -> u16 {
    // Below the dynamic ports, and each number once: while one is free for a moment, no other case may be given it.
    static NEXT: AtomicU16 = AtomicU16::new(20_000);
    loop {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        assert!(number < 30_000, "no port is free");
        if TcpListener::bind(("0.0.0.0", number)).is_ok() {
            return number;
        }
    }
}

async fn dynamic_port(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "80"]);
    spec.port_mappings = vec![tcp(80, 0), tcp(81, 0)];
    let started = bench.run(&spec).await;
    let told: Vec<_> = started.ports.iter().map(|port| (port.container_port, port.protocol)).collect();
    assert_eq!(told, [(80, Protocol::Tcp), (81, Protocol::Tcp)]);
    assert_ne!(started.ports[0].host_port, started.ports[1].host_port);
    assert!(started.ports.iter().all(|port| port.host_port >= 1024), "{:?}", started.ports);
    assert_eq!(bench.observed(&spec.id).await.expect("listed").ports, started.ports);
}

async fn port_answers(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "80", "from the container"]);
    spec.port_mappings = vec![tcp(80, 0)];
    let started = bench.run(&spec).await;
    bench.answers(&started.ports[0], "from the container").await;
}

async fn row(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "9000"]);
    spec.port_mappings = vec![PortMapping { port_count: 20, ..tcp(9000, 0) }, tcp(80, 0)];
    let started = bench.run(&spec).await;
    let told: Vec<_> = started.ports.iter().map(|port| (port.container_port, port.port_count)).collect();
    assert!(told == [(9000, 20), (80, 1)] || told == [(80, 1), (9000, 20)], "{told:?}");
    let mut other = bench.spec("other", &["serve", "9000"]);
    other.port_mappings = vec![PortMapping { port_count: 20, ..tcp(9000, 0) }];
    let others = bench.run(&other).await.ports[0].host_port;
    let first = started.ports.iter().find(|port| port.port_count == 20).expect("it is told").host_port;
    assert!(first.abs_diff(others) >= 20, "{first} and {others} overlap");
}

async fn row_answers(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "9002", "the third"]);
    spec.port_mappings = vec![PortMapping { port_count: 3, ..tcp(9000, 0) }];
    let started = bench.run(&spec).await;
    let first = &started.ports[0];
    bench.answers(&HostPort { host_port: first.host_port + 2, ..first.clone() }, "the third").await;
}

async fn static_port(bench: Bench) {
    bench.prepare().await;
    let port = free_port();
    let mut spec = bench.spec("app", &["serve", "80", "static"]);
    spec.port_mappings = vec![tcp(80, port)];
    let started = bench.run(&spec).await;
    assert_eq!(started.ports[0].host_port, port);
    bench.answers(&started.ports[0], "static").await;
}

async fn port_conflict(bench: Bench) {
    bench.prepare().await;
    let port = free_port();
    let mut first = bench.spec("first", &["serve", "80"]);
    first.port_mappings = vec![tcp(80, port)];
    bench.run(&first).await;
    let mut second = bench.spec("second", &["serve", "80"]);
    second.port_mappings = vec![tcp(80, port)];
    bench.runtime.create_container(&second).await.expect("create");
    let error = bench.runtime.start_container(&second.id).await.expect_err("the port is taken");
    assert_eq!(error.kind, RuntimeErrorKind::CannotStartContainer, "{error}");
    assert!(error.message.contains(&port.to_string()), "{error}");
}

async fn port_freed(bench: Bench) {
    bench.prepare().await;
    let port = free_port();
    for name in ["first", "second"] {
        let mut spec = bench.spec(name, &["exit", "0"]);
        spec.port_mappings = vec![tcp(80, port)];
        bench.run(&spec).await;
        bench.ended(&spec.id).await;
    }
}

async fn same_port_twice(bench: Bench) {
    bench.prepare().await;
    for name in ["first", "second"] {
        let mut spec = bench.spec(name, &["serve", "80", name]);
        spec.port_mappings = vec![tcp(80, 0)];
        let started = bench.run(&spec).await;
        bench.answers(&started.ports[0], name).await;
    }
}

async fn published_twice(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "80"]);
    spec.port_mappings = vec![tcp(80, 0), tcp(80, free_port())];
    let started = bench.run(&spec).await;
    assert_eq!(started.ports.len(), 2, "{:?}", started.ports);
    assert_ne!(started.ports[0].host_port, started.ports[1].host_port);
}

async fn udp_and_tcp(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["serve", "80"]);
    spec.port_mappings = vec![tcp(80, 0), PortMapping { protocol: Protocol::Udp, ..tcp(80, 0) }];
    let started = bench.run(&spec).await;
    let told: Vec<_> = started.ports.iter().map(|port| (port.container_port, port.protocol)).collect();
    assert_eq!(told, [(80, Protocol::Tcp), (80, Protocol::Udp)]);
}

async fn no_network(bench: Bench) {
    bench.prepare_with(NetworkMode::None).await;
    assert_eq!(bench.output_of(&bench.spec("app", &["interfaces"])).await.1, "lo");
}

async fn own_network(bench: Bench) {
    bench.prepare().await;
    let (_, output) = bench.output_of(&bench.spec("app", &["interfaces"])).await;
    assert_eq!(output.lines().filter(|name| *name != "lo").collect::<Vec<_>>(), ["eth0"]);
}

async fn host_network(bench: Bench) {
    bench.prepare_with(NetworkMode::Host).await;
    let port = free_port();
    let mut spec = bench.spec("app", &["serve", &port.to_string()]);
    spec.port_mappings = vec![tcp(port, port)];
    let started = bench.run(&spec).await;
    let told: Vec<_> = started.ports.iter().map(|told| (told.container_port, told.host_port)).collect();
    assert_eq!(told, [(port, port)]);
}

async fn host_answers(bench: Bench) {
    bench.prepare_with(NetworkMode::Host).await;
    let port = free_port();
    let mut spec = bench.spec("app", &["serve", &port.to_string(), "from the host"]);
    spec.port_mappings = vec![tcp(port, port)];
    let started = bench.run(&spec).await;
    bench.answers(&started.ports[0], "from the host").await;
}
