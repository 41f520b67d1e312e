//! Streaming, HTTP/2, gRPC, WebSocket and TLS to targets.

use crate::fixture::{Balancer, group_with};
use crate::wire::{http2_client, hyper_target, listen, tls_connect, within};
use barque_proxy_api::{NodeKind, Protocol, ProtocolVersion};
use barque_test_support::wait;
use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

fn grpc_request(body: Bytes) -> Request<Full<Bytes>> {
    let request = Request::post("https://web/echo.Echo/Say").header("content-type", "application/grpc");
    request.header("te", "trailers").body(Full::new(body)).unwrap()
}

/// Streams the request's body back, followed by gRPC's trailers if the request accepts them.
async fn echo(
    request: Request<Incoming>,
) -> Response<impl http_body::Body<Data = Bytes, Error = hyper::Error>> {
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())]);
    let trailers = request.headers().contains_key("te").then_some(Ok(trailers));
    Response::new(request.into_body().map_frame(|frame| frame).with_trailers(async { trailers }))
}

/// Receives a request up to the text `payload`, sends an HTTP/2 frame, and waits for the end of the connection.
async fn reply_with_frame(mut stream: TcpStream, frame: &[u8]) {
    const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    stream.write_all(SETTINGS).await.unwrap();

    let mut received = Vec::new();
    while !received.windows(7).any(|window| window == b"payload") {
        assert_ne!(stream.read_buf(&mut received).await.unwrap(), 0);
    }
    stream.write_all(frame).await.unwrap();
    let _ = stream.read_to_end(&mut received).await;
}

#[tokio::test]
async fn only_a_stream_that_the_target_did_not_process_is_repeated() {
    let go_away: &[u8] = b"\0\0\x08\x07\0\0\0\0\0\0\0\0\0\0\0\0\0";
    let refused: &[u8] = b"\0\0\x04\x03\0\0\0\0\x01\0\0\0\x07";
    let internal_error: &[u8] = b"\0\0\x04\x03\0\0\0\0\x01\0\0\0\x02";

    for (frame, status) in [(go_away, 200), (refused, 200), (internal_error, 502)] {
        let working = hyper_target(false, echo).await;
        let is_first = AtomicBool::new(true);
        let target = listen(move |mut stream| {
            let is_first = is_first.swap(false, Ordering::Relaxed);
            async move {
                if is_first {
                    return reply_with_frame(stream, frame).await;
                }
                let _ = tokio::io::copy_bidirectional(
                    &mut stream,
                    &mut TcpStream::connect(working).await.unwrap(),
                )
                .await;
            }
        });
        let group =
            group_with(&[target.await], |settings| settings.set_protocol_version(ProtocolVersion::Grpc));
        let balancer = Balancer::new(&group).await;

        let mut client = http2_client(tls_connect(balancer.https).await).await;
        let response = within(client.send_request(grpc_request("payload".into()))).await.unwrap();
        assert_eq!(response.status(), status);
        assert_eq!(within(response.collect()).await.unwrap().to_bytes() == "payload", status == 200);
    }
}

#[tokio::test]
async fn events_are_not_buffered() {
    let (balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    client.start("GET /events", "TE: trailers\r\n").await;
    let mut upstream = target.accept().await;
    upstream.receive().await;
    upstream
        .send(
            "HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: sum\r\n\r\n",
        )
        .await;
    assert!(client.read_until("\r\n\r\n").await.starts_with("HTTP/1.1 200"));
    for event in ["data: 1\n", "data: 2\n"] {
        upstream.send(&format!("8;x=y\r\n{event}\r\n")).await;
        assert!(client.read_until(event).await.ends_with(event));
    }
    upstream.send("0\r\nSum: 3\r\n\r\n").await;
    assert_eq!(client.read_until("\r\n\r\n").await, "\r\n0\r\nSum: 3\r\n\r\n");
    client.start("GET /reused", "").await;
    assert!(upstream.receive().await.head.starts_with("GET /reused"));
}

#[tokio::test]
async fn every_framing_of_http1_is_understood() {
    let (balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    client.start("HEAD /", "").await;
    let mut upstream = target.accept().await;
    upstream.receive().await;
    upstream.send("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n").await;
    assert!(client.read_until("\r\n\r\n").await.contains("Content-Length: 5\r\n"));

    client.start("POST /", "Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n").await;
    assert_eq!(client.receive().await.status(), 100);
    client.send("2;a=b\r\nhi\r\n0\r\nX-Late: 1\r\n\r\n").await;
    assert_eq!(upstream.receive().await.body, "2\r\nhi\r\n0\r\n\r\n");
    upstream.send("HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n").await;
    assert!(client.read_until("\r\n\r\n").await.starts_with("HTTP/1.1 304"));

    client.send("GET / HTTP/1.0\r\n\r\n").await;
    assert_eq!(upstream.receive().await.headers("host"), [balancer.http.to_string()]);
    upstream.send("HTTP/1.0 200 OK\r\n\r\nuntil the end").await;
    drop(upstream);
    assert!(client.rest().await.ends_with("\r\n\r\nuntil the end"));
}

#[tokio::test]
async fn http2_cookies_are_joined_for_http1() {
    let (mut balancer, target) = Balancer::manual().await;
    balancer.configure(|settings| settings.forwards_tls_details = true);
    let mut client = http2_client(tls_connect(balancer.https).await).await;
    let request = Request::get("https://web:1/").header("cookie", "a=1").header("cookie", "b=2");
    let response = client.send_request(request.body(Full::default()).unwrap());
    let mut upstream = target.accept().await;
    let seen = upstream.receive().await;
    let values = ["cookie", "host", "x-forwarded-proto", "x-amzn-tls-version"].map(|name| seen.headers(name));
    assert_eq!(values, [["a=1; b=2"], ["web:1"], ["https"], ["TLSv1.3"]]);
    upstream.reply("", "ok").await;
    assert_eq!(within(response).await.unwrap().collect().await.unwrap().to_bytes(), "ok");
    assert_eq!(client.send_request(grpc_request(Bytes::new())).await.unwrap().status(), 464);
}

#[tokio::test]
async fn large_bodies_stream_in_both_directions_to_every_kind_of_target() {
    let payload: Bytes = (0..3_000_000_u32).map(|index| (index % 251) as u8).collect();
    for protocol in [Protocol::Http, Protocol::Https] {
        let target = hyper_target(protocol == Protocol::Https, echo).await;
        for version in [ProtocolVersion::Unspecified, ProtocolVersion::Http2, ProtocolVersion::Grpc] {
            let config = group_with(&[target], |settings| {
                settings.set_protocol(protocol);
                settings.set_protocol_version(version);
            });
            let balancer = Balancer::new(&config).await;
            let mut client = http2_client(tls_connect(balancer.https).await).await;
            let is_grpc = version == ProtocolVersion::Grpc;
            let mut request = grpc_request(payload.clone());
            if !is_grpc {
                request.headers_mut().clear();
            }
            let body = within(within(client.send_request(request)).await.unwrap().collect()).await.unwrap();
            assert_eq!(body.trailers().is_some_and(|trailers| trailers["grpc-status"] == "0"), is_grpc);
            assert!(body.to_bytes() == payload, "{protocol:?} {version:?}");
            let expected = if version == ProtocolVersion::Unspecified { 200 } else { 464 };
            assert_eq!(balancer.client().await.call("GET /", "").await.status(), expected);
            wait::until_true("no request is in flight", async || balancer.web().in_flight() == 0).await;
        }
    }
}

#[tokio::test]
async fn service_connect_accepts_both_versions_without_tls() {
    let config = group_with(&[hyper_target(false, echo).await], |settings| {
        settings.set_protocol_version(ProtocolVersion::Grpc)
    });
    let balancer = Balancer::start(NodeKind::ServiceConnect, &config).await;
    let mut client = http2_client(balancer.client().await.0).await;
    let response = within(client.send_request(grpc_request("hi".into()))).await.unwrap();
    assert_eq!(response.collect().await.unwrap().to_bytes(), "hi");
    assert_eq!(balancer.client().await.call("GET /", "").await.status(), 200);
}

#[tokio::test]
async fn websocket_outlives_shutdown_and_ends_with_its_target() {
    let (mut balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    client.start("GET /chat", "Connection: Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Key: k\r\n").await;
    let mut upstream = target.accept().await;
    let seen = upstream.receive().await;
    assert_eq!(
        ["upgrade", "connection", "sec-websocket-key"].map(|name| seen.headers(name)),
        [["websocket"], ["upgrade"], ["k"]]
    );
    upstream.send("HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nfirst\n").await;
    assert_eq!(client.receive().await.headers("upgrade"), ["websocket"]);
    assert_eq!(client.read_until("\n").await, "first\n");
    balancer.shutdown.cancel();
    client.send("second\n").await;
    assert_eq!((upstream.read_until("\n").await.as_str(), balancer.web().in_flight()), ("second\n", 1));
    balancer.set_group("web", &Default::default());
    assert_eq!(client.rest().await + &upstream.rest().await, "");
}

#[tokio::test]
async fn http2_get_with_content_is_ambiguous() {
    let (mut balancer, _target) = Balancer::manual().await;
    balancer.configure(|settings| settings.set_desync_mode(barque_proxy_api::DesyncMode::Strictest));
    let mut client = http2_client(tls_connect(balancer.https).await).await;
    let request = Request::get("https://web/").body(Full::from("GET /admin HTTP/1.1\r\nHost: web\r\n\r\n"));
    assert_eq!(within(client.send_request(request.unwrap())).await.unwrap().status(), 400);
}

#[tokio::test]
async fn target_receives_the_request_target_and_header_names_as_sent() {
    let (balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    let start = "GET /<a>?q={\"a\":1}&b>1";
    client.start(start, "SOAPAction: x\r\nx-lower: y\r\n").await;

    let head = target.accept().await.receive().await.head;
    assert!(head.starts_with(start) && head.contains("\nSOAPAction: x\r\nx-lower: y"), "{head}");
}

#[tokio::test]
async fn half_closing_client_receives_its_responses() {
    let (balancer, target) = Balancer::manual().await;
    let mut client = balancer.client().await;
    client.send(&"GET / HTTP/1.1\r\nHost: web\r\n\r\n".repeat(2)).await;
    client.0.shutdown().await.unwrap();

    let mut upstream = target.accept().await;
    for _ in 0..2 {
        upstream.receive().await;
        tokio::time::pause();
        tokio::time::advance(std::time::Duration::from_secs(1)).await;
        tokio::time::resume();
        upstream.reply("", "ok").await;
    }
    assert_eq!(client.rest().await.matches("200 OK").count(), 2);
}
