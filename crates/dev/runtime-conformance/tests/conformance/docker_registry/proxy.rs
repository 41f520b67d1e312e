//! A proxy in front of a registry, which can interrupt responses.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

/// Forwards every request to one registry, regardless of the requested host, until it is dropped.
pub(crate) struct Proxy {
    pub(crate) address: String,
    /// The head of each request received.
    pub(crate) requests: Arc<Mutex<Vec<String>>>,
    _server: AbortOnDropHandle<()>,
}

struct Forwarder {
    upstream: String,
    requests: Arc<Mutex<Vec<String>>>,
    /// The number of responses still to interrupt, and the byte count at which to do so.
    interruptions: Mutex<usize>,
    interrupt_after_bytes: u64,
}

impl Proxy {
    /// Starts a proxy to the registry at `upstream`. The first `interruptions` responses longer than
    /// `interrupt_after_bytes` bytes are cut off at that length.
    pub(crate) async fn start(upstream: &str, interruptions: usize, interrupt_after_bytes: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a port");
        let address = listener.local_addr().expect("get the local address").to_string();
        let requests = Arc::default();
        let forwarder = Forwarder {
            upstream: upstream.to_owned(),
            requests: Arc::clone(&requests),
            interruptions: Mutex::new(interruptions),
            interrupt_after_bytes,
        };
        let forwarder = Arc::new(forwarder);
        let server = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let forwarder = Arc::clone(&forwarder);
                // The client may have disconnected.
                connections.spawn(async move { drop(forwarder.forward(stream).await) });
            }
        });
        Self { address, requests, _server: AbortOnDropHandle::new(server) }
    }
}

impl Forwarder {
    async fn forward(&self, mut client: TcpStream) -> std::io::Result<()> {
        let mut head = Vec::new();
        let mut byte = [0];
        while !head.ends_with(b"\r\n\r\n") {
            client.read_exact(&mut byte).await?;
            head.push(byte[0]);
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        self.requests.lock().push(head.clone());
        let mut registry = TcpStream::connect(&self.upstream).await?;
        if head.starts_with("CONNECT ") {
            client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n").await?;
            copy_bidirectional(&mut client, &mut registry).await?;
            return Ok(());
        }
        // Rewrite the proxy-style URL to a path. Allow one response per connection, so that it can be
        // interrupted.
        let (first, rest) = head.split_once("\r\n").unwrap_or_default();
        let path = first.split_once(" http://").and_then(|(verb, url)| Some((verb, url.split_once('/')?.1)));
        let first = path.map_or_else(|| first.to_owned(), |(verb, path)| format!("{verb} /{path}"));
        let is_forwarded = |line: &&str| !line.to_ascii_lowercase().starts_with("connection:");
        let rest = rest.split("\r\n").filter(is_forwarded).collect::<Vec<_>>().join("\r\n");
        registry.write_all(format!("{first}\r\nConnection: close\r\n{rest}").as_bytes()).await?;
        let mut prefix = (&mut registry).take(self.interrupt_after_bytes);
        let length = copy(&mut prefix, &mut client).await?;
        if length == self.interrupt_after_bytes && self.should_interrupt() {
            return Ok(());
        }
        copy(&mut registry, &mut client).await?;
        client.shutdown().await
    }

    fn should_interrupt(&self) -> bool {
        let mut interruptions = self.interruptions.lock();
        let is_due = *interruptions > 0;
        *interruptions = interruptions.saturating_sub(1);
        is_due
    }
}
