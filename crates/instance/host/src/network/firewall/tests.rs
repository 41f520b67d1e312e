//! Hosts and containers are network namespaces, and their firewalls are changed with the real `nft` and
//! `iptables`.

mod reload;
mod vpc;
mod vxlan;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use barque_runtime::{Interface, TaskKey, TaskNetwork};
use barque_test_support::need::{Need, require};

use super::{FirewallStatus, check_firewall};
use crate::netns::run_in_netns_of;
use crate::network::testing::{Netns, StateDir, create_link, setup_failed};
use crate::network::{Attachment, Bridge, BridgeConfig, TaskNetworks};

const HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const PEER: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);
const NETWORK: Ipv4Addr = Ipv4Addr::new(10, 190, 0, 0);
const TASK: Ipv4Addr = Ipv4Addr::new(10, 190, 0, 4);
const CONTAINER: Ipv4Addr = Ipv4Addr::new(10, 177, 0, 4);
const TIMEOUT: Duration = Duration::from_secs(30);
/// The kernel activates new links asynchronously and drops packets until then. The delay exceeds the 3 s for which
/// a packet can wait for ARP, so that a retransmission does not create a duplicate.
const RETRANSMIT_AFTER: Duration = Duration::from_secs(5);

fn require_firewall() {
    require(&[Need::Root, Need::Programs(&["iptables", "nft", "ip"])]);
}

/// Runs a shell script in a namespace and returns its output.
async fn shell(netns: &Netns, script: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-ec", script]);
    let run = move || async move { command.output().map_err(setup_failed) };
    let output = run_in_netns_of(netns.pid(), run).await.unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

async fn bind(netns: &Netns, address: Ipv4Addr) -> UdpSocket {
    let bind = move || async move { UdpSocket::bind((address, 0)).map_err(setup_failed) };
    let socket = run_in_netns_of(netns.pid(), bind).await.unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

/// Asserts that the next packet that `server` receives is one that `client` sends now, and that the reply
/// arrives. Returns the source address that the server saw.
#[track_caller]
fn exchange(client: &UdpSocket, server: &UdpSocket, address: Ipv4Addr) -> String {
    let payload = rand::random::<[u8; 8]>();
    let mut buffer = [0; 8];
    for socket in [client, server] {
        socket.set_read_timeout(Some(RETRANSMIT_AFTER)).unwrap();
    }
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        client.send_to(&payload, (address, server.local_addr().unwrap().port())).unwrap();
        let Ok((_, source)) = server.recv_from(&mut buffer) else {
            println!("a request to {address} was lost");
            continue;
        };
        assert_eq!(buffer, payload, "an earlier packet from {source} was delivered");
        server.send_to(&payload, source).unwrap();
        if client.recv_from(&mut buffer).is_ok() {
            return source.ip().to_string();
        }
        println!("a reply to {source} was lost");
    }
    panic!("timed out waiting for a reply from {address}");
}

/// A host with the networking part of an agent.
struct Host {
    agent: Option<Arc<TaskNetworks>>,
    config: BridgeConfig,
    netns: Netns,
    _state: StateDir,
}

impl Host {
    /// Creates two hosts on one link, at [`HOST`] and [`PEER`], without agents.
    async fn pair() -> [Self; 2] {
        let hosts = [StateDir::new(), StateDir::new()].map(|state| {
            let config = BridgeConfig { state: state.path().to_owned(), ..BridgeConfig::default() };
            Self { agent: None, config, netns: Netns::new(), _state: state }
        });
        create_link(hosts[0].netns.pid(), hosts[1].netns.pid()).await;
        for (host, address) in hosts.iter().zip([HOST, PEER]) {
            // A new namespace inherits the setting of the test's host.
            host.shell("echo 0 | tee /proc/sys/net/ipv4/conf/*/forwarding").await;
            host.shell(&format!(
                "ip address add {address}/24 dev wire; ip link set wire up; ip link set lo up"
            ))
            .await;
        }
        hosts
    }

    async fn shell(&self, script: &str) -> String {
        shell(&self.netns, script).await
    }

    async fn start_agent(&mut self) {
        let config = self.config.clone();
        let open = move || async move {
            Ok(TaskNetworks::open(config.state.clone(), config, BTreeMap::new()).await)
        };
        self.agent = Some(Arc::new(run_in_netns_of(self.netns.pid(), open).await.unwrap()));
    }

    /// Delivers a master's list of hosts.
    async fn join(&self, hosts: &[Ipv4Addr]) {
        let agent = self.agent.clone().unwrap();
        let network =
            TaskNetwork { address: NETWORK, prefix: 16, hosts: hosts.to_vec(), is_used: true, keys: None };
        run_in_netns_of(self.netns.pid(), move || async move { agent.join_network(&network).await })
            .await
            .unwrap();
    }

    /// Starts a task in network mode `awsvpc`.
    async fn start_task(&self, address: Ipv4Addr) -> Netns {
        let agent = self.agent.clone().unwrap();
        let task = Netns::new();
        let interface = Interface { address, network: NETWORK, prefix: 16, vpc: None };
        let attachment = Attachment { interface, security_groups: Vec::new() };
        let pid = task.pid();
        let connect =
            move || async move { agent.connect(&TaskKey("task".to_owned()), attachment, pid).await };
        run_in_netns_of(self.netns.pid(), connect).await.unwrap();
        task
    }

    /// Starts a container in network mode `bridge`, at [`CONTAINER`].
    async fn start_container(&self) -> Netns {
        let container = Netns::new();
        let bridge = Bridge::new(self.config.clone());
        let pid = container.pid();
        let connect = move || async move { bridge.connect(pid, "container", Some(CONTAINER)).await };
        run_in_netns_of(self.netns.pid(), connect).await.unwrap();
        container
    }

    async fn status(&self) -> FirewallStatus {
        let config = self.config.clone();
        let check = move || async move { check_firewall(&config).map_err(setup_failed) };
        run_in_netns_of(self.netns.pid(), check).await.unwrap()
    }

    /// Returns the tables as `nft` prints them, sorted.
    async fn ruleset(&self) -> Vec<String> {
        let text = self.shell("nft list ruleset").await;
        let mut tables: Vec<String> = text.split_inclusive("\n}\n").map(str::to_owned).collect();
        tables.sort();
        tables
    }
}
