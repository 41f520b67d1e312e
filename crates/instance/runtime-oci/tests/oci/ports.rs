//! Tests of published ports. With root, each test has its own host, whose firewall it may change.

mod fixture;

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};

use barque_runtime::Runtime;
use barque_runtime_oci::OciRuntime;
use barque_test_support::wait;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::world::*;
use fixture::*;

macro_rules! on_own_hosts {
    ($($name:ident),* $(,)?) => {
        vec![$((concat!("ports::", stringify!($name)), || Box::pin(async { on_own_host($name) }))),*]
    };
}

pub(crate) fn rootless_tests() -> Vec<(&'static str, Test)> {
    vec![("ports::proxy_serves_all_clients", || {
        Box::pin(async {
            proxy_serves_all_clients().await;
            Ok(())
        })
    })]
}

pub(crate) fn root_tests() -> Vec<(&'static str, Test)> {
    on_own_hosts![
        kernel_forwards_all_ipv4_clients,
        ipv6_clients_reach_every_address,
        response_in_flight_outlives_task,
        serves_many_clients,
        udp_flow_follows_mapping,
        bind_address_limits_clients,
        loopback_services_stay_private,
        rules_survive_restart_and_reload,
        dead_shim_leaves_no_rules,
    ]
}

fn nat_table() -> String {
    shell("nft list table ip barque0-ports 2>&1 || true")
}

/// The expected addresses are those that Docker Engine reports with its default settings.
async fn kernel_forwards_all_ipv4_clients(client: Netns) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 300).await;
    let neighbour = Server::start(&mut world, 0, 1).await;
    let children = children_of(world.shim_pid(&server.id.task));
    let proxy = children.into_iter().find(|pid| *pid != server.pid).unwrap();
    shell(&format!("kill -STOP {proxy}"));
    for bridge_netfilter in [0, 1] {
        // The parameter exists only with the module br_netfilter.
        let _ = std::fs::write("/proc/sys/net/bridge/bridge-nf-call-iptables", bridge_netfilter.to_string());
        for host in [HOST, HOST_SECOND] {
            assert_eq!(client.run(|| server.observed_peer(host)), CLIENT);
        }
        assert_eq!(server.observed_peer(HOST), HOST);
        assert_eq!(server.observed_peer("127.0.0.1"), GATEWAY);
        for (pid, host) in
            [server.pid, neighbour.pid].into_iter().flat_map(|pid| [(pid, HOST), (pid, GATEWAY)])
        {
            assert_eq!(Netns::of_process(pid).run(|| server.observed_peer(host)), GATEWAY);
        }
    }
    client.run(|| {
        assert_eq!(request(&mut connect(HOST, server.tcp + 299).unwrap()), format!("{CLIENT} 379"));
        assert_eq!(exchange(&udp_client(HOST, server.udp + 299)).unwrap(), format!("{CLIENT} 379"));
    });
    assert_eq!(TcpListener::bind((HOST, server.tcp)).unwrap_err().kind(), ErrorKind::AddrInUse);
    assert_eq!(UdpSocket::bind((HOST, server.udp)).unwrap_err().kind(), ErrorKind::AddrInUse);
    // The same port of another machine is not diverted.
    let elsewhere = client.run(|| TcpListener::bind((CLIENT, server.tcp)).unwrap());
    connect(CLIENT, server.tcp).unwrap();
    elsewhere.set_nonblocking(true).unwrap();
    wait::until_true("the other machine has the connection", async || elsewhere.accept().is_ok()).await;
    shell(&format!("kill -CONT {proxy}; iptables -I DOCKER-USER -p tcp -s {CLIENT} -j REJECT"));
    assert_eq!(client.run(|| connect(HOST, server.tcp)).unwrap_err().kind(), ErrorKind::ConnectionRefused);
}

async fn ipv6_clients_reach_every_address(client: Netns) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 1).await;
    for host in HOST_IPV6 {
        assert_eq!(client.run(|| server.observed_peer(host)), GATEWAY);
    }
    for host in ["::1", "127.0.0.2"] {
        assert_eq!(server.observed_peer(host), GATEWAY);
    }
}

async fn response_in_flight_outlives_task(client: Netns) {
    check_response_in_flight(|port| client.run(|| connect(HOST, port).unwrap())).await;
    check_response_in_flight(|port| connect("127.0.0.1", port).unwrap()).await;
    check_response_in_flight(|port| client.run(|| connect(HOST_IPV6[0], port).unwrap())).await;
    assert!(!nat_table().contains("elements"), "{}", nat_table());
}

/// The client starts to read only after the server has filled all buffers and its task has been removed.
async fn check_response_in_flight(connect: impl Fn(u16) -> TcpStream) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 1).await;
    let mut stream = connect(server.tcp);
    stream.write_all(b"fill").unwrap();
    assert_eq!(world.wait_for_exit(&server.id).await, (0, false));
    let sent: usize = world.text(&server.id).await[1].parse().unwrap();
    world.runtime.remove_sandbox(&server.id.task).await.unwrap();
    TcpListener::bind(("0.0.0.0", server.tcp)).expect("the port is free for the next task");
    assert_eq!(stream.read_to_end(&mut Vec::new()).unwrap(), sent);
}

async fn serves_many_clients(client: Netns) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 1).await;
    for host in [HOST, HOST_IPV6[0]] {
        client.run(|| check_many_clients(&server, host));
    }
    // With few descriptors the proxy must evict flows, and not drop the new ones.
    let children = children_of(world.shim_pid(&server.id.task));
    let proxy = children.into_iter().find(|pid| *pid != server.pid).unwrap();
    let proxy = rustix::process::Pid::from_raw(proxy.cast_signed());
    let limit = rustix::process::Rlimit { current: Some(64), maximum: Some(64) };
    rustix::process::prlimit(proxy, rustix::process::Resource::Nofile, limit).unwrap();
    client.run(|| {
        for _ in 0..200 {
            exchange(&udp_client(HOST_IPV6[1], server.udp)).unwrap();
        }
    });
}

fn check_many_clients(server: &Server, host: &str) {
    const CONNECTIONS: u64 = 5000;
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
    // The proxy needs two descriptors per connection.
    let open = (0..CONNECTIONS.min(hard / 3)).map(|_| {
        let mut stream = connect(host, server.tcp).unwrap();
        assert!(request(&mut stream).ends_with(" 80"));
        stream
    });
    drop(open.collect::<Vec<_>>());
    // The sockets stay open, so each has another port.
    let sockets: Vec<UdpSocket> = (0..1500).map(|_| udp_client(host, server.udp)).collect();
    for socket in &sockets {
        exchange(socket).unwrap();
    }
}

async fn proxy_serves_all_clients() {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 1).await;
    for host in ["127.0.0.1", "127.0.0.2", "::1"] {
        assert_eq!(server.observed_peer(host), GATEWAY);
    }
    check_response_in_flight(|port| connect("127.0.0.1", port).unwrap()).await;
    check_many_clients(&server, "127.0.0.1");
}

/// One client socket keeps sending while the port is unpublished, published, and published by another task.
async fn udp_flow_follows_mapping(client: Netns) {
    let mut world = World::new().await;
    // Conntrack is active only once the first rules exist.
    let other = Server::start(&mut world, 0, 1).await;
    let (socket, unrelated) = client.run(|| (udp_client(HOST, 5353), udp_client(HOST, other.udp)));
    exchange(&unrelated).unwrap();
    for _task in 0..2 {
        assert_eq!(exchange(&socket).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        let server = Server::start(&mut world, 5353, 1).await;
        assert_eq!(exchange(&socket).unwrap(), format!("{CLIENT} 80"));
        server.kill(&mut world).await;
    }
    let service = UdpSocket::bind((HOST, 5353)).unwrap();
    service.set_nonblocking(true).unwrap();
    socket.send(b"peer").unwrap();
    wait::until_true("the port's next owner receives the flow", async || service.recv(&mut [0; 8]).is_ok())
        .await;
    if let Ok(flows) = std::fs::read_to_string("/proc/thread-self/net/nf_conntrack") {
        assert!(flows.contains(&format!("dport={} ", other.udp)), "other flows are kept: {flows}");
    }
}

async fn bind_address_limits_clients(client: Netns) {
    let mut world = World::new().await;
    let mut servers = Vec::new();
    for address in [HOST_SECOND, "127.0.0.1"] {
        let mut config = config(world.path());
        config.publish_address = address.parse().unwrap();
        world.runtime = OciRuntime::open(config).await.unwrap();
        servers.push(Server::start(&mut world, 8080, 1).await);
    }
    assert_eq!(client.run(|| servers[0].observed_peer(HOST_SECOND)), CLIENT);
    assert_eq!(servers[1].observed_peer("127.0.0.1"), GATEWAY);
    for host in [HOST, HOST_IPV6[0]] {
        assert_eq!(client.run(|| connect(host, 8080)).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }
    let socket = client.run(|| {
        route_loopback_via(HOST, "wire");
        udp_client("127.0.0.1", 8080)
    });
    socket.send(b"peer").unwrap();
    // The server has answered the first datagram, if it received it, before it answers a later one.
    servers[1].observed_peer("127.0.0.1");
    socket.set_nonblocking(true).unwrap();
    assert_eq!(socket.recv(&mut [0; 64]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

/// Makes this namespace send packets for loopback addresses to another machine, as an attacker would.
fn route_loopback_via(gateway: &str, interface: &str) {
    shell(&format!(
        "ip address flush dev lo; echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
        ip route add 127.0.0.0/8 via {gateway} dev {interface}"
    ));
}

async fn loopback_services_stay_private(client: Netns) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 1).await;
    assert_eq!(server.observed_peer("127.0.0.1"), GATEWAY);
    let service = UdpSocket::bind("0.0.0.0:7000").unwrap();
    service.set_read_timeout(Some(TIMEOUT)).unwrap();
    let receive = || {
        let mut bytes = [0; 8];
        let length = service.recv(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    };
    let container = Netns::of_process(server.pid);
    let attackers = [(&client, HOST, "wire"), (&container, GATEWAY, "eth0")];
    let sockets = attackers.map(|(netns, gateway, interface)| {
        netns.run(|| {
            route_loopback_via(gateway, interface);
            (UdpSocket::bind("0.0.0.0:0").unwrap(), gateway)
        })
    });
    // The last change shows that the attack would succeed with `route_localnet`.
    let exposure = "echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet";
    for (change, first) in [("true", "public"), ("nft flush ruleset", "public"), (exposure, "private")] {
        shell(change);
        for (socket, gateway) in &sockets {
            socket.send_to(b"private", "127.0.0.1:7000").unwrap();
            socket.send_to(b"public", (*gateway, 7000)).unwrap();
            let received = receive();
            assert_eq!(received, first, "through {gateway} after `{change}`");
            if received == "private" {
                receive();
            }
        }
    }
}

async fn rules_survive_restart_and_reload(client: Netns) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 0, 1).await;
    let stopped = Server::start(&mut world, 8080, 1).await;
    let saved = world.path().join("saved.nft").display().to_string();
    shell(&format!("nft list table ip barque0-ports >{saved}"));
    let mut stream = client.run(|| connect(HOST, server.tcp).unwrap());
    stopped.kill(&mut world).await;
    world.restart().await;
    assert_eq!(request(&mut stream), format!("{CLIENT} 80"));
    let table = nat_table();
    assert!(!table.contains(" 8080"), "{table}");

    // A saved ruleset loads, and brings back the ports of the stopped task.
    shell(&format!("nft delete table ip barque0-ports; nft -f {saved}"));
    assert_eq!(server.observed_peer("127.0.0.1"), GATEWAY);
    wait::until_true("the stale ports are removed", async || !nat_table().contains(" 8080")).await;

    shell("nft flush ruleset; iptables -P FORWARD DROP");
    let is_restored = || {
        let rules = shell("iptables -S FORWARD");
        nat_table().contains("elements") && rules.contains("--ctstate DNAT") && rules.contains("-i barque0")
    };
    wait::until_true("the rules are restored", async || is_restored()).await;
    assert_eq!(client.run(|| server.observed_peer(HOST)), CLIENT);
    // The rule is still recognized after `iptables` has rewritten it.
    shell("iptables-save | iptables-restore; nft flush table ip barque0-ports");
    wait::until_true("the rules are restored", async || nat_table().contains("dnat")).await;
    assert_eq!(shell("iptables -S FORWARD").matches("--ctstate DNAT").count(), 1);
}

async fn dead_shim_leaves_no_rules(client: Netns) {
    let mut world = World::new().await;
    let server = Server::start(&mut world, 8080, 1).await;
    let other = Server::start(&mut world, 0, 1).await;
    let socket = client.run(|| udp_client(HOST, 8080));
    exchange(&socket).unwrap();
    kill(world.shim_pid(&server.id.task));
    world.wait_for_exit(&server.id).await;
    assert!(!nat_table().contains(" 8080"), "{}", nat_table());
    wait::until_true("the proxy has died with the shim", async || UdpSocket::bind((HOST, 8080)).is_ok())
        .await;
    assert_eq!(exchange(&socket).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_eq!(client.run(|| other.observed_peer(HOST)), CLIENT);
}
