//! Malformed, ambiguous, oversized and slow requests.

use crate::fixture::{Balancer, condition, fixed, forward, group, rule};
use crate::wire::{named, tls_connect, within};
use barque_proxy_api::{DesyncMode, Field};
use barque_test_support::wait;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const SMUGGLED: &str = "GET /admin HTTP/1.1\r\nHost: web\r\n\r\n";

#[tokio::test]
async fn bad_requests_are_refused_and_end_the_connection() {
    let balancer = Balancer::new(&group(&[named("reached").await])).await;
    let long = "a".repeat(16 << 10);
    for (start, headers, expected) in [
        ("POST /", "Content-Length: 1\r\nContent-Length: 2\r\n", 400),
        ("POST /", "Content-Length: +1\r\n", 400),
        ("POST /", "Transfer-Encoding: xchunked\r\n", 400),
        ("POST /", "Transfer-Encoding: gzip, chunked\r\n", 400),
        ("POST /", "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n", 400),
        ("POST /", "Transfer-Encoding : chunked\r\n", 400),
        ("GET /", "A: b\r\n c\r\n", 400),
        ("GET /", "A: b\rc\r\n", 400),
        ("GET /", "A: b\0\r\n", 400),
        ("GET /", "Host: a\r\nHost: b\r\n", 400),
        ("GET /", "Host: a/b\r\n", 400),
        ("GET http://user@web/", "", 400),
        ("GET admin", "", 400),
        ("CONNECT web:80", "", 400),
        (&format!("GET /{long}"), "", 400),
        ("GET /", &format!("A: {long}\r\n"), 400),
        ("GET /", &format!("A: {}\r\n", &long[..14_000]).repeat(5), 400),
        ("GET /", &"A: b\r\n".repeat(300), 431),
        ("TRACE /", "", 405),
        ("GET /", &format!("X-Forwarded-For: {}\r\n", ["1.1.1.1"; 31].join(", ")), 463),
    ] {
        let mut client = balancer.client().await;
        let host = if headers.starts_with("Host") { "" } else { "Host: web\r\n" };
        client.send(&format!("{start} HTTP/1.1\r\n{host}{headers}\r\n{SMUGGLED}")).await;
        assert_eq!(client.receive().await.status(), expected, "{start:.40} {headers:.80}");
        assert_eq!(client.rest().await, "", "{start:.40} {headers:.80}");
    }
    assert!(balancer.web().counters().snapshot().is_empty());
}

#[tokio::test]
async fn both_framing_headers_close_both_connections_or_are_blocked() {
    let (mut balancer, target) = Balancer::manual().await;
    for headers in [
        "Content-Length: 39\r\nTransfer-Encoding: chunked",
        "Transfer-Encoding: chunked\r\nContent-Length: 39",
    ] {
        let request =
            format!("POST / HTTP/1.1\r\nHost: web\r\n{headers}\r\n\r\n1\r\na\r\n0\r\n\r\n{SMUGGLED}");
        balancer.configure(|settings| settings.set_desync_mode(DesyncMode::Unspecified));
        let mut client = balancer.client().await;
        client.send(&request).await;
        let mut upstream = target.accept().await;
        assert!(upstream.receive().await.headers("content-length").is_empty());
        upstream.reply("", "").await;
        assert_eq!(client.receive().await.status(), 200);
        assert_eq!(client.rest().await + &upstream.rest().await, "");

        balancer.configure(|settings| settings.set_desync_mode(DesyncMode::Strictest));
        let mut client = balancer.client().await;
        client.send(&request).await;
        assert_eq!(client.receive().await.status(), 400);
    }
}

#[tokio::test]
async fn refused_upgrades_do_not_bypass_rules() {
    let (balancer, target) = Balancer::manual().await;
    balancer.set_rules(vec![
        rule(1, vec![condition(Field::PathPattern, &["/admin"])], fixed(403, "")),
        rule(0, vec![], forward(&[("web", 1)], 0)),
    ]);
    for (protocol, response, expected) in [
        ("h2c", "101 OK\r\nUpgrade: h2c", 502),
        ("websocket", "101 OK\r\nUpgrade: h2c", 502),
        ("websocket", "426 No\r\nContent-Length: 0\r\nConnection: close", 426),
    ] {
        let mut client = balancer.client().await;
        client
            .start("GET /", &format!("Connection: Upgrade\r\nUpgrade: {protocol}\r\nHTTP2-Settings: AA\r\n"))
            .await;
        let mut upstream = target.accept().await;
        let seen = upstream.receive().await.head;
        assert!(!seen.contains("h2c") && !seen.contains("Settings"), "{seen}");
        upstream.send(&format!("HTTP/1.1 {response}\r\n\r\n")).await;
        assert_eq!(client.receive().await.status(), expected);
        assert_eq!(client.call("GET /admin", "").await.status(), 403);
        assert_eq!(upstream.rest().await, "");
    }
}

#[tokio::test]
async fn trickling_does_not_prolong_a_head() {
    let (mut balancer, _target) = Balancer::manual().await;
    balancer.configure(|settings| settings.idle_timeout_ms = 300);
    let mut client = balancer.client().await;
    client.send("GET / HTTP/1.1\r\nA: ").await;
    let mut interval = tokio::time::interval(Duration::from_millis(10));
    within(async {
        while client.0.write_all(b"a").await.is_ok() {
            interval.tick().await;
        }
    })
    .await;
}

#[tokio::test]
async fn client_that_does_not_read_stalls_the_target_and_times_out() {
    let (mut balancer, target) = Balancer::manual().await;
    balancer.configure(|settings| settings.idle_timeout_ms = 500);
    let mut client = balancer.client().await;
    client.start("GET /", "").await;
    let mut upstream = target.accept().await;
    upstream.send("HTTP/1.1 200 OK\r\n\r\n").await;
    let megabyte = vec![0; 1 << 20];
    let mut written = 0;
    while within(upstream.0.write_all(&megabyte)).await.is_ok() {
        written += 1;
        assert!(written < 100, "the proxy buffers more than the kernel's sockets can hold");
    }
    wait::until_true("no request is in flight", async || balancer.web().in_flight() == 0).await;
}

#[tokio::test]
async fn rapid_resets_end_the_connection_and_leave_nothing_in_flight() {
    let (balancer, _target) = Balancer::manual().await;
    let mut frames = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    for stream in (1_u32..20_000).step_by(2).map(u32::to_be_bytes) {
        // HEADERS with `GET https://web/`, and RST_STREAM with CANCEL.
        frames.extend([b"\0\0\x08\x01\x05".as_slice(), &stream, b"\x82\x87\x84\x01\x03web"].concat());
        frames.extend([b"\0\0\x04\x03\0".as_slice(), &stream, b"\0\0\0\x08"].concat());
    }
    let mut client = tls_connect(balancer.https).await;
    // Both fail if the proxy has already reset the connection.
    let _ = within(client.write_all(&frames)).await;
    let _ = within(client.read_to_end(&mut Vec::new())).await;
    wait::until_true("no request is in flight", async || balancer.web().in_flight() == 0).await;
    assert!(balancer.counter("RequestCount") < 1000, "{}", balancer.counter("RequestCount"));
}

#[tokio::test]
async fn a_target_at_its_request_limit_is_skipped() {
    let addresses = [named("a").await, named("b").await];
    let proxy = Balancer::new(&group(&addresses)).await;
    let fill = |other| (0..8192).map(|_| proxy.web().select(None, &[other]).unwrap()).collect::<Vec<_>>();
    let _first = fill(addresses[1]);
    let mut client = proxy.client().await;
    for _ in 0..2 {
        assert_eq!(client.call("GET /", "").await.body, "b");
    }
    let _second = fill(addresses[0]);
    assert_eq!(client.call("GET /", "").await.status(), 503);
}

#[tokio::test]
async fn endless_chunk_size_is_refused() {
    let (balancer, _target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    client.start("POST /", "Transfer-Encoding: chunked\r\n").await;

    client.send(&"0".repeat(1 << 20)).await;
    assert_eq!(client.receive().await.status(), 400);
}

#[tokio::test]
async fn client_with_too_many_requests_in_flight_gets_503() {
    let (balancer, target) = Balancer::manual().await;
    let start = async || {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind((crate::fixture::LIMITED_CLIENT, 0).into()).unwrap();

        let mut client =
            crate::wire::Wire(tokio::io::BufReader::new(socket.connect(balancer.http).await.unwrap()));
        client.start("GET /", "").await;
        client
    };

    let _first = start().await;
    let _upstream = target.accept().await;
    assert_eq!(start().await.receive().await.status(), 503);
}
