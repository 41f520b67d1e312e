//! Tests of the generated rules and their enforcement by the kernel, with network namespaces standing in for
//! tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::io::{Read, Write as _};
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use barque_test_support::need::{Need, require};
use expect_test::{Expect, expect};
use ipnet::Ipv4Net;
use rtnetlink::RouteMessageBuilder;
use tokio::sync::watch;

use super::ruleset::{Ruleset, TaskEndpoint};
use super::{BRIDGE_HOOKS, Filter, disable_global_bridge_filtering, probe, sample};
use crate::NetworkError;
use crate::netns::{link_index, netlink, run_in_netns_of, run_in_new_netns};
use crate::network::testing::setup_failed;
use crate::network::{Bridge, BridgeConfig, testing};

const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 1);
const WEB: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 4);
const MEMBER: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 5);
const OUTSIDER: Ipv4Addr = Ipv4Addr::new(10, 191, 0, 6);
/// How long to wait for traffic that should be blocked. Allowed traffic arrives much sooner.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(400);
const TIMEOUT: Duration = Duration::from_secs(10);

fn tcp(port: u16, peer: TrafficPeer) -> TrafficRule {
    TrafficRule { is_egress: false, traffic: Traffic::Ports(Protocol::Tcp, port, port), peer }
}

fn group(id: &str) -> TrafficPeer {
    TrafficPeer::Group(id.to_owned())
}

fn show(ruleset: &Ruleset) -> String {
    let mut text = String::new();
    for (port, config) in &ruleset.ports {
        let chains = config.chains.as_ref().map_or_else(|| "anything".to_owned(), |chains| chains.join(" "));
        writeln!(text, "{port} {} {chains}", config.address).unwrap();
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

fn check(endpoints: &[(&str, Ipv4Addr, &[&str])], groups: &SecurityGroups, expected: Expect) {
    let endpoint = |(port, address, groups): &(&str, Ipv4Addr, &[&str])| {
        let groups = groups.iter().map(|id| (*id).to_owned()).collect();
        ((*port).to_owned(), TaskEndpoint { address: *address, groups })
    };
    let endpoints: BTreeMap<_, _> = endpoints.iter().map(endpoint).collect();
    expected.assert_eq(&show(&Ruleset::build(&endpoints, groups, None)));
}

#[test]
fn tasks_in_same_groups_share_chains() {
    let anywhere = || TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0);
    let out = TrafficRule { is_egress: true, traffic: Traffic::All, peer: anywhere() };
    let groups = SecurityGroups {
        rules: BTreeMap::from([
            ("sg-a".to_owned(), [tcp(80, anywhere()), tcp(22, group("sg-b")), out].into()),
            ("sg-b".to_owned(), [tcp(80, anywhere())].into()),
        ]),
        members: BTreeMap::from([("sg-b".to_owned(), Arc::new([WEB].into()))]),
        ..SecurityGroups::default()
    };
    check(
        &[
            ("bq1", WEB, &["sg-b", "sg-a"]),
            ("bq2", MEMBER, &["sg-a", "sg-b"]),
            ("bq3", OUTSIDER, &[]),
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

/// A host and its tasks, each a network namespace.
struct Fixture {
    host: testing::Netns,
    tasks: BTreeMap<Ipv4Addr, testing::Netns>,
    state: testing::StateDir,
    security_groups: watch::Sender<Option<Arc<SecurityGroups>>>,
}

impl Fixture {
    fn new() -> Self {
        let task = |address| (address, testing::Netns::new());
        Self {
            host: testing::Netns::new(),
            tasks: [WEB, MEMBER, OUTSIDER].map(task).into(),
            state: testing::StateDir::new(),
            security_groups: watch::Sender::new(None),
        }
    }

    fn endpoints() -> Vec<(String, TaskEndpoint)> {
        let endpoint = |(address, groups): (Ipv4Addr, &[&str])| {
            (
                address.to_string(),
                TaskEndpoint { address, groups: groups.iter().map(|id| (*id).to_owned()).collect() },
            )
        };
        let web: &[&str] = &["sg-web"];
        let friend: &[&str] = &["sg-friend"];
        [(WEB, web), (MEMBER, friend), (OUTSIDER, &[])].map(endpoint).into()
    }

    /// Creates the bridge as an agent does, with `tasks` left by a previous agent.
    fn bridge(&self, tasks: Vec<(String, TaskEndpoint)>) -> Bridge {
        let state: PathBuf = self.state.path().to_owned();
        let filter = Filter::new(&state, self.security_groups.subscribe(), tasks);
        let subnet = Ipv4Net::new_assert(Ipv4Addr::new(10, 191, 0, 0), 16);
        let config = BridgeConfig {
            routed_sources: Vec::new(),
            name: "bqn0abf000016".to_owned(),
            subnet,
            state,
            outbound: false,
            blocks_instance_metadata: true,
            blocks_link_local: false,
        };
        Bridge::with_overlay(config, Some(filter))
    }

    /// Runs a bridge operation in the host's namespace.
    async fn on_host<F>(&self, bridge: &Arc<Bridge>, work: impl FnOnce(Arc<Bridge>) -> F + Send + 'static)
    where
        F: Future<Output = Result<(), NetworkError>>,
    {
        let bridge = Arc::clone(bridge);
        run_in_netns_of(self.host.pid(), move || work(bridge)).await.unwrap();
    }

    async fn connect(&self, bridge: &Arc<Bridge>) {
        for (task, endpoint) in Self::endpoints() {
            let pid = self.tasks[&endpoint.address].pid();
            let address = endpoint.address;
            self.on_host(bridge, move |bridge| async move {
                bridge.install_rules(&task, endpoint).await?;
                bridge.connect(pid, &task, Some(address)).await
            })
            .await;
        }
    }

    /// Sets the ingress rules of the `WEB` task and the members of `sg-friend`.
    async fn allow(&self, bridge: &Arc<Bridge>, rules: &[TrafficRule], members: &[Ipv4Addr]) {
        let allow_all_egress = TrafficRule {
            is_egress: true,
            traffic: Traffic::All,
            peer: TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0),
        };
        let groups = SecurityGroups {
            rules: BTreeMap::from([
                ("sg-web".to_owned(), rules.iter().cloned().chain([allow_all_egress.clone()]).collect()),
                ("sg-friend".to_owned(), [allow_all_egress].into()),
            ]),
            members: BTreeMap::from([(
                "sg-friend".to_owned(),
                Arc::new(BTreeSet::from_iter(members.to_vec())),
            )]),
            ..SecurityGroups::default()
        };
        self.security_groups.send_replace(Some(Arc::new(groups)));
        self.on_host(bridge, |bridge| async move { bridge.update_rules().await }).await;
    }

    async fn listen(&self, task: Ipv4Addr, port: u16) -> TcpListener {
        let listen = move || async move { TcpListener::bind((task, port)).map_err(setup_failed) };
        run_in_netns_of(self.tasks[&task].pid(), listen).await.unwrap()
    }

    async fn bind_udp(&self, task: Ipv4Addr, address: Ipv4Addr) -> UdpSocket {
        let bind = move || async move { UdpSocket::bind((address, 7)).map_err(setup_failed) };
        let socket = run_in_netns_of(self.tasks[&task].pid(), bind).await.unwrap();
        socket.set_read_timeout(Some(BLOCKED_TIMEOUT)).unwrap();
        socket
    }

    async fn dial(&self, from: Ipv4Addr, port: u16, timeout: Duration) -> std::io::Result<TcpStream> {
        let pid = if from == GATEWAY { self.host.pid() } else { self.tasks[&from].pid() };
        let dial = move || async move { Ok(TcpStream::connect_timeout(&(WEB, port).into(), timeout)) };
        run_in_netns_of(pid, dial).await.unwrap()
    }

    /// Uses the long timeout, because a bridge drops packets on a new port for a moment.
    async fn reaches(&self, from: Ipv4Addr, port: u16) -> bool {
        self.dial(from, port, TIMEOUT).await.is_ok()
    }

    async fn is_blocked(&self, from: Ipv4Addr, port: u16) -> bool {
        self.dial(from, port, BLOCKED_TIMEOUT).await.is_err()
    }
}

#[tokio::test]
#[ignore = "ci: needs root"]
async fn enforces_current_rules() {
    require(&[Need::Root]);

    probe().unwrap();
    let fixture = Fixture::new();
    let bridge = Arc::new(fixture.bridge(Vec::new()));
    fixture.allow(&bridge, &[tcp(80, group("sg-friend"))], &[MEMBER]).await;
    fixture.connect(&bridge).await;
    let web = fixture.listen(WEB, 80).await;
    let _other = fixture.listen(WEB, 81).await;
    assert!(fixture.reaches(MEMBER, 80).await);
    assert!(fixture.is_blocked(MEMBER, 81).await, "no rule allows this port");
    assert!(fixture.is_blocked(OUTSIDER, 80).await, "the sender is not in an allowed group");
    assert!(fixture.is_blocked(GATEWAY, 80).await, "the host is not in an allowed group");

    // Add another task to the group, and a rule for the host.
    let from_host = tcp(81, TrafficPeer::Addresses(GATEWAY, 32));
    fixture.allow(&bridge, &[tcp(80, group("sg-friend")), from_host], &[MEMBER, OUTSIDER]).await;
    assert!(fixture.reaches(OUTSIDER, 80).await && fixture.reaches(GATEWAY, 81).await);

    // Revoking a rule ends the connections that it allowed, but not connections that the task initiated.
    while web.accept().unwrap().1.ip() != IpAddr::V4(OUTSIDER) {}
    let mut open = fixture.dial(MEMBER, 80, TIMEOUT).await.unwrap();
    let (mut accepted, _) = web.accept().unwrap();
    accepted.set_read_timeout(Some(BLOCKED_TIMEOUT)).unwrap();
    open.write_all(b"a").unwrap();
    accepted.read_exact(&mut [0]).unwrap();
    fixture.allow(&bridge, &[], &[MEMBER]).await;
    open.write_all(b"b").unwrap();
    accepted.read_exact(&mut [0]).unwrap_err();
    assert!(fixture.is_blocked(MEMBER, 80).await);
    let web_socket = fixture.bind_udp(WEB, WEB).await;
    let outsider = fixture.bind_udp(OUTSIDER, OUTSIDER).await;
    outsider.send_to(b"unsolicited", (WEB, 7)).unwrap();
    web_socket.recv_from(&mut [0; 16]).unwrap_err();
    web_socket.send_to(b"question", (OUTSIDER, 7)).unwrap();
    outsider.recv_from(&mut [0; 16]).unwrap();
    outsider.send_to(b"answer", (WEB, 7)).unwrap();
    web_socket.recv_from(&mut [0; 16]).unwrap();
}

#[tokio::test]
#[ignore = "ci: needs root"]
async fn rules_survive_agent_restart() {
    require(&[Need::Root]);

    let fixture = Fixture::new();
    let bridge = Arc::new(fixture.bridge(Vec::new()));
    fixture.allow(&bridge, &[tcp(80, group("sg-friend"))], &[MEMBER]).await;
    fixture.connect(&bridge).await;
    let _web = fixture.listen(WEB, 80).await;
    drop(bridge);
    fixture.security_groups.send_replace(None);
    let bridge = Arc::new(fixture.bridge(Fixture::endpoints()));
    assert!(fixture.reaches(MEMBER, 80).await && fixture.is_blocked(OUTSIDER, 80).await);
    fixture.allow(&bridge, &[tcp(80, group("sg-friend"))], &[OUTSIDER]).await;
    assert!(fixture.is_blocked(MEMBER, 80).await && fixture.reaches(OUTSIDER, 80).await);

    // A disconnected task is unreachable.
    fixture.on_host(&bridge, |bridge| async move { bridge.disconnect(&WEB.to_string()).await }).await;
    assert!(fixture.is_blocked(OUTSIDER, 80).await);
}

/// Covers a malicious task that has root in its own network namespace.
#[tokio::test]
#[ignore = "ci: needs root"]
async fn task_cannot_spoof_or_bypass_rules() {
    require(&[Need::Root]);

    let fixture = Fixture::new();
    let bridge = Arc::new(fixture.bridge(Vec::new()));
    let from_friend = |traffic| TrafficRule { is_egress: false, traffic, peer: group("sg-friend") };
    fixture.allow(&bridge, &[from_friend(Traffic::All)], &[MEMBER]).await;
    fixture.connect(&bridge).await;
    let metadata_ip = Ipv4Addr::new(169, 254, 170, 2);
    add_address(fixture.tasks[&WEB].pid(), "lo", metadata_ip).await;
    let web = fixture.bind_udp(WEB, WEB).await;
    let metadata_socket = fixture.bind_udp(WEB, metadata_ip).await;
    let friend = fixture.bind_udp(MEMBER, MEMBER).await;
    friend.send_to(b"hello", (WEB, 7)).unwrap();
    web.recv_from(&mut [0; 16]).unwrap();

    // Spoof another task's address.
    let intruder = fixture.tasks[&OUTSIDER].pid();
    add_address(intruder, "eth0", MEMBER).await;
    let forged = fixture.bind_udp(OUTSIDER, MEMBER).await;
    forged.send_to(b"hello", (WEB, 7)).unwrap();
    web.recv_from(&mut [0; 16]).unwrap_err();

    // Try to reach the instance metadata service.
    friend.send_to(b"hello", (Ipv4Addr::new(169, 254, 169, 254), 80)).unwrap_err();
    friend.send_to(b"hello", (Ipv4Addr::new(169, 254, 169, 253), 80)).unwrap();

    // Try to reach another task's metadata address.
    let route = move || async move {
        let route =
            RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(metadata_ip, 32).gateway(WEB).build();
        netlink()?.route().add(route).execute().await.map_err(setup_failed)
    };
    run_in_netns_of(fixture.tasks[&MEMBER].pid(), route).await.unwrap();
    friend.send_to(b"hello", (metadata_ip, 7)).unwrap();
    metadata_socket.recv_from(&mut [0; 16]).unwrap_err();
}

async fn add_address(pid: u32, interface: &'static str, address: Ipv4Addr) {
    let add = move || async move {
        let handle = netlink()?;
        let interface = link_index(&handle, interface).await?.unwrap();
        let added = handle.address().add(interface, IpAddr::V4(address), 32).execute().await;
        added.map_err(setup_failed)
    };
    run_in_netns_of(pid, add).await.unwrap();
}

#[test]
#[ignore = "ci: needs root"]
fn disables_filtering_on_unrelated_bridges() {
    require(&[Need::Root]);

    probe().unwrap();
    let result = run_in_new_netns(|| {
        let all = Path::new(BRIDGE_HOOKS).join("bridge-nf-call-iptables");
        // As it is when the kernel has just loaded it.
        fs::write(&all, "1")?;
        disable_global_bridge_filtering(Path::new(BRIDGE_HOOKS))?;
        assert_eq!(fs::read_to_string(&all)?, "0\n");
        Ok(())
    });
    result.unwrap();
}

#[test]
fn sample_covers_every_rule_kind() {
    assert_eq!(sample().chains.values().map(Vec::len).sum::<usize>(), 12);
}
