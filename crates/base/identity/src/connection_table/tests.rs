//! Eviction tests on loopback sockets.

use super::*;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;

const CAPACITY: usize = 10;

struct Port {
    listener: TcpListener,
    table: ConnectionTable,
}

/// An admitted connection. Its server side reads until it fails.
struct Client {
    _stream: TcpStream,
    server: JoinHandle<()>,
}

impl Port {
    async fn new() -> Self {
        Self {
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            table: ConnectionTable::new(CAPACITY),
        }
    }

    /// Connects from 127.0.0.`host`.
    async fn connect(&self, host: u8, is_authenticated: bool) -> Option<Client> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, host], 0).into()).unwrap();
        let stream = socket.connect(self.listener.local_addr().unwrap()).await.unwrap();
        let mut admitted = self.table.admit(self.listener.accept().await.unwrap().0).await?;
        if is_authenticated {
            admitted.slot.mark_authenticated();
        }
        let server = tokio::spawn(async move { drop(admitted.read_u8().await) });
        Some(Client { _stream: stream, server })
    }
}

fn open_count(clients: &[Client]) -> usize {
    clients.iter().filter(|client| !client.server.is_finished()).count()
}

#[tokio::test]
async fn idle_connections_evict_only_each_other() {
    let port = Port::new().await;
    let others = [port.connect(2, true).await.unwrap(), port.connect(1, false).await.unwrap()];
    let mut flood = Vec::new();
    for _ in 0..5 * CAPACITY {
        flood.push(port.connect(2, false).await.unwrap());
    }
    assert_eq!((open_count(&others), open_count(&flood)), (2, CAPACITY - 2));
    assert!(port.connect(3, false).await.is_some());
}

#[tokio::test]
async fn authenticated_client_cannot_lock_out_others() {
    let port = Port::new().await;
    let mut greedy = Vec::new();
    while let Some(client) = port.connect(2, true).await {
        greedy.push(client);
        assert!(greedy.len() <= CAPACITY);
    }
    let _other = port.connect(3, true).await.expect("a connection should be evicted");
    assert_eq!((open_count(&greedy[..CAPACITY - 1]), open_count(&greedy)), (CAPACITY - 1, CAPACITY - 1));
}
