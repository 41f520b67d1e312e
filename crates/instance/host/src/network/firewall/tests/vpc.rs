//! VPCs are isolated from each other and from the host, and hosts reach the default VPC.

mod prefix;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::ErrorKind;

use barque_runtime::{LocalVpc, ManagedInterface, SecurityGroups, Traffic, TrafficPeer, TrafficRule};

use super::*;
use crate::netns::run_in_netns;
use crate::network::namespace::Namespace;

/// The VPCs' range contains the hosts' own addresses.
const RANGE: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 0);
const FIRST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 4);
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 1);
const INTERFACE_ID: &str = "eni-01234567890abcdef";

fn interface(vpc: u64, address: Ipv4Addr) -> Interface {
    Interface { address, network: RANGE, prefix: 16, vpc: Some(vpc) }
}

fn rule(is_egress: bool, first: Ipv4Addr, prefix: u8) -> TrafficRule {
    TrafficRule { is_egress, traffic: Traffic::All, peer: TrafficPeer::Addresses(first, prefix) }
}

/// Returns the groups `open` and `closed`, and VPCs with these interfaces: VPC, address and whether it has egress.
fn settings(interfaces: &[(u64, Ipv4Addr, bool)]) -> SecurityGroups {
    let open = [false, true].map(|is_egress| rule(is_egress, Ipv4Addr::UNSPECIFIED, 0)).into();
    let rules = BTreeMap::from([("open".to_owned(), open), ("closed".to_owned(), BTreeSet::new())]);
    let mut groups = SecurityGroups { rules, ..SecurityGroups::default() };
    for &(vpc, address, has_egress) in interfaces {
        let local = LocalVpc { vni: 0xb010 + vpc as u32, ..LocalVpc::default() };
        groups.vpcs.entry(vpc << 8).or_insert(local).has_egress.insert(address, has_egress);
    }
    groups
}

impl Host {
    async fn apply(&self, groups: SecurityGroups) {
        let agent = self.agent.clone().unwrap();
        let apply = move || async move { agent.apply_security_groups(Arc::new(groups)).await };
        run_in_netns_of(self.netns.pid(), apply).await.unwrap();
    }

    /// Starts a task and returns its namespace and a socket in it.
    async fn start(&self, key: &str, interface: Interface, group: &str) -> (Netns, UdpSocket) {
        let agent = self.agent.clone().unwrap();
        let task = Netns::new();
        let key = TaskKey(key.to_owned());
        let interface = Interface { vpc: interface.vpc.map(|vpc| vpc << 8), ..interface };
        let attachment = Attachment { interface, security_groups: vec![group.to_owned()] };
        let pid = task.pid();
        run_in_netns_of(self.netns.pid(), move || async move { agent.connect(&key, attachment, pid).await })
            .await
            .unwrap();
        let socket = listen(File::open(format!("/proc/{pid}/ns/net")).unwrap()).await;
        (task, socket)
    }
}

/// Binds port 7 in a namespace.
async fn listen(namespace: File) -> UdpSocket {
    let bind = || async { UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 7)).map_err(setup_failed) };
    let socket = run_in_netns(namespace, bind).await.unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

#[track_caller]
fn assert_nothing_received(socket: &UdpSocket) {
    socket.set_nonblocking(true).unwrap();
    assert_eq!(socket.recv(&mut [0; 8]).unwrap_err().kind(), ErrorKind::WouldBlock);
    socket.set_nonblocking(false).unwrap();
}

/// Returns two hosts with agents. The second also has the address [`OUTSIDE`].
async fn hosts() -> [Host; 2] {
    let mut hosts = Host::pair().await;
    for host in &mut hosts {
        host.shell("iptables -P FORWARD DROP; echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter").await;
        host.start_agent().await;
        host.join(&[HOST, PEER]).await;
    }
    hosts[0].shell(&format!("ip route add default via {PEER}")).await;
    hosts[1].shell(&format!("ip address add {OUTSIDE}/32 dev lo")).await;
    hosts
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn equal_addresses_in_two_vpcs_reach_only_their_own() {
    require_firewall();

    let [host, peer] = hosts().await;
    host.apply(settings(&[(1, FIRST, false), (2, FIRST, false)])).await;
    peer.apply(settings(&[(1, PEER, false), (2, PEER, false)])).await;
    let clients = [
        host.start("a", interface(1, FIRST), "open").await,
        host.start("b", interface(2, FIRST), "open").await,
    ];
    let servers = [
        peer.start("a", interface(1, PEER), "open").await,
        peer.start("b", interface(2, PEER), "open").await,
    ];
    for number in [0, 1, 0] {
        assert_eq!(exchange(&clients[number].1, &servers[number].1, PEER), FIRST.to_string());
    }
    clients.iter().chain(&servers).for_each(|(_, socket)| assert_nothing_received(socket));

    let agent = host.agent.clone().unwrap();
    let disconnect = move || async move { agent.disconnect(&TaskKey("a".to_owned())).await };
    run_in_netns_of(host.netns.pid(), disconnect).await.unwrap();
    let mut namespaces = Namespace::list(&host.config.state);
    namespaces.sort();
    assert_eq!(namespaces, ["bqn0abe000016", "bqv000000000200", "bqv000000000200-router"]);
    let (_task, again) = host.start("c", interface(1, FIRST), "open").await;
    exchange(&again, &servers[0].1, PEER);
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn egress_needs_a_route_and_excludes_the_default_vpc() {
    require_firewall();

    let [host, peer] = hosts().await;
    let second = Ipv4Addr::new(192, 0, 2, 5);
    host.apply(settings(&[(1, FIRST, true), (1, second, false)])).await;
    let (_task, routed) = host.start("a", interface(1, FIRST), "open").await;
    let (_task, isolated) = host.start("b", interface(1, second), "open").await;
    let outside = bind(&peer.netns, OUTSIDE).await;
    exchange(&isolated, &routed, FIRST);
    isolated.send_to(b"blocked", outside.local_addr().unwrap()).unwrap();
    assert_eq!(exchange(&routed, &outside, OUTSIDE), HOST.to_string());

    host.apply(settings(&[(1, FIRST, false), (1, second, true)])).await;
    routed.send_to(b"blocked", outside.local_addr().unwrap()).unwrap();
    exchange(&isolated, &outside, OUTSIDE);

    let (_task, default) =
        host.start("c", Interface { address: TASK, network: NETWORK, prefix: 16, vpc: None }, "open").await;
    exchange(&default, &outside, OUTSIDE);
    isolated.send_to(b"blocked", (TASK, 7)).unwrap();
    exchange(&isolated, &outside, OUTSIDE);
    assert_nothing_received(&default);
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn managed_interface_is_filtered_and_outlives_the_agent() {
    require_firewall();

    let [mut host, peer] = hosts().await;
    let with_groups = |groups: &[&str]| {
        let managed = ManagedInterface {
            interface: interface(1 << 8, FIRST),
            security_groups: groups.iter().map(|id| (*id).to_owned()).collect(),
        };
        let interfaces = BTreeMap::from([(INTERFACE_ID.to_owned(), managed)]);
        SecurityGroups { interfaces, ..settings(&[(1, FIRST, false)]) }
    };
    host.apply(with_groups(&["open"])).await;
    peer.apply(settings(&[(1, PEER, false)])).await;
    let (_task, task) = peer.start("a", interface(1, PEER), "open").await;
    host.start_agent().await;
    let path = host.agent.as_ref().unwrap().interface_namespace(INTERFACE_ID).unwrap();
    let node = listen(File::open(&path).unwrap()).await;
    assert_eq!(exchange(&node, &task, PEER), FIRST.to_string());

    host.apply(with_groups(&["closed"])).await;
    node.send_to(b"blocked", (PEER, 7)).unwrap();
    host.apply(with_groups(&[])).await;
    exchange(&node, &task, PEER);

    host.start_agent().await;
    host.apply(settings(&[])).await;
    assert_eq!(Namespace::list(&host.config.state), ["bqn0abe000016"]);
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn hosts_and_bridge_containers_reach_remote_tasks_as_groups_allow() {
    require_firewall();

    let [host, peer] = hosts().await;
    let mut groups = settings(&[]);
    groups.rules.insert("vpc".to_owned(), [rule(false, NETWORK, 16)].into());
    peer.apply(groups).await;
    let in_default = |address| Interface { address, network: NETWORK, prefix: 16, vpc: None };
    let closed_address = Ipv4Addr::new(10, 190, 0, 5);
    let (_task, open) = peer.start("a", in_default(TASK), "vpc").await;
    let (_task, closed) = peer.start("b", in_default(closed_address), "closed").await;
    for node in [&host, &peer] {
        let container = node.start_container().await;
        for client in [bind(&node.netns, Ipv4Addr::UNSPECIFIED).await, bind(&container, CONTAINER).await] {
            client.send_to(b"blocked", (closed_address, 7)).unwrap();
            exchange(&client, &open, TASK);
        }
    }
    assert_nothing_received(&closed);

    let config = host.config.clone();
    run_in_netns_of(host.netns.pid(), move || async move { crate::network::remove_all(&config).await })
        .await
        .unwrap();
    assert_eq!(host.shell("ip rule").await.lines().count(), 3);
}
