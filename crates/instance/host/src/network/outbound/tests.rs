//! Tests outbound traffic through a host that drops forwarded packets by default.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use barque_test_support::need::{Need, require};
use ipnet::Ipv4Net;
use rtnetlink::LinkUnspec;

use crate::NetworkError;
use crate::netns::{link_index, netlink, run_in_netns_of, set_link};
use crate::network::Bridge;
use crate::network::BridgeConfig;
use crate::network::testing::setup_failed;
use crate::network::testing::{LINK, Netns, StateDir, create_link};

const HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const EXTERNAL: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);
const CONTAINER: Ipv4Addr = Ipv4Addr::new(10, 192, 0, 4);
const BRIDGE: &str = "barque9";
/// The relevant firewall changes that Docker makes.
const DOCKER: [&str; 4] =
    ["-P FORWARD DROP", "-N DOCKER-USER", "-A DOCKER-USER -j RETURN", "-I FORWARD -j DOCKER-USER"];

fn iptables(arguments: &str) -> Result<String, NetworkError> {
    let output = Command::new("iptables").args(arguments.split(' ')).output().map_err(setup_failed)?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

async fn configure_link(address: Ipv4Addr) -> Result<(), NetworkError> {
    let handle = netlink()?;
    let link = link_index(&handle, LINK).await?.unwrap();
    handle.address().add(link, IpAddr::V4(address), 24).execute().await.map_err(setup_failed)?;
    set_link(&handle, LinkUnspec::new_with_index(link).up()).await
}

/// Connects a container twice, as an agent and its successor would, and returns the firewall rules.
async fn set_up(container: u32, firewall: &[&str], state: PathBuf) -> Result<String, NetworkError> {
    configure_link(HOST).await?;
    for arguments in firewall {
        iptables(arguments)?;
    }
    for _agent in 0..2 {
        let config = BridgeConfig {
            name: BRIDGE.to_owned(),
            subnet: Ipv4Net::new_assert(Ipv4Addr::new(10, 192, 0, 0), 16),
            state: state.clone(),
            outbound: true,
            ..BridgeConfig::default()
        };
        Bridge::new(config).connect(container, "container", Some(CONTAINER)).await?;
    }
    iptables("-S")
}

/// Checks that outbound traffic is masqueraded and that the reply reaches the container.
async fn check(firewall: &'static [&'static str], chain: &str) {
    let external = Netns::new();
    let host = Netns::new();
    let container = Netns::new();
    let state = StateDir::new();
    create_link(host.pid(), external.pid()).await;
    let pid = container.pid();
    let path = state.path().to_owned();
    let rules = run_in_netns_of(host.pid(), move || set_up(pid, firewall, path)).await.unwrap();
    for direction in ["-i", "-o"] {
        let rule = format!("-A {chain} {direction} {BRIDGE} ");
        assert_eq!(rules.matches(&rule).count(), 1, "{rule}: {rules}");
    }
    let bind = |address| move || async move { UdpSocket::bind((address, 7)).map_err(setup_failed) };
    run_in_netns_of(external.pid(), || configure_link(EXTERNAL)).await.unwrap();
    let server = run_in_netns_of(external.pid(), bind(EXTERNAL)).await.unwrap();
    let client = run_in_netns_of(container.pid(), bind(CONTAINER)).await.unwrap();
    for socket in [&client, &server] {
        socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    }
    client.send_to(b"hello", (EXTERNAL, 7)).unwrap();
    let mut buffer = [0; 16];
    let (length, from) = server.recv_from(&mut buffer).unwrap();
    assert_eq!((&buffer[..length], from.ip()), (&b"hello"[..], IpAddr::V4(HOST)));
    server.send_to(b"ahoy", from).unwrap();
    let (length, _) = client.recv_from(&mut buffer).unwrap();
    assert_eq!(&buffer[..length], b"ahoy");
}

#[tokio::test]
#[ignore = "ci: needs root and iptables"]
async fn outbound_works_when_forwarding_is_dropped_by_default() {
    require(&[Need::Root, Need::Programs(&["iptables"])]);

    super::probe_masquerade().unwrap();
    check(&["-P FORWARD DROP"], "FORWARD").await;
    check(&DOCKER, "DOCKER-USER").await;
}
