//! Tests of the endpoint on a real socket.

use barque_identity::{Clients, Security};
use barque_test_support::aws::recorded_at;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::testing::{gateway, recorded};

struct Endpoint {
    address: std::net::SocketAddr,
    shutdown: CancellationToken,
    served: JoinHandle<()>,
}

async fn endpoint(limits: Limits) -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = CancellationToken::new();
    let acceptor = Security::plain().acceptor(Clients::Web).unwrap();
    let served = tokio::spawn(serve(gateway(recorded_at(), limits), listener, acceptor, shutdown.clone()));
    Endpoint { address, shutdown, served }
}

impl Endpoint {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    async fn stop(self) {
        self.shutdown.cancel();
        self.served.await.unwrap();
    }
}

/// Returns the head and body of the recorded request, with `extra` header lines added.
fn request(extra: &str) -> (String, String) {
    let recorded = recorded("describe-services");
    let headers: String =
        recorded.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let length = recorded.body.len();
    (format!("POST / HTTP/1.1\r\n{headers}{extra}content-length: {length}\r\n\r\n"), recorded.body)
}

/// Reads until the peer closes the connection or the text contains `until`.
async fn read(stream: &mut TcpStream, until: &str) -> String {
    let mut text = Vec::new();
    while !String::from_utf8_lossy(&text).contains(until) {
        if stream.read_buf(&mut text).await.unwrap_or(0) == 0 {
            break;
        }
    }
    String::from_utf8_lossy(&text).into_owned()
}

#[tokio::test]
async fn rejects_huge_declared_body_immediately() {
    let endpoint = endpoint(Limits::default()).await;
    let mut stream = endpoint.connect().await;
    let (head, _) = request("");
    let head = head.replace("content-length: ", "content-length: 1000000000");
    stream.write_all(head.as_bytes()).await.unwrap();
    let response = read(&mut stream, "}").await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    assert!(response.contains("x-amzn-requestid: "), "{response}");
    endpoint.stop().await;
}

#[tokio::test]
async fn client_that_writes_oversized_body_receives_error() {
    let endpoint = endpoint(Limits::default()).await;
    let mut stream = endpoint.connect().await;
    let (head, _) = request("");
    let length = 4 << 20;
    let head = head.replace("content-length: ", &format!("content-length: {length}\r\nx-was: "));
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b' '; length]).await.unwrap();
    let response = read(&mut stream, "}").await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    endpoint.stop().await;
}

#[tokio::test]
async fn rejects_oversized_headers() {
    let endpoint = endpoint(Limits::default()).await;
    let large = format!("x-large: {}\r\n", "x".repeat(100 << 10));
    let many: String = (0..120).map(|number| format!("x-{number}: 1\r\n")).collect();
    let mut stream = endpoint.connect().await;
    stream.write_all(request(&many).0.as_bytes()).await.unwrap();
    let response = read(&mut stream, "\r\n\r\n").await;
    assert!(response.starts_with("HTTP/1.1 431 "), "{response}");

    // The server may close the connection while the client is still writing, which can discard the response.
    let mut stream = endpoint.connect().await;
    let _ = stream.write_all(request(&large).0.as_bytes()).await;
    let response = read(&mut stream, "\r\n\r\n").await;
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 431 "), "{response}");
    endpoint.stop().await;
}

#[tokio::test]
async fn finishes_in_flight_request_on_shutdown() {
    let endpoint = endpoint(Limits::default()).await;
    let mut stream = endpoint.connect().await;
    let (head, body) = request("expect: 100-continue\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    // `100 Continue` shows that the endpoint is processing the request.
    assert!(read(&mut stream, "\r\n\r\n").await.starts_with("HTTP/1.1 100 "));
    endpoint.shutdown.cancel();
    stream.write_all(body.as_bytes()).await.unwrap();
    let response = read(&mut stream, "\0").await;
    assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    endpoint.served.await.unwrap();
}

#[tokio::test]
async fn serves_excess_connection_when_slot_frees() {
    let endpoint = endpoint(Limits { connections_max: 1, ..Limits::default() }).await;
    let (head, body) = request("connection: close\r\n");
    let mut first = endpoint.connect().await;
    let mut second = endpoint.connect().await;
    for stream in [&mut first, &mut second] {
        stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
    }
    assert!(read(&mut first, "\0").await.starts_with("HTTP/1.1 200 "));
    assert!(read(&mut second, "\0").await.starts_with("HTTP/1.1 200 "));
    endpoint.stop().await;
}

#[tokio::test]
async fn idle_connections_do_not_displace_authenticated_or_new_ones() {
    let endpoint = endpoint(Limits { connections_max: 8, ..Limits::default() }).await;
    let (head, body) = request("");
    let call = async |stream: &mut TcpStream| {
        stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        let response = read(stream, r#""DescribeServices"}"#).await;
        assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
    };
    let mut signed = endpoint.connect().await;
    call(&mut signed).await;
    let mut idle = Vec::new();
    for _ in 0..40 {
        let mut stream = endpoint.connect().await;
        let _ = stream.write_all(&head.as_bytes()[..40]).await;
        idle.push(stream);
    }
    call(&mut endpoint.connect().await).await;
    call(&mut signed).await;
    assert_eq!(read(&mut idle[0], "\0").await, "", "the oldest idle connection is closed");
    drop(idle);
    endpoint.stop().await;
}
