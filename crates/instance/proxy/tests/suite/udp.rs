//! UDP listeners.

use crate::fixture::{Fixture, Plan, WEB, busy_targets};
use barque_proxy_api::{Protocol, ProxyProtocol};
use barque_test_support::wait;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;

/// Starts a target that replies with `name` followed by the datagram.
async fn echo(name: &'static [u8]) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = vec![0; 65_535];
        while let Ok((length, peer)) = socket.recv_from(&mut buffer).await {
            socket.send_to(&[name, &buffer[..length]].concat(), peer).await.unwrap();
        }
    });
    address
}

async fn client(plan: &Plan) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(plan.address).await.unwrap();
    socket
}

async fn exchange(client: &UdpSocket, datagram: &[u8]) -> Vec<u8> {
    client.send(datagram).await.unwrap();
    let mut buffer = vec![0; 65_535];
    let reply = tokio::time::timeout(Duration::from_secs(30), client.recv(&mut buffer));
    let length = reply.await.expect("the datagram has no reply").unwrap();
    buffer[..length].to_vec()
}

#[tokio::test]
async fn one_socket_keeps_receiving_replies_while_its_target_is_replaced() {
    let mut plan = Plan::forwarding(Protocol::Udp);
    plan.register("a", echo(b"a").await);
    let mut fixture = Fixture::start(&mut plan);
    let client = client(&plan).await;
    assert_eq!(exchange(&client, b"1").await, b"a1");
    plan.register("b", echo(b"b").await);
    fixture.apply(&mut plan);
    assert_eq!(exchange(&client, &[7; 60_000]).await, [b"a".as_slice(), &[7; 60_000]].concat());
    plan.deregister("a");
    fixture.apply(&mut plan);
    assert_eq!(exchange(&client, b"2").await, b"b2");
    wait::until_true("the old flow has ended", async || busy_targets(&fixture.proxy.status()).is_empty())
        .await;
    assert_eq!(exchange(&client, b"").await, b"b");
}

#[tokio::test]
async fn only_the_first_datagram_of_a_flow_has_the_proxy_protocol_header() {
    let mut plan = Plan::forwarding(Protocol::Udp);
    plan.register("a", echo(b"").await);
    plan.settings().set_proxy_protocol(ProxyProtocol::V2);
    let _fixture = Fixture::start(&mut plan);
    let client = client(&plan).await;
    let first = exchange(&client, b"1").await;
    assert!(
        first.starts_with(b"\r\n\r\n\0\r\nQUIT\n\x21\x12\0\x0c\x7f\0\0\x01") && first[28..] == *b"1",
        "{first:?}"
    );
    assert_eq!(exchange(&client, b"2").await, b"2");
}

#[tokio::test]
async fn datagrams_from_other_sources_are_dropped() {
    let mut plan = Plan::forwarding(Protocol::Udp);
    plan.register("a", echo(b"a").await);
    plan.listener(WEB).allowed_sources = vec!["127.0.0.1/32".into()];
    let fixture = Fixture::start(&mut plan);
    UdpSocket::bind("127.0.0.9:0").await.unwrap().send_to(b"denied", plan.address).await.unwrap();
    assert_eq!(exchange(&client(&plan).await, b"1").await, b"a1");
    assert_eq!(fixture.proxy.status().nodes[WEB].counters["NewFlowCount"], 1);
}

#[tokio::test]
async fn new_clients_displace_the_idlest_flows() {
    let mut plan = Plan::forwarding(Protocol::Udp);
    plan.register("a", echo(b"").await);
    plan.settings().set_proxy_protocol(ProxyProtocol::V2);
    let _fixture = Fixture::start(&mut plan);

    // The header shows whether a datagram began a flow.
    let busy = client(&plan).await;
    exchange(&busy, b"1").await;

    for number in 0..9000 {
        let once = UdpSocket::bind((Ipv4Addr::from_bits(0x7f01_0000 + number), 0)).await.unwrap();
        once.connect(plan.address).await.unwrap();
        assert!(exchange(&once, b"2").await.ends_with(b"2"));
        assert_eq!(exchange(&busy, b"3").await, b"3");
    }
}

#[tokio::test]
async fn client_with_many_flows_displaces_only_its_own() {
    let mut plan = Plan::forwarding(Protocol::Udp);
    plan.register("a", echo(b"").await);
    plan.settings().set_proxy_protocol(ProxyProtocol::V2);
    let _fixture = Fixture::start(&mut plan);

    let idle = client(&plan).await;
    exchange(&idle, b"1").await;

    for port in 10_000..19_000 {
        let Ok(once) = UdpSocket::bind((plan.address.ip(), port)).await else { continue };
        once.connect(plan.address).await.unwrap();
        exchange(&once, b"2").await;
    }
    assert_eq!(exchange(&idle, b"3").await, b"3");
}
