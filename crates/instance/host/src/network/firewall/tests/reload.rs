//! Tests that the rules are restored after the host's firewall is changed.

use super::*;
use crate::metadata_listener::HostMetadataListener;
use barque_test_support::wait;

/// Equivalent to the `/etc/nftables.conf` that Debian ships.
const DEBIAN_RELOAD: &str = "nft 'flush ruleset; table inet filter {
    chain input { type filter hook input priority filter; };
    chain forward { type filter hook forward priority filter; };
    chain output { type filter hook output priority filter; };
}'";

/// A host with every kind of rule.
struct Fixture {
    host: Host,
    peer: Host,
    /// One in network mode `bridge`, one in `awsvpc`.
    containers: [Netns; 2],
    endpoint: Option<HostMetadataListener>,
}

impl Fixture {
    async fn new() -> Self {
        let [mut host, peer] = Host::pair().await;
        host.start_agent().await;
        host.join(&[HOST, PEER]).await;
        let containers = [host.start_container().await, host.start_task(TASK).await];
        let endpoint = run_in_netns_of(host.netns.pid(), || {
            HostMetadataListener::open(barque_runtime::METADATA_ADDR.port())
        })
        .await
        .unwrap();
        Self { host, peer, containers, endpoint: Some(endpoint) }
    }

    async fn assert_containers_reach_the_outside(&self) {
        let server = bind(&self.peer.netns, PEER).await;
        for container in &self.containers {
            let client = bind(container, Ipv4Addr::UNSPECIFIED).await;
            assert_eq!(exchange(&client, &server, PEER), HOST.to_string());
        }
    }

    async fn wait_for_tables(&self, tables: &[String], after: &str) {
        let is_restored = async || {
            let current = self.host.ruleset().await;
            tables.iter().all(|table| current.contains(table))
        };
        wait::until_true(&format!("the rules are restored after `{after}`"), is_restored).await;
    }
}

async fn assert_restored_after(script: &str) {
    let fixture = Fixture::new().await;
    let tables = fixture.host.ruleset().await;
    assert_eq!(tables.len(), 8, "{tables:#?}");
    fixture.host.shell(script).await;
    fixture.wait_for_tables(&tables, script).await;
    wait::until_true("no rule is missing", async || fixture.host.status().await.missing.is_empty()).await;
    fixture.assert_containers_reach_the_outside().await;
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn restores_rules_after_each_kind_of_change() {
    require_firewall();

    let scripts = [
        DEBIAN_RELOAD,
        // vocabulary: an nftables table name
        "nft delete table ip barque0; nft delete table ip barque-door",
        "nft flush table ip bqn0abe000016; nft flush table ip bqn0abe000016-vxlan",
        // vocabulary: an nftables table name
        "nft flush chain ip barque-door answered; nft flush set ip bqn0abe000016-vxlan peers",
        "nft 'flush chain ip barque0 postrouting; delete chain ip barque0 postrouting'",
        "nft 'add table ip barque0 { flags dormant; }; add element ip bqn0abe000016-vxlan peers { 192.0.2.9 }'",
        "iptables -P FORWARD DROP; echo 0 | tee /proc/sys/net/ipv4/conf/*/forwarding",
        // Without a jump to it, rules in Docker's chain would have no effect.
        "iptables -P FORWARD DROP; iptables -N DOCKER-USER",
    ];
    futures::future::join_all(scripts.map(assert_restored_after)).await;
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn restarted_agent_restores_rules_without_task_or_master() {
    require_firewall();

    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = std::fs::File::options().append(true).open(log.path()).unwrap();
    tracing_subscriber::fmt().with_writer(Arc::new(writer)).init();
    let mut fixture = Fixture::new().await;
    (fixture.host.agent, fixture.endpoint) = (None, None);
    // The other tests write to the same log, but have no bridge of this name.
    fixture.host.shell("ip link set barque0 down; ip link set barque0 name barque7 up").await;
    fixture.host.config.name = "barque7".to_owned();
    fixture.host.shell("nft flush ruleset").await;
    let missing = [
        "IP forwarding with its filter",
        "the VXLAN sender filter of 10.190.0.0/16",
        "the VXLAN sender filter of the VPCs",
        "the inbound filter of barque7",
        "the inbound filter of bqn0abe000016",
        "the masquerade rule of barque7",
        "the masquerade rule of bqn0abe000016",
    ];
    assert_eq!(Vec::from_iter(fixture.host.status().await.missing), missing);

    fixture.host.start_agent().await;
    wait::until_true("no rule is missing", async || fixture.host.status().await.missing.is_empty()).await;
    fixture.assert_containers_reach_the_outside().await;
    let peers = fixture.host.shell("nft list set ip bqn0abe000016-vxlan peers").await;
    assert!(peers.contains("{ 192.0.2.1, 192.0.2.2 }"), "{peers}");
    let is_logged = async || {
        let text = std::fs::read_to_string(log.path()).unwrap();
        text.lines().any(|line| line.contains("restored rules") && line.contains("rule of barque7"))
    };
    wait::until_true("the repair is logged", is_logged).await;
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn intact_rules_are_not_reported_as_missing() {
    require_firewall();

    let fixture = Fixture::new().await;
    // More addresses than fit in one netlink message.
    let peers: Vec<Ipv4Addr> = (0..3000).map(|n| Ipv4Addr::from_bits(0xc612_0000 + n)).collect();
    let config = fixture.host.config.clone();
    let network = "10.191.0.0/16".parse().unwrap();
    let senders = super::super::Senders { hosts: peers.into_iter().collect(), is_encrypted: true };
    let update = move || super::super::peers::update(config, network, senders);
    run_in_netns_of(fixture.host.netns.pid(), update).await.unwrap();
    let status = fixture.host.status().await;
    assert_eq!((status.installed.len(), status.missing.len()), (11, 0), "{status:?}");
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn host_that_was_a_router_stays_one() {
    require_firewall();

    let [host, _peer] = Host::pair().await;
    host.shell("echo 1 >/proc/sys/net/ipv4/ip_forward").await;
    let _container = host.start_container().await;
    assert_eq!(host.shell("nft list tables | sort").await, "table ip barque0\ntable ip barque0-inbound\n");

    let config = host.config.clone();
    let remove = move || async move { crate::network::remove_all(&config).await };
    run_in_netns_of(host.netns.pid(), remove).await.unwrap();
    assert_eq!(host.shell("nft list tables; cat /proc/sys/net/ipv4/ip_forward").await, "1\n");
}
