//! The endpoint on a real socket.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::testing::{gateway, recorded, recorded_at};
use barque_identity::{Clients, Security};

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

/// The recorded request as bytes, with `extra` lines in its head and its body split off.
fn request(extra: &str) -> (String, String) {
    let recorded = recorded("describe-services");
    let headers: String =
        recorded.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let length = recorded.body.len();
    (format!("POST / HTTP/1.1\r\n{headers}{extra}content-length: {length}\r\n\r\n"), recorded.body)
}

/// Reads until the other side closes, or the text has `until` in it.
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
async fn a_body_announced_far_over_the_limit_is_refused_at_once() {
    let endpoint = endpoint(Limits::default()).await;
    let mut stream = endpoint.connect().await;
    let (head, _) = request("");
    let head = head.replace("content-length: ", "content-length: 1000000000");
    stream.write_all(head.as_bytes()).await.unwrap();
    let answer = read(&mut stream, "}").await;
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    assert!(answer.contains("x-amzn-requestid: "), "{answer}");
    endpoint.stop().await;
}

#[tokio::test]
async fn who_writes_a_body_over_the_limit_before_reading_still_gets_the_answer() {
    let endpoint = endpoint(Limits::default()).await;
    let mut stream = endpoint.connect().await;
    let (head, _) = request("");
    let length = 4 << 20;
    let head = head.replace("content-length: ", &format!("content-length: {length}\r\nx-was: "));
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b' '; length]).await.unwrap();
    let answer = read(&mut stream, "}").await;
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    endpoint.stop().await;
}

#[tokio::test]
async fn heads_over_the_limits_are_refused() {
    let endpoint = endpoint(Limits::default()).await;
    let large = format!("x-large: {}\r\n", "x".repeat(100 << 10));
    let many: String = (0..120).map(|number| format!("x-{number}: 1\r\n")).collect();
    let mut stream = endpoint.connect().await;
    stream.write_all(request(&many).0.as_bytes()).await.unwrap();
    let answer = read(&mut stream, "\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");

    // The other side may close while we still write, and take its answer with it.
    let mut stream = endpoint.connect().await;
    let _ = stream.write_all(request(&large).0.as_bytes()).await;
    let answer = read(&mut stream, "\r\n\r\n").await;
    assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 431 "), "{answer}");
    endpoint.stop().await;
}

#[tokio::test]
async fn a_request_under_way_is_finished_at_shutdown() {
    let endpoint = endpoint(Limits::default()).await;
    let mut stream = endpoint.connect().await;
    let (head, body) = request("expect: 100-continue\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    // The endpoint asks for the body: it is at work on the request.
    assert!(read(&mut stream, "\r\n\r\n").await.starts_with("HTTP/1.1 100 "));
    endpoint.shutdown.cancel();
    stream.write_all(body.as_bytes()).await.unwrap();
    let answer = read(&mut stream, "\0").await;
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    endpoint.served.await.unwrap();
}

#[tokio::test]
async fn connections_over_the_limit_are_served_when_one_is_free() {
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
async fn idle_connections_displace_neither_a_signed_one_nor_a_new_one() {
    let endpoint = endpoint(Limits { connections_max: 8, ..Limits::default() }).await;
    let (head, body) = request("");
    let call = async |stream: &mut TcpStream| {
        stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        let answer = read(stream, r#""DescribeServices"}"#).await;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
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
    assert_eq!(read(&mut idle[0], "\0").await, "", "the oldest was closed");
    drop(idle);
    endpoint.stop().await;
}
