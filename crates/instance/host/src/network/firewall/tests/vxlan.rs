//! Tests that forged VXLAN packets do not reach tasks.

use barque_test_support::wait;
use std::net::IpAddr;

use super::*;
use crate::network::interface::mac_address;

const FOREIGN: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 9);
const REMOTE_TASK: Ipv4Addr = Ipv4Addr::new(10, 190, 1, 4);

/// A UDP socket in a task of the host at [`HOST`].
struct Target(UdpSocket);

impl Target {
    /// Sends a crafted VXLAN packet to the host, with a datagram that claims to come from [`REMOTE_TASK`].
    fn send(&self, sender: &UdpSocket, payload: u8) {
        let mut ip =
            [&[0x45, 0, 0, 29, 0, 0, 0, 0, 64, 17, 0, 0][..], &REMOTE_TASK.octets(), &TASK.octets()].concat();
        let sum: u32 = ip.chunks(2).map(|word| u32::from(u16::from_be_bytes([word[0], word[1]]))).sum();
        let checksum = !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap();
        ip[10..12].copy_from_slice(&checksum.to_be_bytes());
        let port = self.0.local_addr().unwrap().port().to_be_bytes();
        let vxlan = [8, 0, 0, 0, 10, 190, 0, 0];
        let ethernet = [mac_address(TASK), mac_address(REMOTE_TASK), vec![8, 0]].concat();
        let udp = [0, 7, port[0], port[1], 0, 9, 0, 0, payload];
        sender.send_to(&[&vxlan[..], &ethernet, &ip, &udp].concat(), (HOST, 4789)).unwrap();
    }

    fn assert_accepts(&self, sender: &UdpSocket) {
        self.send(sender, b'A');
        let mut payload = [0];
        self.0.recv(&mut payload).unwrap();
        assert_eq!(&payload, b"A", "a forged packet reached the task");
    }

    /// The forged packet is sent first, so it would arrive before that of `member`.
    fn assert_rejects(&self, sender: &UdpSocket, member: &UdpSocket) {
        self.send(sender, b'F');
        // Twice, in case address resolution has delayed the forged one.
        self.assert_accepts(member);
        self.assert_accepts(member);
    }
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn only_current_members_can_send_even_after_a_flush() {
    require_firewall();

    let [mut host, outside] = Host::pair().await;
    outside.shell(&format!("ip address add {FOREIGN}/24 dev wire")).await;
    let member = bind(&outside.netns, PEER).await;
    let foreign = bind(&outside.netns, FOREIGN).await;
    host.start_agent().await;
    host.join(&[HOST, PEER]).await;
    let task = host.start_task(TASK).await;
    let target = Target(bind(&task, TASK).await);
    target.assert_accepts(&member);
    target.assert_rejects(&foreign, &member);

    host.join(&[HOST, PEER, FOREIGN]).await;
    target.assert_accepts(&foreign);
    host.join(&[HOST, PEER]).await;
    target.assert_rejects(&foreign, &member);

    host.shell("nft flush ruleset").await;
    wait::until_true("no rule is missing", async || host.status().await.missing.is_empty()).await;
    target.assert_rejects(&foreign, &member);
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn containers_cannot_send_as_a_member() {
    require_firewall();

    let [mut host, mut peer] = Host::pair().await;
    let absent_member = Ipv4Addr::new(198, 51, 100, 3);
    for node in [&mut host, &mut peer] {
        node.shell("echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter").await;
        node.start_agent().await;
        node.join(&[HOST, PEER, absent_member]).await;
    }
    let task = host.start_task(TASK).await;
    let target = Target(bind(&task, TASK).await);
    let member = bind(&peer.netns, PEER).await;
    target.assert_accepts(&member);
    // On the peer, masquerading would give these packets the peer's address.
    for node in [&peer, &host] {
        let container = node.start_container().await;
        shell(&container, &format!("ip address add {absent_member}/32 dev eth0")).await;
        for source in [CONTAINER, absent_member] {
            target.assert_rejects(&bind(&container, source).await, &member);
        }
    }
    target.assert_rejects(&bind(&host.netns, HOST).await, &member);
}

#[tokio::test]
#[ignore = "ci: needs root, iptables, nft and ip"]
async fn multihomed_member_sends_from_registered_address() {
    require_firewall();

    let [mut host, mut peer] = Host::pair().await;
    let secondary = Ipv4Addr::new(192, 0, 2, 3);
    peer.shell(&format!("ip address add {secondary}/24 dev wire")).await;
    for node in [&mut host, &mut peer] {
        node.start_agent().await;
        node.join(&[HOST, secondary]).await;
    }
    let tasks = [host.start_task(TASK).await, peer.start_task(REMOTE_TASK).await];
    let server = bind(&tasks[0], TASK).await;
    let client = bind(&tasks[1], REMOTE_TASK).await;
    client.send_to(b"request", server.local_addr().unwrap()).unwrap();
    let (_, source) = server.recv_from(&mut [0; 16]).unwrap();
    assert_eq!(source.ip(), IpAddr::V4(REMOTE_TASK));
}
