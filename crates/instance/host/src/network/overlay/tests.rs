//! Tests with two linked hosts, simulated by network namespaces, and one task on each.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use barque_test_support::need::{Need, require};
use barque_test_support::wait;
use ipnet::Ipv4Net;
use rtnetlink::LinkUnspec;
use tokio::sync::watch;

use crate::netns::{link_index, netlink, run_in_netns_of, set_link};
use crate::network::filter::{Filter, TaskEndpoint as FilteredEndpoint};
use crate::network::testing::{LINK, Netns, StateDir, create_link, setup_failed};
use crate::network::{Bridge, BridgeConfig, OverlayStatus, PeerReachability, check_overlay};

const HOSTS: [Ipv4Addr; 2] = [Ipv4Addr::new(192, 0, 2, 1), Ipv4Addr::new(192, 0, 2, 2)];
const TASKS: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 190, 0, 4), Ipv4Addr::new(10, 190, 1, 4)];

/// Returns security groups that let `sg-front`, which contains the first task, reach `sg-back` on port 7.
fn security_groups() -> watch::Receiver<Option<Arc<SecurityGroups>>> {
    let peer = TrafficPeer::Group("sg-front".to_owned());
    let rule = TrafficRule { is_egress: false, traffic: Traffic::Ports(Protocol::Udp, 7, 7), peer };
    let groups = SecurityGroups {
        rules: BTreeMap::from([("sg-back".to_owned(), [rule].into())]),
        members: BTreeMap::from([("sg-front".to_owned(), Arc::new([TASKS[0]].into()))]),
        ..SecurityGroups::default()
    };
    watch::Sender::new(Some(Arc::new(groups))).subscribe()
}

/// Configures a host's link, connects a task to its bridge and adds the other host as an overlay peer.
async fn set_up(host: u32, task: u32, number: usize, state: PathBuf) {
    let work = move || async move {
        // Drop forwarded packets by default, as Docker does. Without `iptables` there is no such policy to
        // test.
        let _ = Command::new("iptables").args(["-P", "FORWARD", "DROP"]).status();
        let handle = netlink()?;
        let link = link_index(&handle, LINK).await?.unwrap();
        let address = handle.address().add(link, IpAddr::V4(HOSTS[number]), 24);
        address.execute().await.map_err(setup_failed)?;
        set_link(&handle, LinkUnspec::new_with_index(link).up()).await?;
        let config = BridgeConfig {
            name: "bqn0abe000016".to_owned(),
            subnet: Ipv4Net::new_assert(Ipv4Addr::new(10, 190, 0, 0), 16),
            state: state.clone(),
            outbound: false,
            ..BridgeConfig::default()
        };
        let bridge = Bridge::with_overlay(config, Some(Filter::new(&state, security_groups(), [])));
        // The first task is unfiltered.
        let groups = if number == 0 { Vec::new() } else { vec!["sg-back".to_owned()] };
        bridge.install_rules("task", FilteredEndpoint { address: TASKS[number], groups }).await?;
        bridge.connect(task, "task", Some(TASKS[number])).await?;
        let peers = super::OverlayPeers { source: None, hosts: BTreeSet::from([HOSTS[1 - number]]) };
        bridge.span(&peers, 0x0a_be00).await
    };
    run_in_netns_of(host, work).await.unwrap();
}

async fn socket(task: u32, address: Ipv4Addr, port: u16) -> UdpSocket {
    let bind = move || async move { UdpSocket::bind((address, port)).map_err(setup_failed) };
    run_in_netns_of(task, bind).await.unwrap()
}

#[tokio::test]
#[ignore = "ci: needs root"]
async fn tasks_on_two_hosts_communicate_as_groups_allow() {
    require(&[Need::Root]);

    let hosts = [Netns::new(), Netns::new()];
    let tasks = [Netns::new(), Netns::new()];
    let states = [StateDir::new(), StateDir::new()];
    create_link(hosts[0].pid(), hosts[1].pid()).await;
    for number in [0, 1] {
        let state = states[number].path().to_owned();
        set_up(hosts[number].pid(), tasks[number].pid(), number, state).await;
    }
    let client = socket(tasks[0].pid(), TASKS[0], 7).await;
    let closed = socket(tasks[1].pid(), TASKS[1], 8).await;
    let open = socket(tasks[1].pid(), TASKS[1], 7).await;
    open.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    // Send the blocked packet first, so that it would have arrived before the allowed one.
    client.send_to(b"psst", (TASKS[1], 8)).unwrap();
    client.send_to(b"hello", (TASKS[1], 7)).unwrap();
    let mut buffer = [0; 16];
    let (length, from) = open.recv_from(&mut buffer).unwrap();
    assert_eq!((&buffer[..length], from.ip()), (&b"hello"[..], IpAddr::V4(TASKS[0])));
    closed.set_nonblocking(true).unwrap();
    closed.recv_from(&mut buffer).unwrap_err();
}

#[tokio::test]
#[ignore = "ci: needs root, nft and ip"]
async fn probe_distinguishes_open_closed_and_blocked_ports() {
    require(&[Need::Root, Need::Programs(&["nft", "ip"])]);

    let hosts = [Netns::new(), Netns::new()];
    let tasks = [Netns::new(), Netns::new()];
    let states = [StateDir::new(), StateDir::new()];
    create_link(hosts[0].pid(), hosts[1].pid()).await;
    let shell = async |number: usize, script: &'static str| {
        let run =
            move || async move { Command::new("sh").args(["-ec", script]).status().map_err(setup_failed) };
        assert!(run_in_netns_of(hosts[number].pid(), run).await.unwrap().success(), "{script}");
    };
    let check = async |number: usize| {
        let config = BridgeConfig { state: states[number].path().to_owned(), ..BridgeConfig::default() };
        std::fs::write(config.state.join("bqn0abe000016.peers"), "192.0.2.1\n192.0.2.2\n").unwrap();
        run_in_netns_of(hosts[number].pid(), move || async move { check_overlay(&config).await })
            .await
            .unwrap()
    };
    let expected = |peer: usize, result| OverlayStatus::Available(BTreeMap::from([(HOSTS[peer], result)]));

    set_up(hosts[0].pid(), tasks[0].pid(), 0, states[0].path().to_owned()).await;
    shell(1, "ip address add 192.0.2.2/24 dev wire; ip link set wire up").await;
    // A new link drops packets until the kernel has processed its carrier, which it defers under load.
    let converge = async |number: usize, expected: OverlayStatus| {
        wait::until_true(&format!("host {number} reports {expected:?}"), async || {
            check(number).await == expected
        })
        .await;
    };
    converge(0, expected(1, PeerReachability::PortClosed)).await;
    converge(1, expected(0, PeerReachability::Replied)).await;

    shell(1, "ip address flush dev wire").await;
    set_up(hosts[1].pid(), tasks[1].pid(), 1, states[1].path().to_owned()).await;
    converge(0, expected(1, PeerReachability::Replied)).await;
    let block = "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; \
                 add rule ip t c udp dport 4789 drop'";
    shell(0, block).await;
    assert_eq!(check(0).await, expected(1, PeerReachability::Unreachable), "only the replies are dropped");
}

#[tokio::test]
#[ignore = "ci: needs root"]
async fn probe_detects_another_overlay() {
    require(&[Need::Root]);

    let host = Netns::new();
    let state = StateDir::new();
    let _other_overlay = socket(host.pid(), Ipv4Addr::UNSPECIFIED, 4789).await;
    let config = BridgeConfig { state: state.path().to_owned(), ..BridgeConfig::default() };
    let status = run_in_netns_of(host.pid(), move || async move { check_overlay(&config).await }).await;
    assert_eq!(status.unwrap(), OverlayStatus::PortTaken);
}
