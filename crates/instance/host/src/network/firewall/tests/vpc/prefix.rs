//! Prefixes are routed between hosts, count as their owners, and cannot be forged.

use super::*;

const NODES: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 190, 0, 4), Ipv4Addr::new(10, 190, 0, 5)];
const PREFIXES: [Ipv4Addr; 2] = [Ipv4Addr::new(100, 64, 1, 0), Ipv4Addr::new(100, 64, 1, 64)];
const PODS: [Ipv4Addr; 2] = [Ipv4Addr::new(100, 64, 1, 2), Ipv4Addr::new(100, 64, 1, 127)];
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 190, 1, 6);

/// Two hosts with one node each, and an ordinary task on the first host.
struct Cluster {
    vpc: Option<u64>,
    hosts: [Host; 2],
    nodes: Vec<Netns>,
    /// A socket in each node's pod.
    pods: Vec<(Netns, UdpSocket)>,
    client: (Netns, UdpSocket),
}

/// Returns the settings in which the groups `nodes` and `client` admit these peers besides their own members.
fn admitting(vpc: Option<u64>, nodes: &[TrafficPeer], client: &[TrafficPeer]) -> SecurityGroups {
    // The client has no route to the outside, which must not keep it from reaching prefixes.
    let mut groups = settings(&[(1, NODES[0], true), (1, NODES[1], true), (1, CLIENT, false)]);
    for (id, members, peers) in [("nodes", &NODES[..], nodes), ("client", &[CLIENT], client)] {
        let peers = peers.iter().cloned().chain([group(id)]);
        let ingress = peers.map(|peer| TrafficRule { is_egress: false, traffic: Traffic::All, peer });
        groups.rules.insert(id.to_owned(), ingress.chain([rule(true, Ipv4Addr::UNSPECIFIED, 0)]).collect());
        groups.members.insert(id.to_owned(), Arc::new(members.iter().copied().collect()));
    }
    groups.prefixes.insert(vpc.map(|vpc| vpc << 8), Arc::new(NODES.into_iter().zip(PREFIXES).collect()));
    groups
}

fn group(id: &str) -> TrafficPeer {
    TrafficPeer::Group(id.to_owned())
}

impl Cluster {
    /// Starts a cluster in which the nodes and the client admit each other.
    async fn start(vpc: Option<u64>) -> Self {
        let hosts = hosts().await;
        let interface = |address| Interface { address, network: NETWORK, prefix: 16, vpc };
        let mut nodes = Vec::new();
        let mut pods = Vec::new();
        for (index, host) in hosts.iter().enumerate() {
            host.apply(admitting(vpc, &[group("client")], &[group("nodes")])).await;
            let node = host.start("node", interface(NODES[index]), "nodes").await.0;
            let pod = Netns::new();
            create_link(node.pid(), pod.pid()).await;
            let gateway = Ipv4Addr::from_bits(PREFIXES[index].to_bits() + 1);
            let link = |address| format!("ip address add {address}/32 dev wire; ip link set wire up");
            let forward = "echo 1 > /proc/sys/net/ipv4/ip_forward";
            shell(&node, &format!("{}; ip route add {} dev wire; {forward}", link(gateway), PODS[index]))
                .await;
            shell(
                &pod,
                &format!("{}; ip route add default via {gateway} dev wire onlink", link(PODS[index])),
            )
            .await;
            let socket = listen(File::open(format!("/proc/{}/ns/net", pod.pid())).unwrap()).await;
            nodes.push(node);
            pods.push((pod, socket));
        }
        let client = hosts[0].start("client", interface(CLIENT), "client").await;
        Self { vpc, hosts, nodes, pods, client }
    }

    async fn admit(&self, nodes: &[TrafficPeer], client: &[TrafficPeer]) {
        for host in &self.hosts {
            host.apply(admitting(self.vpc, nodes, client)).await;
        }
    }
}

/// Binds a socket to an address that does not belong in the namespace.
async fn forge(netns: &Netns, address: Ipv4Addr) -> UdpSocket {
    shell(netns, &format!("ip address add {address}/32 dev lo")).await;
    bind(netns, address).await
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn pods_count_as_their_nodes_in_security_groups() {
    require_firewall();

    for vpc in [None, Some(1)] {
        let cluster = Cluster::start(vpc).await;
        let pods = [&cluster.pods[0].1, &cluster.pods[1].1];
        let client = &cluster.client.1;
        assert_eq!(exchange(pods[0], pods[1], PODS[1]), PODS[0].to_string());
        for (pod, address) in pods.into_iter().zip(PODS) {
            let from_client = bind(&cluster.client.0, CLIENT).await;
            let from_pod = bind(&cluster.pods[0].0, PODS[0]).await;
            assert_eq!(exchange(&from_client, pod, address), CLIENT.to_string());
            assert_eq!(exchange(&from_pod, client, CLIENT), PODS[0].to_string());
        }

        cluster.admit(&[], &[TrafficPeer::Addresses(NODES[1], 32)]).await;
        pods[0].send_to(b"blocked", (CLIENT, 7)).unwrap();
        assert_eq!(exchange(pods[1], client, CLIENT), PODS[1].to_string());
        let from_client = bind(&cluster.client.0, CLIENT).await;
        for address in PODS {
            from_client.send_to(b"blocked", (address, 7)).unwrap();
        }
        exchange(pods[0], pods[1], PODS[1]);
        [pods[0], pods[1], client].into_iter().for_each(assert_nothing_received);
    }
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn only_the_owner_sends_from_a_prefix_and_only_inside_the_vpc() {
    require_firewall();

    let cluster = Cluster::start(None).await;
    let anyone = [TrafficPeer::Addresses(Ipv4Addr::UNSPECIFIED, 0)];
    cluster.admit(&anyone, &anyone).await;
    let pod = &cluster.pods[0].1;
    let target = &cluster.pods[1].1;
    let client = &cluster.client.1;
    exchange(pod, target, PODS[1]);

    let of_first = Ipv4Addr::new(100, 64, 1, 9);
    let of_second = Ipv4Addr::new(100, 64, 1, 65 + 9);
    forge(&cluster.client.0, of_first).await.send_to(b"forged", (PODS[1], 7)).unwrap();
    forge(&cluster.nodes[0], of_second).await.send_to(b"forged", (CLIENT, 7)).unwrap();
    let host = &cluster.hosts[0];
    forge(&host.netns, of_second).await.send_to(b"forged", (CLIENT, 7)).unwrap();
    exchange(pod, target, PODS[1]);
    exchange(pod, client, CLIENT);

    // Without reverse path filtering, the host would accept a packet from any address.
    host.shell("for it in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $it; done").await;
    let on_host = bind(&host.netns, HOST).await;
    pod.send_to(b"leaked", on_host.local_addr().unwrap()).unwrap();
    exchange(client, &on_host, HOST);

    for host in &cluster.hosts {
        host.apply(SecurityGroups { prefixes: BTreeMap::new(), ..admitting(None, &anyone, &anyone) }).await;
    }
    pod.send_to(b"revoked", (CLIENT, 7)).unwrap();
    client.send_to(b"revoked", (PODS[0], 7)).unwrap();
    exchange(&bind(&cluster.nodes[0], NODES[0]).await, client, CLIENT);
    assert_nothing_received(pod);
}
