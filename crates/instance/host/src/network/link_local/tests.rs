//! Tests the filter against a simulated host that has the addresses of the metadata services itself.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::process::Command;

use barque_runtime::METADATA_ADDR;
use barque_test_support::need::{Need, require};
use barque_test_support::wait::TIMEOUT;
use ipnet::Ipv4Net;

use super::*;
use crate::netns::run_in_netns_of;
use crate::network::testing::{Netns, StateDir, setup_failed};
use crate::network::{Bridge, BridgeConfig};

const BRIDGE: &str = "barque9";
const CONTAINER: Ipv4Addr = Ipv4Addr::new(10, 192, 0, 4);
/// The addresses of the host, and whether a filtered container may reach them. The last one marks the end.
const DESTINATIONS: [(&str, bool); 7] = [
    ("169.254.169.254", false),
    ("169.254.0.23", false),
    ("100.100.100.200", false),
    ("fd00:ec2::254", false),
    ("169.254.192.1", true),
    ("fd00:ec3::254", true),
    ("100.100.100.201", true),
];

async fn ip(netns: &Netns, arguments: String) {
    let run =
        move || async move { Command::new("ip").args(arguments.split(' ')).output().map_err(setup_failed) };
    let output = run_in_netns_of(netns.pid(), run).await.unwrap();
    assert!(output.status.success(), "{output:?}");
}

async fn bind(netns: &Netns, address: SocketAddr) -> UdpSocket {
    let bind = move || async move { UdpSocket::bind(address).map_err(setup_failed) };
    let socket = run_in_netns_of(netns.pid(), bind).await.unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

/// Returns a host and a container that is connected to it with IPv4 and IPv6.
async fn connect(state: &StateDir, blocks_link_local: bool) -> (Netns, Netns) {
    let host = Netns::new();
    let container = Netns::new();
    let config = BridgeConfig {
        name: BRIDGE.to_owned(),
        subnet: Ipv4Net::new_assert(Ipv4Addr::new(10, 192, 0, 0), 16),
        state: state.path().to_owned(),
        outbound: false,
        blocks_link_local,
        ..BridgeConfig::default()
    };
    let pid = container.pid();
    let connect = move || async move { Bridge::new(config).connect(pid, "container", Some(CONTAINER)).await };
    run_in_netns_of(host.pid(), connect).await.unwrap();

    for (address, _) in DESTINATIONS {
        let flags = if address.contains(':') { " nodad" } else { "" };
        ip(&host, format!("address add {address} dev {BRIDGE}{flags}")).await;
    }
    ip(&container, "address add fd00::4/16 dev eth0 nodad".to_owned()).await;
    ip(&container, format!("address add {} dev lo", METADATA_ADDR.ip())).await;
    (host, container)
}

/// Returns the destinations that a datagram from the container reaches.
async fn reached(host: &Netns, container: &Netns, port: u16) -> Vec<&'static str> {
    let any = IpAddr::from([0_u16; 8]);
    let client = bind(container, (any, 0).into()).await;
    let mut servers = Vec::new();
    for (address, is_allowed) in DESTINATIONS {
        let destination = SocketAddr::new(address.parse().unwrap(), port);
        servers.push((address, is_allowed || port == 53, bind(host, destination).await));
        // The container's own filter fails the call, and that of the bridge drops the packet silently.
        let _ = client.send_to(b"hello", destination);
    }

    // The allowed datagrams were sent last, so the others have arrived before them, if at all.
    servers.reverse();
    servers.retain(|(_, is_allowed, server)| {
        server.set_nonblocking(!is_allowed).unwrap();
        server.recv(&mut [0; 8]).is_ok()
    });
    servers.iter().rev().map(|(address, ..)| *address).collect()
}

async fn assert_filtered(host: &Netns, container: &Netns) {
    let allowed: Vec<_> =
        DESTINATIONS.iter().filter(|(_, is_allowed)| *is_allowed).map(|(address, _)| *address).collect();
    assert_eq!(reached(host, container, 53).await.len(), DESTINATIONS.len());
    assert_eq!(reached(host, container, 80).await, allowed);

    let endpoint = bind(container, METADATA_ADDR.into()).await;
    endpoint.send_to(b"hello", METADATA_ADDR).unwrap();
    endpoint.recv(&mut [0; 8]).unwrap();
}

#[tokio::test]
#[ignore = "ci: needs root and ip"]
async fn container_reaches_its_agent_but_no_metadata_service() {
    require(&[Need::Root, Need::Programs(&["ip"])]);

    let state = StateDir::new();
    let (host, container) = connect(&state, true).await;
    assert_filtered(&host, &container).await;
}

#[tokio::test]
#[ignore = "ci: needs root and ip"]
async fn container_of_another_runtime_is_filtered_at_its_bridge_and_then_inside() {
    require(&[Need::Root, Need::Programs(&["ip"])]);

    let state = StateDir::new();
    let (host, container) = connect(&state, false).await;
    run_in_netns_of(host.pid(), || block_link_local_from_bridge(BRIDGE)).await.unwrap();
    assert_filtered(&host, &container).await;

    let remove = || async {
        unblock();
        Ok(())
    };
    run_in_netns_of(host.pid(), remove).await.unwrap();
    assert_eq!(reached(&host, &container, 53).await, reached(&host, &container, 80).await);

    block_link_local_from_process(container.pid()).await.unwrap();
    assert_filtered(&host, &container).await;
}
