//! A container asks the world, through a machine that passes nothing on by itself.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use ipnet::Ipv4Net;
use rtnetlink::LinkUnspec;

use crate::NetworkError;
use crate::netns::{index, inside, netlink, set};
use crate::network::Bridge;
use crate::network::BridgeConfig;
use crate::network::stage::setup_failed;
use crate::network::stage::{Place, State, WIRE, has_iptables, is_possible, lay_wire};

const MACHINE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const WORLD: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);
const CONTAINER: Ipv4Addr = Ipv4Addr::new(10, 192, 0, 4);
const BRIDGE: &str = "barque9";
/// What Docker does to a firewall, as far as it matters here.
const DOCKER: [&str; 4] =
    ["-P FORWARD DROP", "-N DOCKER-USER", "-A DOCKER-USER -j RETURN", "-I FORWARD -j DOCKER-USER"];

fn iptables(words: &str) -> Result<String, NetworkError> {
    let output = Command::new("iptables").args(words.split(' ')).output().map_err(setup_failed)?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

async fn lay_hold_of_wire(address: Ipv4Addr) -> Result<(), NetworkError> {
    let handle = netlink()?;
    let wire = index(&handle, WIRE).await?.unwrap();
    handle.address().add(wire, IpAddr::V4(address), 24).execute().await.map_err(setup_failed)?;
    set(&handle, LinkUnspec::new_with_index(wire).up()).await
}

/// Connects a container as an agent does, after another agent that is gone. Gives the rules of the firewall.
async fn set_up(container: u32, firewall: &[&str], state: PathBuf) -> Result<String, NetworkError> {
    lay_hold_of_wire(MACHINE).await?;
    for words in firewall {
        iptables(words)?;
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

/// The world hears the machine, and the container hears the answer.
async fn check(firewall: &'static [&'static str], chain: &str) {
    let (world, machine, container, state) = (Place::make(), Place::make(), Place::make(), State::make());
    lay_wire(machine.pid(), world.pid()).await;
    let (pid, path) = (container.pid(), state.path().to_owned());
    let rules = inside(machine.pid(), move || set_up(pid, firewall, path)).await.unwrap();
    for direction in ["-i", "-o"] {
        let rule = format!("-A {chain} {direction} {BRIDGE} ");
        assert_eq!(rules.matches(&rule).count(), 1, "{rule}: {rules}");
    }
    let bind = |address| move || async move { UdpSocket::bind((address, 7)).map_err(setup_failed) };
    inside(world.pid(), || lay_hold_of_wire(WORLD)).await.unwrap();
    let there = inside(world.pid(), bind(WORLD)).await.unwrap();
    let here = inside(container.pid(), bind(CONTAINER)).await.unwrap();
    for socket in [&here, &there] {
        socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    }
    here.send_to(b"hello", (WORLD, 7)).unwrap();
    let mut heard = [0; 16];
    let (length, from) = there.recv_from(&mut heard).unwrap();
    assert_eq!((&heard[..length], from.ip()), (&b"hello"[..], IpAddr::V4(MACHINE)));
    there.send_to(b"ahoy", from).unwrap();
    let (length, _) = here.recv_from(&mut heard).unwrap();
    assert_eq!(&heard[..length], b"ahoy");
}

#[tokio::test]
async fn containers_reach_the_world_through_a_machine_that_passes_nothing_on() {
    if !is_possible() {
        return;
    }
    super::masquerades().unwrap();
    if !has_iptables() {
        return;
    }
    check(&["-P FORWARD DROP"], "FORWARD").await;
    check(&DOCKER, "DOCKER-USER").await;
}
