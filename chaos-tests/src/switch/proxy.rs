//! Proxies connections and applies the faults of their links.

use super::BACKEND_ADDRESS;
use super::callers::Callers;
use super::link::{Link, Links};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

/// Maximum number of segments in flight. Like a TCP window, it applies backpressure to the sender.
const SEGMENTS_MAX: usize = 64;
const SEGMENT_BYTES: usize = 8192;

/// Signals that the connection must be reset at both ends.
struct Reset;

/// Proxy for one port of a master.
pub(super) struct Proxy {
    pub(super) master: String,
    pub(super) port: u16,
    pub(super) links: watch::Receiver<Links>,
    pub(super) callers: Arc<Callers>,
}

impl Proxy {
    /// Accepts connections until the switch is dropped.
    pub(super) async fn serve(self, listener: std::net::TcpListener) {
        let listener = listener.set_nonblocking(true).and_then(|()| TcpListener::from_std(listener));
        let listener = listener.expect("the listener should register with tokio");
        let proxy = Arc::new(self);
        loop {
            // Out of descriptors: retry until other connections close.
            let Ok((inbound, address)) = listener.accept().await else { continue };
            tokio::spawn(Arc::clone(&proxy).connect(inbound, address));
        }
    }

    async fn connect(self: Arc<Self>, inbound: TcpStream, address: SocketAddr) {
        let proxy = Arc::clone(&self);
        let Ok(caller) = tokio::task::spawn_blocking(move || proxy.callers.name(address, proxy.port)).await
        else {
            return;
        };
        let mut forward =
            Direction { ends: (caller.clone(), self.master.clone()), links: self.links.clone() };
        let mut reverse = Direction { ends: (self.master.clone(), caller), links: self.links.clone() };
        forward.until(|line| !line.blocks_connections).await;
        // A handshake needs both directions.
        while forward.link().is_cut || reverse.link().is_cut {
            forward.wait_until_open().await;
            reverse.wait_until_open().await;
        }
        if is_closed(&inbound).await {
            return;
        }
        let _ = match TcpStream::connect((BACKEND_ADDRESS, self.port)).await {
            Ok(outbound) => relay_both(inbound, outbound, forward, reverse).await,
            // The master is not listening, so reset the connection.
            Err(_) => inbound.set_zero_linger(),
        };
    }
}

/// Returns whether the client has already closed the connection.
async fn is_closed(inbound: &TcpStream) -> bool {
    let ready = tokio::time::timeout(Duration::ZERO, inbound.ready(Interest::READABLE)).await;
    ready.is_ok_and(|ready| ready.is_ok_and(|ready| ready.is_read_closed()))
}

async fn relay_both(
    mut inbound: TcpStream,
    mut outbound: TcpStream,
    forward: Direction,
    reverse: Direction,
) -> io::Result<()> {
    inbound.set_nodelay(true)?;
    outbound.set_nodelay(true)?;
    let (inbound_reader, inbound_writer) = inbound.split();
    let (outbound_reader, outbound_writer) = outbound.split();
    let mut initiator = forward.clone();
    let result = tokio::select! {
        result = async { tokio::try_join!(relay(inbound_reader, outbound_writer, forward), relay(outbound_reader, inbound_writer, reverse)) } => result,
        () = initiator.until(|line| line.blocks_connections) => Err(Reset),
    };
    if let Err(Reset) = result {
        inbound.set_zero_linger()?;
        outbound.set_zero_linger()?;
    }
    Ok(())
}

/// One direction of a connection.
#[derive(Clone)]
struct Direction {
    ends: (String, String),
    links: watch::Receiver<Links>,
}

impl Direction {
    fn link(&self) -> Link {
        self.links.borrow().between(&self.ends)
    }

    /// Waits until the link is not cut.
    async fn wait_until_open(&mut self) {
        self.until(|line| !line.is_cut).await;
    }

    async fn until(&mut self, condition: fn(Link) -> bool) {
        let Self { ends, links } = self;
        if links.wait_for(|links| condition(links.between(ends))).await.is_err() {
            // The switch was dropped, and this task is about to be cancelled.
            std::future::pending::<()>().await;
        }
    }
}

/// Forwards segments until the sender closes or the connection breaks. Closes and errors are delayed like
/// data.
async fn relay(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, mut direction: Direction) -> Result<(), Reset> {
    let (sender, mut in_flight) = mpsc::channel::<(Instant, io::Result<Vec<u8>>)>(SEGMENTS_MAX);
    let send_direction = direction.clone();
    let receive = async move {
        let mut arrival = Instant::now();
        loop {
            let mut segment = vec![0; SEGMENT_BYTES];
            let read = from.read(&mut segment).await.map(|count| {
                segment.truncate(count);
                segment
            });
            let line = send_direction.link();
            let bytes = read.as_ref().map_or(0, Vec::len);
            // Preserve order: a segment never arrives before its predecessor.
            arrival = arrival.max(Instant::now() + line.latency()) + line.transmission_time(bytes);
            if sender.send((arrival, read)).await.is_err() || bytes == 0 {
                return std::future::pending::<()>().await;
            }
        }
    };
    let deliver = async move {
        while let Some((arrival, segment)) = in_flight.recv().await {
            // polls: simulates the latency of the link.
            sleep_until(arrival).await;
            direction.wait_until_open().await;
            let segment = segment.map_err(|_| Reset)?;
            if segment.is_empty() {
                let _ = to.shutdown().await;
                return Ok(());
            }
            if direction.link().should_reset() {
                let _ = to.write_all(&segment[..segment.len() / 2]).await;
                return Err(Reset);
            }
            if to.write_all(&segment).await.is_err() {
                // The sender learns of the failure through the reverse direction.
                return Ok(());
            }
        }
        Ok(())
    };
    tokio::select! {
        delivered = deliver => delivered,
        () = receive => Ok(()),
    }
}
