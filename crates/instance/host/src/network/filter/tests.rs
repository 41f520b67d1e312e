//! What the rules say, and what the kernel makes of them, with tasks played by network namespaces.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::io::{Read, Write as _};
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use expect_test::{Expect, expect};
use ipnet::Ipv4Net;
use rtnetlink::RouteMessageBuilder;
use tokio::sync::watch;

use super::ruleset::{Place, Ruleset};
use super::{BRIDGE_HOOKS, Filter, leave_out_bridges, probe, sample};
use crate::NetworkError;
use crate::netns::{in_new, index, inside, netlink};
use crate::network::stage::setup_failed;
use crate::network::{Bridge, BridgeConfig, stage};

const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 1);
const WEB: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 4);
const FRIEND: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 5);
const STRANGER: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 6);
/// How long something that does not come through is waited for: what does takes far less.
const SILENCE: Duration = Duration::from_millis(400);
const PATIENCE: Duration = Duration::from_secs(10);

fn tcp(port: u16, peer: TrafficPeer) -> TrafficRule {
    TrafficRule { is_egress: false, traffic: Traffic::Ports(Protocol::Tcp, port, port), peer }
}

fn group(id: &str) -> TrafficPeer {
    TrafficPeer::Group(id.to_owned())
}

fn show(ruleset: &Ruleset) -> String {
    let mut text = String::new();
    for (port, of) in &ruleset.ports {
        let chains = of.chains.as_ref().map_or_else(|| "anything".to_owned(), |chains| chains.join(" "));
        writeln!(text, "{port} {} {chains}", of.address).unwrap();
    }
    for (name, rules) in &ruleset.chains {
        writeln!(text, "{name}").unwrap();
        for rule in rules {
            writeln!(text, "  {rule}").unwrap();
        }
    }
    for (name, members) in &ruleset.sets {
        writeln!(text, "{name} {members:?}").unwrap();
    }
    text
}

fn check(places: &[(&str, Ipv4Addr, &[&str])], groups: &SecurityGroups, expected: Expect) {
    let place = |(port, address, groups): &(&str, Ipv4Addr, &[&str])| {
        let groups = groups.iter().map(|id| (*id).to_owned()).collect();
        ((*port).to_owned(), Place { address: *address, groups })
    };
    let places: BTreeMap<_, _> = places.iter().map(place).collect();
    expected.assert_eq(&show(&Ruleset::of(&places, groups)));
}

#[test]
fn tasks_of_the_same_groups_share_their_rules() {
    let everybody = || TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0);
    let out = TrafficRule { is_egress: true, traffic: Traffic::All, peer: everybody() };
    let groups = SecurityGroups {
        rules: BTreeMap::from([
            ("sg-a".to_owned(), [tcp(80, everybody()), tcp(22, group("sg-b")), out].into()),
            ("sg-b".to_owned(), [tcp(80, everybody())].into()),
        ]),
        members: BTreeMap::from([("sg-b".to_owned(), Arc::new([WEB].into()))]),
    };
    check(
        &[
            ("bq1", WEB, &["sg-b", "sg-a"]),
            ("bq2", FRIEND, &["sg-a", "sg-b"]),
            ("bq3", STRANGER, &[]),
            ("bq4", GATEWAY, &["sg-unknown"]),
        ],
        &groups,
        expect![[r#"
            bq1 10.191.0.4 in-a-b out-a-b
            bq2 10.191.0.5 in-a-b out-a-b
            bq3 10.191.0.6 anything
            bq4 10.191.0.1 in-unknown out-unknown
            in-a-b
              tcp dport 22-22 ip saddr @sg-b accept
              tcp dport 80-80 ip saddr 0.0.0.0/0 accept
            in-unknown
            out-a-b
              ip daddr 0.0.0.0/0 accept
            out-unknown
            sg-b {10.191.0.4}
        "#]],
    );
}

/// Tasks on a machine, each a network namespace.
struct Machine {
    machine: stage::Place,
    tasks: BTreeMap<Ipv4Addr, stage::Place>,
    state: stage::State,
    allowed: watch::Sender<Option<Arc<SecurityGroups>>>,
}

impl Machine {
    fn make() -> Self {
        let task = |address| (address, stage::Place::make());
        Self {
            machine: stage::Place::make(),
            tasks: [WEB, FRIEND, STRANGER].map(task).into(),
            state: stage::State::make(),
            allowed: watch::Sender::new(None),
        }
    }

    fn places() -> Vec<(String, Place)> {
        let place = |(address, groups): (Ipv4Addr, &[&str])| {
            (
                address.to_string(),
                Place { address, groups: groups.iter().map(|id| (*id).to_owned()).collect() },
            )
        };
        let (web, friend): (&[&str], &[&str]) = (&["sg-web"], &["sg-friend"]);
        [(WEB, web), (FRIEND, friend), (STRANGER, &[])].map(place).into()
    }

    /// The bridge as an agent makes it; an earlier one may have left tasks.
    fn bridge(&self, tasks: Vec<(String, Place)>) -> Bridge {
        let state: PathBuf = self.state.path().to_owned();
        let filter = Filter::new(&state, self.allowed.subscribe(), tasks);
        let subnet = Ipv4Net::new_assert(Ipv4Addr::new(10, 191, 0, 0), 16);
        let config = BridgeConfig {
            name: "bqn0abf000016".to_owned(),
            subnet,
            state,
            outbound: false,
            blocks_instance_metadata: true,
        };
        Bridge::spanning(config, Some(filter))
    }

    /// Does with a bridge what an agent on the machine does.
    async fn with<F>(&self, bridge: &Arc<Bridge>, work: impl FnOnce(Arc<Bridge>) -> F + Send + 'static)
    where
        F: Future<Output = Result<(), NetworkError>>,
    {
        let bridge = Arc::clone(bridge);
        inside(self.machine.pid(), move || work(bridge)).await.unwrap();
    }

    async fn connect(&self, bridge: &Arc<Bridge>) {
        for (task, place) in Self::places() {
            let (pid, address) = (self.tasks[&place.address].pid(), place.address);
            self.with(bridge, move |bridge| async move {
                bridge.guard(&task, place).await?;
                bridge.connect(pid, &task, Some(address)).await
            })
            .await;
        }
    }

    /// From now on the task WEB may be reached so.
    async fn allow(&self, bridge: &Arc<Bridge>, rules: &[TrafficRule], friends: &[Ipv4Addr]) {
        let anything = TrafficRule {
            is_egress: true,
            traffic: Traffic::All,
            peer: TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0),
        };
        let groups = SecurityGroups {
            rules: BTreeMap::from([
                ("sg-web".to_owned(), rules.iter().cloned().chain([anything.clone()]).collect()),
                ("sg-friend".to_owned(), [anything].into()),
            ]),
            members: BTreeMap::from([(
                "sg-friend".to_owned(),
                Arc::new(BTreeSet::from_iter(friends.to_vec())),
            )]),
        };
        self.allowed.send_replace(Some(Arc::new(groups)));
        self.with(bridge, |bridge| async move { bridge.follow().await }).await;
    }

    async fn listen(&self, task: Ipv4Addr, port: u16) -> TcpListener {
        let listen = move || async move { TcpListener::bind((task, port)).map_err(setup_failed) };
        inside(self.tasks[&task].pid(), listen).await.unwrap()
    }

    async fn datagrams(&self, task: Ipv4Addr, address: Ipv4Addr) -> UdpSocket {
        let bind = move || async move { UdpSocket::bind((address, 7)).map_err(setup_failed) };
        let socket = inside(self.tasks[&task].pid(), bind).await.unwrap();
        socket.set_read_timeout(Some(SILENCE)).unwrap();
        socket
    }

    async fn dial(&self, from: Ipv4Addr, port: u16, patience: Duration) -> std::io::Result<TcpStream> {
        let pid = if from == GATEWAY { self.machine.pid() } else { self.tasks[&from].pid() };
        let dial = move || async move { Ok(TcpStream::connect_timeout(&(WEB, port).into(), patience)) };
        inside(pid, dial).await.unwrap()
    }

    /// A bridge takes a moment to serve a new port, in which packets are lost and sent again.
    async fn reaches(&self, from: Ipv4Addr, port: u16) -> bool {
        self.dial(from, port, PATIENCE).await.is_ok()
    }

    async fn is_kept_out(&self, from: Ipv4Addr, port: u16) -> bool {
        self.dial(from, port, SILENCE).await.is_err()
    }
}

#[tokio::test]
async fn only_what_a_rule_allows_comes_through_now() {
    if !stage::is_possible() {
        return;
    }
    probe().unwrap();
    let machine = Machine::make();
    let bridge = Arc::new(machine.bridge(Vec::new()));
    machine.allow(&bridge, &[tcp(80, group("sg-friend"))], &[FRIEND]).await;
    machine.connect(&bridge).await;
    let (web, _other) = (machine.listen(WEB, 80).await, machine.listen(WEB, 81).await);
    assert!(machine.reaches(FRIEND, 80).await);
    assert!(machine.is_kept_out(FRIEND, 81).await, "no rule is about this port");
    assert!(machine.is_kept_out(STRANGER, 80).await, "it is in no group that a rule names");
    assert!(machine.is_kept_out(GATEWAY, 80).await, "nor is the machine");

    // Another task joins the group, and a rule comes for the machine.
    let from_machine = tcp(81, TrafficPeer::Addresses(GATEWAY, 32));
    machine.allow(&bridge, &[tcp(80, group("sg-friend")), from_machine], &[FRIEND, STRANGER]).await;
    assert!(machine.reaches(STRANGER, 80).await && machine.reaches(GATEWAY, 81).await);

    // What was allowed and is not any more ends, while the task's own connections go on.
    while web.accept().unwrap().1.ip() != IpAddr::V4(STRANGER) {}
    let mut open = machine.dial(FRIEND, 80, PATIENCE).await.unwrap();
    let (mut accepted, _) = web.accept().unwrap();
    accepted.set_read_timeout(Some(SILENCE)).unwrap();
    open.write_all(b"a").unwrap();
    accepted.read_exact(&mut [0]).unwrap();
    machine.allow(&bridge, &[], &[FRIEND]).await;
    open.write_all(b"b").unwrap();
    accepted.read_exact(&mut [0]).unwrap_err();
    assert!(machine.is_kept_out(FRIEND, 80).await);
    let (own, stranger) = (machine.datagrams(WEB, WEB).await, machine.datagrams(STRANGER, STRANGER).await);
    stranger.send_to(b"asked by nobody", (WEB, 7)).unwrap();
    own.recv_from(&mut [0; 16]).unwrap_err();
    own.send_to(b"question", (STRANGER, 7)).unwrap();
    stranger.recv_from(&mut [0; 16]).unwrap();
    stranger.send_to(b"answer", (WEB, 7)).unwrap();
    own.recv_from(&mut [0; 16]).unwrap();
}

#[tokio::test]
async fn rules_outlive_the_agent_and_the_next_one_takes_them_over() {
    if !stage::is_possible() {
        return;
    }
    let machine = Machine::make();
    let bridge = Arc::new(machine.bridge(Vec::new()));
    machine.allow(&bridge, &[tcp(80, group("sg-friend"))], &[FRIEND]).await;
    machine.connect(&bridge).await;
    let _web = machine.listen(WEB, 80).await;
    drop(bridge);
    machine.allowed.send_replace(None);
    let bridge = Arc::new(machine.bridge(Machine::places()));
    assert!(machine.reaches(FRIEND, 80).await && machine.is_kept_out(STRANGER, 80).await);
    machine.allow(&bridge, &[tcp(80, group("sg-friend"))], &[STRANGER]).await;
    assert!(machine.is_kept_out(FRIEND, 80).await && machine.reaches(STRANGER, 80).await);

    // One that ends leaves nothing behind.
    machine.with(&bridge, |bridge| async move { bridge.disconnect(&WEB.to_string()).await }).await;
    assert!(machine.is_kept_out(STRANGER, 80).await);
}

/// A task that is root in its own network and knows how networks work.
#[tokio::test]
async fn a_task_cannot_pass_for_another_nor_around_the_rules() {
    if !stage::is_possible() {
        return;
    }
    let machine = Machine::make();
    let bridge = Arc::new(machine.bridge(Vec::new()));
    let from_friend = |traffic| TrafficRule { is_egress: false, traffic, peer: group("sg-friend") };
    machine.allow(&bridge, &[from_friend(Traffic::All)], &[FRIEND]).await;
    machine.connect(&bridge).await;
    let door = Ipv4Addr::new(169, 254, 170, 2);
    add_address(machine.tasks[&WEB].pid(), "lo", door).await;
    let (web, behind_door) = (machine.datagrams(WEB, WEB).await, machine.datagrams(WEB, door).await);
    let friend = machine.datagrams(FRIEND, FRIEND).await;
    friend.send_to(b"hello", (WEB, 7)).unwrap();
    web.recv_from(&mut [0; 16]).unwrap();

    // With the address of another.
    let intruder = machine.tasks[&STRANGER].pid();
    add_address(intruder, "eth0", FRIEND).await;
    let forged = machine.datagrams(STRANGER, FRIEND).await;
    forged.send_to(b"hello", (WEB, 7)).unwrap();
    web.recv_from(&mut [0; 16]).unwrap_err();

    // As the machine, to whoever tells machines of a cloud of themselves.
    friend.send_to(b"hello", (Ipv4Addr::new(169, 254, 169, 254), 80)).unwrap_err();
    friend.send_to(b"hello", (Ipv4Addr::new(169, 254, 169, 253), 80)).unwrap();

    // To an address that the task has for itself and its agent alone.
    let route = move || async move {
        let route = RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(door, 32).gateway(WEB).build();
        netlink()?.route().add(route).execute().await.map_err(setup_failed)
    };
    inside(machine.tasks[&FRIEND].pid(), route).await.unwrap();
    friend.send_to(b"hello", (door, 7)).unwrap();
    behind_door.recv_from(&mut [0; 16]).unwrap_err();
}

async fn add_address(pid: u32, interface: &'static str, address: Ipv4Addr) {
    let add = move || async move {
        let handle = netlink()?;
        let interface = index(&handle, interface).await?.unwrap();
        let added = handle.address().add(interface, IpAddr::V4(address), 32).execute().await;
        added.map_err(setup_failed)
    };
    inside(pid, add).await.unwrap();
}

#[test]
fn bridges_of_others_are_left_alone() {
    if !stage::is_possible() {
        return;
    }
    probe().unwrap();
    let asked = in_new(|| {
        let all = Path::new(BRIDGE_HOOKS).join("bridge-nf-call-iptables");
        // As it is when the kernel has just loaded it.
        fs::write(&all, "1")?;
        leave_out_bridges(Path::new(BRIDGE_HOOKS))?;
        assert_eq!(fs::read_to_string(&all)?, "0\n");
        Ok(())
    });
    asked.unwrap();
}

#[test]
fn the_sample_has_rules_of_every_kind() {
    assert_eq!(sample().chains.values().map(Vec::len).sum::<usize>(), 12);
}
