//! Tests unauthenticated denial-of-service attacks: slow, idle and excessive connections, and floods. The
//! leader must keep its leadership and keep serving clients from other source addresses.

use super::Fixture;
use chaos_tests::api::{self, Api};
use chaos_tests::frames::{self, END_HEADERS, Kind, frame};
use chaos_tests::installation::MasterEntry;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::wire::Wire;
use chaos_tests::{processes, report};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Source address of the malicious connections.
const ATTACKER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// Response deadline for legitimate clients. Far above normal latency on a busy host, and far below the
/// lifetime of the malicious connections.
const RESPONSE_DEADLINE: Duration = Duration::from_secs(8);
/// Number of idle connections.
const IDLE_CONNECTIONS: usize = 3000;
const METHOD_PATH: &str = "/barque.control.v1.ClusterService/ListClusters";

/// The leader under attack.
struct Target {
    fixture: Fixture,
    leader: MasterEntry,
    term: u64,
}

impl Target {
    async fn start() -> Self {
        let hard_limit =
            nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE).unwrap().1;
        nix::sys::resource::setrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE, hard_limit, hard_limit)
            .unwrap();
        let fixture = Fixture::start().await;
        let leader = fixture.installation.master(&api::leader(&fixture.installation).await);
        let term = Api::new(&leader.grpc).status().await.unwrap().term;
        Self { fixture, leader, term }
    }

    /// Asserts that reads and writes on both ports are served promptly.
    async fn assert_serves(&self, attack: &str) {
        let file = self.fixture.installation.file();
        let started = Instant::now();
        let served = async {
            let input = br#"{"clusterName":"meanwhile"}"#;
            let created = Wire::new(&file, &self.leader.aws).call("CreateCluster", input).await;
            assert_eq!(created.status, 200, "{attack}: {created:?}");
            let status = Api::new(&self.leader.grpc).status().await.unwrap();
            assert_eq!((&status.leader, status.term), (&self.leader.name, self.term), "{attack}");
        };
        let is_prompt = tokio::time::timeout(RESPONSE_DEADLINE, served).await.is_ok();
        assert!(is_prompt, "other clients waited more than {RESPONSE_DEADLINE:?} during {attack}");
        report::figure(&format!("latency of other clients during {attack}"), started.elapsed());
    }

    async fn connect(&self, address: &str) -> TcpStream {
        frames::connect_from(ATTACKER_ADDRESS, address).await.unwrap()
    }

    /// Opens `count` connections that each send `payload` and then stay idle.
    async fn open_many(&self, address: &str, count: usize, payload: &[u8]) -> Vec<TcpStream> {
        let mut crowd = Vec::new();
        for _ in 0..count {
            let mut stream = self.connect(address).await;
            // Connections over the limit may already be closed.
            let _ = stream.write_all(payload).await;
            crowd.push(stream);
        }
        crowd
    }

    async fn assert_survived(self) {
        self.fixture.assert_healthy().await;
        let status = Api::new(&self.leader.grpc).status().await.unwrap();
        assert_eq!(
            (status.leader, status.term),
            (self.leader.name.clone(), self.term),
            "the leader is unchanged"
        );
        let resident = processes::resident_kib(self.leader.pid);
        assert!(resident < 512 << 10, "the master uses {resident} KiB");
    }
}

/// Waits until the master has closed all of the connections.
async fn wait_until_closed(connections: Vec<TcpStream>, description: &str) {
    let mut open = connections;
    wait::until(&format!("{description} are closed"), TIMEOUT, async || {
        open.retain(|stream| {
            let mut bytes = [0; 512];
            // Drain any data that precedes the close.
            let is_closed = loop {
                match stream.try_read(&mut bytes) {
                    Ok(0) => break true,
                    Ok(_) => {}
                    Err(error) => break error.kind() != std::io::ErrorKind::WouldBlock,
                }
            };
            !is_closed
        });
        if open.is_empty() { Ok(()) } else { Err(format!("{} are still open", open.len())) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn closes_idle_connections_without_blocking_others() {
    let target = Target::start().await;
    for (port, address) in [("AWS", &target.leader.aws), ("gRPC", &target.leader.grpc)] {
        let description = format!("{IDLE_CONNECTIONS} idle connections to the {port} port");
        let idle = target.open_many(address, IDLE_CONNECTIONS, b"").await;
        target.assert_serves(&description).await;
        // These connections send only part of the HTTP/2 preface.
        let partial = target.open_many(address, 100, &frames::PREFACE[..20]).await;
        wait_until_closed(idle, &description).await;
        wait_until_closed(partial, "connections with a partial preface").await;
    }
    target.assert_survived().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn slow_requests_do_not_delay_others() {
    let target = Target::start().await;
    let aws = Wire::new(&target.fixture.installation.file(), &target.leader.aws);
    let head = aws.head("ListClusters", b"{}", "Content-Length: 2\r\n");
    let slow_heads = target.open_many(&target.leader.aws, 500, &head.as_bytes()[..head.len() / 2]).await;
    target.assert_serves("500 requests with incomplete headers").await;
    let slow_bodies = target.open_many(&target.leader.aws, 500, &[head.as_bytes(), b"{"].concat()).await;
    target.assert_serves("500 requests with incomplete bodies").await;

    let open = frame(Kind::Headers, 0, 1, &frames::call_headers(METHOD_PATH));
    let endless_headers =
        target.open_many(&target.leader.grpc, 200, &[frames::handshake(), open].concat()).await;
    target.assert_serves("200 connections with unterminated header blocks").await;
    let calls = (0..500)
        .map(|call| frame(Kind::Headers, END_HEADERS, 2 * call + 1, &frames::call_headers(METHOD_PATH)));
    let calls: Vec<u8> = [frames::handshake()].into_iter().chain(calls).flatten().collect();
    let without_message = target.open_many(&target.leader.grpc, 20, &calls).await;
    target.assert_serves("10000 calls that never send their message").await;

    wait_until_closed(slow_bodies, "requests without a body").await;
    drop((slow_heads, endless_headers, without_message));
    target.assert_survived().await;
}

/// Sends `payload` repeatedly until the master closes the connection, and returns the number of bytes sent.
async fn flood(mut stream: TcpStream, payload: &[u8], bytes_max: usize) -> usize {
    let mut sent_bytes = 0;
    while sent_bytes < bytes_max {
        let mut discard = [0; 4096];
        // Drain the responses, or the master would close the connection for not reading.
        let _ = stream.try_read(&mut discard);
        if stream.write_all(payload).await.is_err() {
            break;
        }
        sent_bytes += payload.len();
    }
    sent_bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cuts_off_floods() {
    let target = Target::start().await;
    let leader = &target.leader;

    // CVE-2023-44487 (rapid reset): streams are reset as soon as they are opened.
    for (port, address) in [("AWS", &leader.aws), ("gRPC", &leader.grpc)] {
        let resets = async {
            for _ in 0..50 {
                let calls = (0..2000).flat_map(|call| {
                    let open =
                        frame(Kind::Headers, END_HEADERS, 2 * call + 1, &frames::call_headers(METHOD_PATH));
                    [open, frame(Kind::ResetStream, 0, 2 * call + 1, &8_u32.to_be_bytes())].concat()
                });
                let calls: Vec<u8> = calls.collect();
                let mut stream = target.connect(address).await;
                let _ = stream.write_all(&[frames::handshake(), calls].concat()).await;
                // Read until the master closes the connection or finishes responding.
                let _ = tokio::time::timeout(Duration::from_millis(200), stream.read_to_end(&mut Vec::new()))
                    .await;
            }
        };
        let description = format!("a rapid reset attack on the {port} port");
        tokio::join!(resets, target.assert_serves(&description));
    }

    // 100,000 headers, over HTTP/1.1 and HTTP/2.
    let headers: String = (0..100_000).map(|number| format!("X-Header-{number}: x\r\n")).collect();
    let request = format!("POST / HTTP/1.1\r\nHost: x\r\n{headers}\r\n");
    let mut stream = target.connect(&leader.aws).await;
    let _ = stream.write_all(request.as_bytes()).await;
    drop(stream);
    let mut opened = target.connect(&leader.grpc).await;
    let open = frame(Kind::Headers, 0, 1, &frames::call_headers(METHOD_PATH));
    opened.write_all(&[frames::handshake(), open].concat()).await.unwrap();
    let more = frame(Kind::Continuation, 0, 1, &frames::header("x", "y").repeat(2000));
    let accepted_bytes = flood(opened, &more, 1 << 30).await;
    report::print(&format!("figure: endless headers are cut off after {} KiB", accepted_bytes >> 10));
    assert!(accepted_bytes < 64 << 20, "{accepted_bytes} bytes of headers were accepted");
    target.assert_serves("endless headers").await;

    // A 1 GiB message, sent without regard to flow control.
    let mut large = target.connect(&leader.grpc).await;
    let open = frame(Kind::Headers, END_HEADERS, 1, &frames::call_headers(METHOD_PATH));
    let prefix = frame(Kind::Data, 0, 1, &[[0].as_slice(), &(1_u32 << 30).to_be_bytes()].concat());
    large.write_all(&[frames::handshake(), open, prefix].concat()).await.unwrap();
    let accepted_bytes = flood(large, &frame(Kind::Data, 0, 1, &[0; 16_000]), 1 << 30).await;
    report::print(&format!("figure: a 1 GiB message is cut off after {} KiB", accepted_bytes >> 10));
    assert!(accepted_bytes < 64 << 20, "{accepted_bytes} bytes of one message were accepted");
    target.assert_serves("1 GiB messages").await;
    target.assert_survived().await;
}
