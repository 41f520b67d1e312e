//! Tests the faults with UDP between two namespaces. Latency needs netem, and `cargo xtask latency` tests it.

use super::*;
use crate::netns::run_in_netns_of;
use crate::network::testing::Netns;
use barque_test_support::need::{Need, require};
use barque_test_support::wait::{self, TIMEOUT};
use std::process::Command;

fn in_an_hour() -> Instant {
    Instant::now() + Duration::from_hours(1)
}

struct Host {
    netns: Netns,
    faults: FaultNamespace,
    address: Ipv4Addr,
}

impl Host {
    fn shell(&self, script: &str) {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.netns.pid())).args(["sh", "-ec", script]);
        assert!(command.status().unwrap().success(), "{script}");
    }

    async fn bind(&self, port: u16) -> UdpSocket {
        let address = self.address;
        let bind = move || async move { Ok(UdpSocket::bind((address, port)).unwrap()) };

        let socket = run_in_netns_of(self.netns.pid(), bind).await.unwrap();
        socket.set_nonblocking(true).unwrap();
        socket
    }
}

/// Returns a task and its peer. Their neighbour entries are static, so a packet arrives before `send_to` returns.
fn connect() -> [Host; 2] {
    require(&[Need::Root, Need::Programs(&["ip", "nsenter"])]);

    let hosts = [1, 2].map(|number| {
        let netns = Netns::new();
        let faults = FaultNamespace::open(format!("/proc/{}/ns/net", netns.pid())).unwrap();
        Host { netns, faults, address: Ipv4Addr::new(10, 0, 0, number) }
    });

    hosts[0].shell(&format!("ip link add eth0 type veth peer name eth0 netns {}", hosts[1].netns.pid()));
    for (host, (own, other)) in hosts.iter().zip([(1, 2), (2, 1)]) {
        host.shell(&format!(
            "ip link set lo up; ip link set eth0 address 02:00:00:00:00:0{own} up; ip address add 10.0.0.{own}/24 dev eth0
            ip neighbour add 10.0.0.{other} lladdr 02:00:00:00:00:0{other} dev eth0"
        ));
    }
    hosts
}

/// Sends `count` packets, and returns how many arrive.
fn deliver(from: &UdpSocket, to: &UdpSocket, count: usize) -> usize {
    let send = |_: &usize| {
        let _ = from.send_to(b"x", to.local_addr().unwrap());
        to.recv(&mut [0]).is_ok()
    };
    (0..count).filter(send).count()
}

/// Returns sockets on port 7000 of both hosts, once the link carries packets.
async fn sockets(hosts: &[Host; 2]) -> [UdpSocket; 2] {
    let sockets = [hosts[0].bind(7000).await, hosts[1].bind(7000).await];
    let is_up = || deliver(&sockets[0], &sockets[1], 1) + deliver(&sockets[1], &sockets[0], 1) == 2;

    assert!(wait::blocking(TIMEOUT, is_up));
    sockets
}

fn everywhere(flows_percent: u32) -> Destinations {
    Destinations { included: vec![Ipv4Net::default()], excluded: Vec::new(), flows_percent }
}

#[tokio::test]
#[ignore = "ci: needs root and ip"]
async fn faults_drop_only_the_selected_packets() {
    let hosts = connect();
    let [task, peer] = &sockets(&hosts).await;
    let faults = &hosts[0].faults;
    let other_port = &hosts[0].bind(7001).await;

    let peers = || vec![Ipv4Net::from(hosts[1].address)];
    let blackhole =
        |protocol, is_egress, excluded| NetworkFault::Blackhole { protocol, port: 7000, is_egress, excluded };
    let loss = |destinations| NetworkFault::Loss { percent: 100, destinations };

    let zone = (0..4095).map(|number| Ipv4Net::from(Ipv4Addr::from_bits(0xac10_0000 + 2 * number)));
    let zone: Vec<Ipv4Net> = zone.chain(peers()).collect();

    // Each row has what arrives at the peer, at the task, at its other port, and from that port within the task.
    for (fault, expected) in [
        (NetworkFault::Isolation, [0, 0, 0, 1]),
        (NetworkFault::Unreachable(vec![(Protocol::Udp, task.local_addr().unwrap())]), [1, 0, 1, 0]),
        (NetworkFault::Unreachable(vec![(Protocol::Udp, "10.0.0.9:7000".parse().unwrap())]), [1, 1, 1, 1]),
        (NetworkFault::Unreachable(vec![(Protocol::Udp, "[::]:7001".parse().unwrap())]), [1, 1, 0, 1]),
        (blackhole(Protocol::Udp, false, Vec::new()), [1, 0, 1, 0]),
        (blackhole(Protocol::Udp, true, Vec::new()), [0, 1, 1, 0]),
        (blackhole(Protocol::Udp, true, peers()), [1, 1, 1, 0]),
        (blackhole(Protocol::Tcp, false, Vec::new()), [1, 1, 1, 1]),
        (loss(everywhere(100)), [0, 1, 1, 1]),
        (loss(Destinations { included: zone, ..everywhere(100) }), [0, 1, 1, 1]),
        (loss(Destinations { excluded: peers(), ..everywhere(100) }), [1, 1, 1, 1]),
        (
            loss(Destinations { included: vec!["10.0.1.0/24".parse().unwrap()], ..everywhere(100) }),
            [1, 1, 1, 1],
        ),
    ] {
        let observe = || {
            [(task, peer), (peer, task), (peer, other_port), (other_port, task)]
                .map(|(from, to)| deliver(from, to, 1))
        };

        faults.inject("test", fault.clone(), in_an_hour()).await.unwrap();
        assert_eq!(observe(), expected, "{fault:?}");
        assert_eq!(faults.faults().await.unwrap(), ["test"]);

        faults.remove("test").await.unwrap();
        assert_eq!(observe(), [1; 4], "{fault:?}");
    }
}

#[tokio::test]
#[ignore = "ci: needs root and ip"]
async fn loss_affects_a_share_of_packets_or_flows_and_is_invisible_to_the_sender() {
    let hosts = connect();
    let [task, peer] = &sockets(&hosts).await;
    let inject = |percent, destinations| {
        hosts[0].faults.inject("test", NetworkFault::Loss { percent, destinations }, in_an_hour())
    };

    // Overlapping networks must not drop twice. The bounds are seven standard deviations from the mean.
    let included = vec![Ipv4Net::default(), hosts[1].address.into()];
    inject(30, Destinations { included, ..everywhere(100) }).await.unwrap();
    let arrived = deliver(task, peer, 4000);
    assert!((2600..3000).contains(&arrived), "{arrived}");

    inject(100, everywhere(50)).await.unwrap();
    let mut counts = std::collections::BTreeSet::new();
    for port in 8000..8040 {
        counts.insert(deliver(&hosts[0].bind(port).await, peer, 10));
    }
    assert_eq!(counts, [0, 10].into());

    inject(100, everywhere(100)).await.unwrap();
    task.send_to(b"x", peer.local_addr().unwrap()).unwrap();
}

#[tokio::test]
#[ignore = "ci: needs root and ip"]
async fn kernel_ends_a_fault_at_its_deadline() {
    let hosts = connect();
    let [task, peer] = &sockets(&hosts).await;
    let faults = &hosts[0].faults;

    for fault in [NetworkFault::Isolation, NetworkFault::Loss { percent: 100, destinations: everywhere(100) }]
    {
        faults.inject("test", fault, Instant::now() + Duration::from_millis(200)).await.unwrap();

        assert!(wait::blocking(TIMEOUT, || deliver(task, peer, 1) == 1));
        assert_eq!(faults.faults().await.unwrap(), [""; 0]);
    }
}

#[tokio::test]
async fn host_network_is_never_impaired() {
    let host = FaultNamespace::open("/proc/self/ns/net").unwrap();
    let harmless = NetworkFault::Loss { percent: 0, destinations: everywhere(100) };

    assert!(matches!(host.inject("test", harmless, Instant::now()).await, Err(FaultError::HostNetwork)));
}
