//! What lies between a machine and its registry: a proxy that knows one way only, and a line that breaks.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

/// Brings whoever comes to one registry, whatever he asked for, until it is dropped.
pub(crate) struct Way {
    pub(crate) address: String,
    /// The head of each request.
    pub(crate) requests: Arc<Mutex<Vec<String>>>,
    _server: AbortOnDropHandle<()>,
}

struct Line {
    to: String,
    requests: Arc<Mutex<Vec<String>>>,
    /// How many answers it breaks off yet, and after how many bytes.
    breaks: Mutex<usize>,
    breaks_after: u64,
}

impl Way {
    /// To the registry at `to`. The first `breaks` answers that are longer than `breaks_after` end there.
    pub(crate) async fn start(to: &str, breaks: usize, breaks_after: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let requests = Arc::default();
        let line = Line {
            to: to.to_owned(),
            requests: Arc::clone(&requests),
            breaks: Mutex::new(breaks),
            breaks_after,
        };
        let line = Arc::new(line);
        let server = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let line = Arc::clone(&line);
                // Who hangs up has what he wanted.
                connections.spawn(async move { drop(line.carry(stream).await) });
            }
        });
        Self { address, requests, _server: AbortOnDropHandle::new(server) }
    }
}

impl Line {
    async fn carry(&self, mut client: TcpStream) -> std::io::Result<()> {
        let (mut head, mut byte) = (Vec::new(), [0]);
        while !head.ends_with(b"\r\n\r\n") {
            client.read_exact(&mut byte).await?;
            head.push(byte[0]);
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        self.requests.lock().push(head.clone());
        let mut registry = TcpStream::connect(&self.to).await?;
        if head.starts_with("CONNECT ") {
            client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n").await?;
            copy_bidirectional(&mut client, &mut registry).await?;
            return Ok(());
        }
        // A proxy is asked for a URL, a server for a path. One answer for each connection can be broken off.
        let (first, rest) = head.split_once("\r\n").unwrap_or_default();
        let path = first.split_once(" http://").and_then(|(verb, url)| Some((verb, url.split_once('/')?.1)));
        let first = path.map_or_else(|| first.to_owned(), |(verb, path)| format!("{verb} /{path}"));
        let kept = |line: &&str| !line.to_ascii_lowercase().starts_with("connection:");
        let rest = rest.split("\r\n").filter(kept).collect::<Vec<_>>().join("\r\n");
        registry.write_all(format!("{first}\r\nConnection: close\r\n{rest}").as_bytes()).await?;
        let mut begin = (&mut registry).take(self.breaks_after);
        let length = copy(&mut begin, &mut client).await?;
        if length == self.breaks_after && self.is_to_break() {
            return Ok(());
        }
        copy(&mut registry, &mut client).await?;
        client.shutdown().await
    }

    fn is_to_break(&self) -> bool {
        let mut breaks = self.breaks.lock();
        let is_due = *breaks > 0;
        *breaks = breaks.saturating_sub(1);
        is_due
    }
}
