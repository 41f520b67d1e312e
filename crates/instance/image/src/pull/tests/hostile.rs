//! Tests pulls from a registry that tries to exhaust or redirect the agent.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use barque_outbound::AddressPolicy;
use barque_runtime::PullBehavior;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::store;
use crate::{PullOptions, digest};

/// The size of a flood. It is far above the limits and the buffers of a connection.
const FLOOD_BYTES: usize = 64 << 20;

/// The status line with any headers, and the body. Without a body, the server sends a flood.
type Reply = (String, Option<String>);

struct Server {
    port: u16,
    requests: Arc<AtomicUsize>,
    completed_floods: Arc<AtomicUsize>,
    _task: AbortOnDropHandle<()>,
}

impl Server {
    /// Starts a server that calls `reply` with its own port and the path of each request.
    async fn start(reply: impl Fn(u16, &str) -> Reply + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let requests = Arc::new(AtomicUsize::new(0));
        let completed_floods = Arc::new(AtomicUsize::new(0));
        let request_count = Arc::clone(&requests);
        let flood_count = Arc::clone(&completed_floods);

        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut stream = BufReader::new(stream);
                let mut head = String::new();
                while stream.read_line(&mut head).await.is_ok_and(|length| length > "\r\n".len()) {}
                request_count.fetch_add(1, Ordering::SeqCst);

                let (status, body) = reply(port, head.split(' ').nth(1).unwrap_or_default());
                let is_flood = body.is_none();
                let body = body.unwrap_or_else(|| " ".repeat(FLOOD_BYTES));
                let response = format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}");
                if stream.write_all(response.as_bytes()).await.is_ok() && is_flood {
                    flood_count.fetch_add(1, Ordering::SeqCst);
                }
            }
        });
        Self { port, requests, completed_floods, _task: AbortOnDropHandle::new(task) }
    }

    async fn failed_pull(&self, options: &PullOptions) -> String {
        let (_dir, store) = store();
        let image = format!("127.0.0.1:{}/web:v1", self.port);
        store.pull(&image, PullBehavior::Always, None, options).await.unwrap_err().to_string()
    }
}

fn status(line: &str) -> Reply {
    (line.to_owned(), Some(String::new()))
}

fn flood(line: &str) -> Reply {
    (line.to_owned(), None)
}

fn challenge(host: &str, port: u16) -> Reply {
    status(&format!("401 Unauthorized\r\nWWW-Authenticate: Bearer realm=\"http://{host}:{port}/token\""))
}

/// Returns a manifest whose configuration also names `url` as its location.
fn manifest(url: &str) -> Reply {
    let kind = "application/vnd.oci.image.config.v1+json";
    let config = json!({"mediaType": kind, "digest": digest::sha256(b""), "size": 0, "urls": [url]});
    ("200 OK".to_owned(), Some(json!({"schemaVersion": 2, "config": config, "layers": []}).to_string()))
}

#[tokio::test]
async fn oversized_responses_are_abandoned() {
    type Replies = fn(u16, &str) -> Reply;
    let cases: [(&str, Replies); 4] = [
        ("manifest", |_, path| if path == "/v2/" { status("200 OK") } else { flood("200 OK") }),
        ("error", |_, path| if path == "/v2/" { status("200 OK") } else { flood("404 Not Found") }),
        ("configuration", |_, path| if path.contains("/blobs/") { flood("200 OK") } else { manifest("") }),
        (
            "token",
            |port, path| {
                if path.starts_with("/token") { flood("200 OK") } else { challenge("127.0.0.1", port) }
            },
        ),
    ];

    let mut buffered = Vec::new();
    for (name, replies) in cases {
        let registry = Server::start(replies).await;
        registry.failed_pull(&PullOptions::default()).await;
        if registry.completed_floods.load(Ordering::SeqCst) > 0 {
            buffered.push(name);
        }
    }
    assert_eq!(buffered, [""; 0]);
}

#[tokio::test]
async fn registry_cannot_refer_to_a_forbidden_address() {
    // Linux delivers connections to 0.0.0.0 on loopback, but the policy never allows that address.
    type Replies = fn(u16, &str) -> Reply;
    let cases: [(&str, Replies); 3] = [
        ("redirect", |port, _| status(&format!("307 Moved\r\nLocation: http://0.0.0.0:{port}/"))),
        ("realm", |port, _| challenge("0.0.0.0", port)),
        ("foreign blob", |port, path| {
            let url = format!("http://0.0.0.0:{port}/");
            if path.contains("/blobs/") { status("404 Not Found") } else { manifest(&url) }
        }),
    ];

    let mut followed = Vec::new();
    for (name, replies) in cases {
        let victim = Server::start(|_, _| status("404 Not Found")).await;
        let victim_port = victim.port;
        let registry = Server::start(move |_, path| replies(victim_port, path)).await;

        let error = registry.failed_pull(&PullOptions::default()).await;
        if victim.requests.load(Ordering::SeqCst) > 0 {
            followed.push(name);
        } else {
            assert!(name == "foreign blob" || error.contains("outbound_networks"), "{error}");
        }
    }
    assert_eq!(followed, [""; 0]);
}

#[tokio::test]
async fn registry_itself_needs_an_allowed_address() {
    let registry = Server::start(|_, _| status("404 Not Found")).await;
    let mut options = PullOptions::default();

    options.registries.addresses = AddressPolicy::PublicOr(Vec::new());
    assert!(registry.failed_pull(&options).await.contains("outbound_networks"));
    assert_eq!(registry.requests.load(Ordering::SeqCst), 0);

    options.registries.addresses = AddressPolicy::PublicOr(vec!["127.0.0.1/32".parse().unwrap()]);
    assert!(registry.failed_pull(&options).await.contains("check its name and tag"));
}
