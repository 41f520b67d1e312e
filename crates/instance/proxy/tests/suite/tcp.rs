//! TCP listeners.

use crate::fixture::{Fixture, Plan, WEB, busy_targets, connect_and_ping, named_target, ping, target};
use barque_proxy_api::{Protocol, ProxyProtocol};
use barque_test_support::wait;
use rustix::net::sockopt;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

/// Returns a load balancer whose target echoes its input once that has ended.
async fn echo_after_end() -> Plan {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    let echo = target(|mut stream| async move {
        let mut input = Vec::new();
        stream.read_to_end(&mut input).await?;
        stream.write_all(&input).await
    });
    plan.register("a", echo.await);
    plan
}

async fn send_and_close(client: &mut TcpStream, data: &[u8]) -> Vec<u8> {
    client.write_all(data).await.unwrap();
    client.shutdown().await.unwrap();
    let mut reply = Vec::new();
    client.read_to_end(&mut reply).await.unwrap();
    reply
}

#[tokio::test]
async fn a_client_that_half_closes_receives_the_whole_reply() {
    let mut plan = echo_after_end().await;
    let _fixture = Fixture::start(&mut plan);
    let data: Vec<u8> = (0..=250).cycle().take(4 << 20).collect();
    assert!(send_and_close(&mut TcpStream::connect(plan.address).await.unwrap(), &data).await == data);
}

#[tokio::test]
async fn the_proxy_protocol_header_precedes_the_data() {
    let mut plan = echo_after_end().await;
    plan.settings().set_proxy_protocol(ProxyProtocol::V1);
    let _fixture = Fixture::start(&mut plan);
    let mut client = TcpStream::connect(plan.address).await.unwrap();
    let from = client.local_addr().unwrap();
    let to = plan.address;
    let expected = format!("PROXY TCP4 {} {} {} {}\r\ndata", from.ip(), to.ip(), from.port(), to.port());
    assert_eq!(send_and_close(&mut client, b"data").await, expected.as_bytes());
}

#[tokio::test]
async fn a_deregistered_target_keeps_its_connections_and_gets_no_new_ones() {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    let mut fixture = Fixture::start(&mut plan);
    let mut old = TcpStream::connect(plan.address).await.unwrap();
    assert_eq!(ping(&mut old).await.unwrap(), b'a');
    plan.register("b", named_target(b'b').await);
    plan.deregister("a");
    fixture.apply(&mut plan);
    for _ in 0..20 {
        assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'b');
    }
    assert_eq!(ping(&mut old).await.unwrap(), b'a');
    assert_eq!(busy_targets(&fixture.proxy.status()), ["a"]);
    drop(old);
    wait::until_true("the target is idle", async || busy_targets(&fixture.proxy.status()).is_empty()).await;
}

#[tokio::test]
async fn removing_a_target_resets_its_connections_only_with_connection_termination() {
    for is_terminating in [false, true] {
        let mut plan = Plan::forwarding(Protocol::Tcp);
        plan.register("a", named_target(b'a').await);
        plan.settings().resets_removed_targets = is_terminating;
        let mut fixture = Fixture::start(&mut plan);
        let mut client = TcpStream::connect(plan.address).await.unwrap();
        ping(&mut client).await.unwrap();
        plan.group().targets.clear();
        fixture.apply(&mut plan);
        if is_terminating {
            assert_eq!(client.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
        } else {
            assert_eq!(ping(&mut client).await.unwrap(), b'a');
        }
    }
}

#[tokio::test]
async fn a_removed_node_reports_its_connections_until_they_end() {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    let mut fixture = Fixture::start(&mut plan);
    let mut client = TcpStream::connect(plan.address).await.unwrap();
    ping(&mut client).await.unwrap();
    plan.config.nodes.clear();
    plan.config.target_groups.clear();
    fixture.apply(&mut plan);
    wait::until_true("the port is closed", async || TcpStream::connect(plan.address).await.is_err()).await;
    assert_eq!(ping(&mut client).await.unwrap(), b'a');
    assert_eq!(busy_targets(&fixture.proxy.status()), ["a"]);
    drop(client);
    wait::until_true("the node is gone", async || fixture.proxy.status().nodes.is_empty()).await;
}

#[tokio::test]
async fn an_idle_connection_is_reset() {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    plan.listener(WEB).idle_timeout_ms = 50;
    let _fixture = Fixture::start(&mut plan);
    let read = async { TcpStream::connect(plan.address).await?.read_u8().await };
    assert_eq!(read.await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn keepalives_keep_a_connection_open() {
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    plan.listener(WEB).idle_timeout_ms = 3000;
    let _fixture = Fixture::start(&mut plan);

    let mut probing = TcpStream::connect(plan.address).await.unwrap();
    sockopt::set_tcp_keepidle(&probing, Duration::from_secs(1)).unwrap();
    sockopt::set_tcp_keepintvl(&probing, Duration::from_secs(1)).unwrap();
    sockopt::set_socket_keepalive(&probing, true).unwrap();
    ping(&mut probing).await.unwrap();

    // This connection is younger, so the other one has been without data for longer when it is reset.
    let mut silent = TcpStream::connect(plan.address).await.unwrap();
    assert_eq!(silent.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    assert_eq!(ping(&mut probing).await.unwrap(), b'a');
}

#[tokio::test]
async fn a_target_that_accepts_no_connection_is_avoided() {
    // With a full backlog, the kernel ignores further connections.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let silent = socket.listen(0).unwrap();
    let _queued = TcpStream::connect(silent.local_addr().unwrap()).await.unwrap();

    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    plan.register("dead", silent.local_addr().unwrap());
    let fixture = Fixture::start(&mut plan);

    for _ in 0..30 {
        assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    }
    assert_eq!(
        fixture.proxy.status().nodes[WEB].target_groups[WEB].counters["TargetConnectionErrorCount"],
        1
    );
}

#[tokio::test]
async fn a_connection_that_one_target_refuses_goes_to_another() {
    let refusing = TcpSocket::new_v4().unwrap();
    refusing.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let mut plan = Plan::forwarding(Protocol::Tcp);
    plan.register("a", named_target(b'a').await);
    plan.register("down", refusing.local_addr().unwrap());
    let fixture = Fixture::start(&mut plan);
    for _ in 0..40 {
        assert_eq!(connect_and_ping(plan.address).await.unwrap(), b'a');
    }
    assert!(fixture.proxy.status().nodes[WEB].target_groups[WEB].counters["TargetConnectionErrorCount"] > 0);
}
