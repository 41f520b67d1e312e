//! Forwards TCP connections. Their number is bounded only by the process's descriptor limit.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Timeout for connecting to the container.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_RETRY_BACKOFF: Duration = Duration::from_millis(20);
const BUFFER_BYTES: usize = 64 << 10;

/// The open connections of all ports. They outlive the listeners.
#[derive(Clone, Default)]
pub(super) struct Connections {
    tasks: TaskTracker,
    container_exited: CancellationToken,
}

impl Connections {
    pub(super) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Waits until everything that the exited container has sent is handed to the kernel.
    pub(super) async fn drain(&self) {
        self.container_exited.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Accepts connections until the future is dropped.
pub(super) async fn serve(listener: TcpListener, target: SocketAddr, connections: Connections) {
    loop {
        match listener.accept().await {
            Ok((client, _peer)) => {
                connections.tasks.spawn(relay(client, target, connections.container_exited.clone()));
            }
            // The process is probably out of descriptors until a connection closes.
            Err(_) => tokio::time::sleep(ACCEPT_RETRY_BACKOFF).await,
        }
    }
}

async fn relay(mut client: TcpStream, target: SocketAddr, container_exited: CancellationToken) {
    let Ok(Ok(mut server)) = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(target)).await else {
        return;
    };
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let mut upload = pin!(copy(from_client, to_server));
    let mut download = pin!(copy(from_server, to_client));
    tokio::select! {
        // A server that has stopped reading may still have sent a response.
        end = &mut upload => if end != End::ReadFailed {
            download.await;
        },
        end = &mut download => if end == End::Closed {
            container_exited.run_until_cancelled(upload).await;
        },
    }
}

/// Why one direction of a connection ended.
#[derive(PartialEq, Eq)]
enum End {
    Closed,
    ReadFailed,
    WriteFailed,
}

/// Copies one direction. It has a buffer only while data is in transit, so idle connections are cheap.
async fn copy(from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> End {
    while from.readable().await.is_ok() {
        let mut buffer = Vec::with_capacity(BUFFER_BYTES);
        match from.try_read_buf(&mut buffer) {
            Ok(0) => return to.shutdown().await.map_or(End::WriteFailed, |()| End::Closed),
            Ok(_) => {
                if to.write_all(&buffer).await.is_err() {
                    return End::WriteFailed;
                }
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(_) => break,
        }
    }
    End::ReadFailed
}
