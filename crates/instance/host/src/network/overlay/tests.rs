//! Two machines, played by network namespaces with a wire between them, and a task on each.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use ipnet::Ipv4Net;
use rtnetlink::LinkUnspec;
use tokio::sync::watch;

use crate::netns::{index, inside, netlink, set};
use crate::network::filter::{Filter, Place as Guarded};
use crate::network::stage::{Place, State, WIRE, is_possible, lay_wire, setup_failed};
use crate::network::{Bridge, BridgeConfig};

const MACHINES: [Ipv4Addr; 2] = [Ipv4Addr::new(192, 0, 2, 1), Ipv4Addr::new(192, 0, 2, 2)];
const TASKS: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 190, 0, 4), Ipv4Addr::new(10, 190, 1, 4)];

/// Lets tasks of the group `sg-back` be reached on port 7 by those of the group `sg-front`, of which there is the first one.
fn allowed() -> watch::Receiver<Option<Arc<SecurityGroups>>> {
    let peer = TrafficPeer::Group("sg-front".to_owned());
    let rule = TrafficRule { is_egress: false, traffic: Traffic::Ports(Protocol::Udp, 7, 7), peer };
    let groups = SecurityGroups {
        rules: BTreeMap::from([("sg-back".to_owned(), [rule].into())]),
        members: BTreeMap::from([("sg-front".to_owned(), Arc::new([TASKS[0]].into()))]),
    };
    watch::Sender::new(Some(Arc::new(groups))).subscribe()
}

/// Connects a machine with the wire, and a task with its bridge, which reaches to the other machine.
async fn set_up(machine: u32, task: u32, number: usize, state: PathBuf) {
    let work = move || async move {
        // As an Engine leaves it: the machine passes nothing on. Without the program there is nothing to be passed by.
        let _ = Command::new("iptables").args(["-P", "FORWARD", "DROP"]).status();
        let handle = netlink()?;
        let wire = index(&handle, WIRE).await?.unwrap();
        let address = handle.address().add(wire, IpAddr::V4(MACHINES[number]), 24);
        address.execute().await.map_err(setup_failed)?;
        set(&handle, LinkUnspec::new_with_index(wire).up()).await?;
        let config = BridgeConfig {
            name: "bqn0abe000016".to_owned(),
            subnet: Ipv4Net::new_assert(Ipv4Addr::new(10, 190, 0, 0), 16),
            state: state.clone(),
            outbound: false,
            ..BridgeConfig::default()
        };
        let bridge = Bridge::spanning(config, Some(Filter::new(&state, allowed(), [])));
        // The first task may be reached by everybody.
        let groups = if number == 0 { Vec::new() } else { vec!["sg-back".to_owned()] };
        bridge.guard("task", Guarded { address: TASKS[number], groups }).await?;
        bridge.connect(task, "task", Some(TASKS[number])).await?;
        bridge.span(&super::Span { source: None, others: BTreeSet::from([MACHINES[1 - number]]) }).await
    };
    inside(machine, work).await.unwrap();
}

async fn socket(task: u32, address: Ipv4Addr, port: u16) -> UdpSocket {
    let bind = move || async move { UdpSocket::bind((address, port)).map_err(setup_failed) };
    inside(task, bind).await.unwrap()
}

#[tokio::test]
async fn tasks_of_two_machines_reach_each_other_as_far_as_their_groups_allow() {
    if !is_possible() {
        return;
    }
    let (machines, tasks) = ([Place::make(), Place::make()], [Place::make(), Place::make()]);
    let states = [State::make(), State::make()];
    lay_wire(machines[0].pid(), machines[1].pid()).await;
    for number in [0, 1] {
        let state = states[number].path().to_owned();
        set_up(machines[number].pid(), tasks[number].pid(), number, state).await;
    }
    let one = socket(tasks[0].pid(), TASKS[0], 7).await;
    let closed = socket(tasks[1].pid(), TASKS[1], 8).await;
    let open = socket(tasks[1].pid(), TASKS[1], 7).await;
    open.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    // In this order, so that what was kept back would have arrived before.
    one.send_to(b"psst", (TASKS[1], 8)).unwrap();
    one.send_to(b"hello", (TASKS[1], 7)).unwrap();
    let mut heard = [0; 16];
    let (length, from) = open.recv_from(&mut heard).unwrap();
    assert_eq!((&heard[..length], from.ip()), (&b"hello"[..], IpAddr::V4(TASKS[0])));
    closed.set_nonblocking(true).unwrap();
    closed.recv_from(&mut heard).unwrap_err();
}
