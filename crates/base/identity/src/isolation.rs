//! Fault injection for drills: blocks the connections of this process without closing them.
//!
//! A blocked socket is neither read nor written, so its peer observes silence and must detect the fault by its
//! own timeouts. The fault needs no privileges and exists only in memory.

use crate::connection::Socket;
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Maximum duration of a fault. The affected process enforces it, regardless of the request.
pub const FAULT_DURATION_MAX: Duration = Duration::from_secs(300);

/// How long an exemption is kept: the longest fault plus the time to prepare it.
const EXEMPTION_TTL: Duration = Duration::from_secs(FAULT_DURATION_MAX.as_secs() + 60);

/// A class of connections. A fault blocks its own class and those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    /// Outbound connections to masters, and connections to the Raft port.
    Masters,
    /// Also the inbound connections of clients and agents.
    All,
}

/// The switch that blocks the connections of one process. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Isolation(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// Mirrors `State::fault.is_some()`, so that normal I/O takes no lock.
    is_active: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    fault: Option<(Traffic, CancellationToken)>,
    /// Remote addresses of the inbound connections that control a fault, and when each was added.
    exempt: Vec<(SocketAddr, Instant)>,
    /// Sockets that were dropped during the fault. Closing them now would notify their peers.
    parked: Vec<Box<dyn Socket>>,
}

/// A fault in effect. Dropping it ends the fault.
#[derive(Debug)]
#[must_use]
pub struct Fault {
    isolation: Isolation,
    deadline: tokio::time::Instant,
}

impl Isolation {
    /// Blocks `traffic` until the returned fault expires or is dropped. Returns `None` if a fault is already
    /// in effect.
    #[must_use]
    pub fn start(&self, traffic: Traffic, duration: Duration) -> Option<Fault> {
        let mut state = self.0.state.lock();
        if state.fault.is_some() {
            return None;
        }
        state.fault = Some((traffic, CancellationToken::new()));
        self.0.is_active.store(true, Ordering::Release);
        let deadline = tokio::time::Instant::now() + duration.min(FAULT_DURATION_MAX);
        Some(Fault { isolation: self.clone(), deadline })
    }

    /// Exempts the inbound connection from `address`, so that it can end a fault early.
    pub fn exempt(&self, address: SocketAddr) {
        let mut state = self.0.state.lock();
        state.exempt.retain(|(other, since)| *other != address && since.elapsed() < EXEMPTION_TTL);
        state.exempt.push((address, Instant::now()));
    }

    /// Waits until no fault is in effect.
    pub async fn until_clear(&self) {
        while let Some(ended) = self.blocker(Traffic::Masters, None) {
            ended.cancelled().await;
        }
    }

    /// Makes `socket` subject to faults. `address` is the remote address of an inbound connection.
    pub(crate) fn gate(
        &self,
        socket: impl Socket + 'static,
        class: Traffic,
        address: Option<SocketAddr>,
    ) -> GatedSocket {
        GatedSocket {
            socket: Some(Box::new(socket)),
            parks: self.blocker(class, address).is_none(),
            isolation: self.clone(),
            class,
            address,
            waits: [None, None],
        }
    }

    /// If the connection is blocked, returns a token that is cancelled when the fault ends.
    fn blocker(&self, class: Traffic, address: Option<SocketAddr>) -> Option<CancellationToken> {
        if !self.0.is_active.load(Ordering::Acquire) {
            return None;
        }
        self.0.state.lock().blocker(class, address).cloned()
    }
}

impl State {
    fn blocker(&self, class: Traffic, address: Option<SocketAddr>) -> Option<&CancellationToken> {
        let (traffic, ended) = self.fault.as_ref()?;
        let is_exempt = self.exempt.iter().any(|(exempt, _)| Some(*exempt) == address);
        (class <= *traffic && !is_exempt).then_some(ended)
    }
}

impl Fault {
    /// Keeps the fault in effect until its duration has elapsed or `cancelled` completes. Returns whether it
    /// lasted for its whole duration.
    pub async fn hold(self, cancelled: impl Future<Output = ()>) -> bool {
        tokio::time::timeout_at(self.deadline, cancelled).await.is_err()
    }
}

impl Drop for Fault {
    fn drop(&mut self) {
        let shared = &self.isolation.0;
        let ended = {
            let mut state = shared.state.lock();
            shared.is_active.store(false, Ordering::Release);
            std::mem::take(&mut *state)
        };
        if let Some((_, token)) = ended.fault {
            token.cancel();
        }
    }
}

/// A socket that makes no progress while a fault blocks it.
#[derive(Debug)]
pub(crate) struct GatedSocket {
    /// `None` only during the drop.
    socket: Option<Box<dyn Socket>>,
    /// Whether the socket stays open if it is dropped during a fault. False for a socket accepted during the
    /// fault, which bounds the number of parked sockets.
    parks: bool,
    isolation: Isolation,
    class: Traffic,
    address: Option<SocketAddr>,
    /// One per direction, because different tasks may read and write.
    waits: [Option<Pin<Box<WaitForCancellationFutureOwned>>>; 2],
}

const READ: usize = 0;
const WRITE: usize = 1;

impl GatedSocket {
    fn poll_open(
        &mut self,
        cx: &mut Context<'_>,
        direction: usize,
    ) -> Poll<io::Result<Pin<&mut Box<dyn Socket>>>> {
        while let Some(ended) = self.isolation.blocker(self.class, self.address) {
            let wait = self.waits[direction].get_or_insert_with(|| Box::pin(ended.cancelled_owned()));
            ready!(wait.as_mut().poll(cx));
            self.waits[direction] = None;
        }
        Poll::Ready(self.socket.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}

impl Drop for GatedSocket {
    fn drop(&mut self) {
        let shared = &self.isolation.0;
        if self.parks && shared.is_active.load(Ordering::Acquire) {
            let mut state = shared.state.lock();
            if state.blocker(self.class, self.address).is_some() {
                state.parked.extend(self.socket.take());
            }
        }
    }
}

impl AsyncRead for GatedSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_open(cx, READ))?.poll_read(cx, buf)
    }
}

impl AsyncWrite for GatedSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_open(cx, WRITE))?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_open(cx, WRITE))?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_open(cx, WRITE))?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_open(cx, WRITE))?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    fn pair(isolation: &Isolation, class: Traffic, port: u16) -> (GatedSocket, DuplexStream) {
        let (near, far) = tokio::io::duplex(64);
        (isolation.gate(near, class, Some(([127, 0, 0, 1], port).into())), far)
    }

    #[tokio::test]
    async fn fault_blocks_both_directions_until_it_expires() {
        let isolation = Isolation::default();
        let (mut near, mut far) = pair(&isolation, Traffic::Masters, 1);
        let fault = isolation.start(Traffic::All, Duration::from_millis(1)).unwrap();
        assert!(isolation.start(Traffic::All, Duration::ZERO).is_none());
        far.write_u8(7).await.unwrap();
        assert!(near.read_u8().now_or_never().is_none());
        assert!(near.write_u8(1).now_or_never().is_none());
        let (read, has_expired) = tokio::join!(near.read_u8(), fault.hold(std::future::pending()));
        assert_eq!((read.unwrap(), has_expired), (7, true));
    }

    #[tokio::test]
    async fn fault_spares_other_classes_and_exempt_connections() {
        let isolation = Isolation::default();
        let (mut client, _far) = pair(&isolation, Traffic::All, 1);
        let (mut control, _far) = pair(&isolation, Traffic::Masters, 2);
        isolation.exempt(([127, 0, 0, 1], 2).into());
        let _fault = isolation.start(Traffic::Masters, FAULT_DURATION_MAX).unwrap();
        assert!(client.write_u8(1).now_or_never().is_some());
        assert!(control.write_u8(1).now_or_never().is_some());
    }

    #[tokio::test]
    async fn peer_sees_close_only_after_fault() {
        let isolation = Isolation::default();
        let (near, mut far) = pair(&isolation, Traffic::Masters, 1);
        let fault = isolation.start(Traffic::Masters, FAULT_DURATION_MAX).unwrap();
        drop(near);
        assert!(far.read_u8().now_or_never().is_none());
        drop(fault);
        assert_eq!(far.read_u8().await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
