//! Bounds the open connections of one port, and decides which to evict when it is full.
//!
//! A full port evicts a connection instead of rejecting the new one, because idle connections could otherwise
//! lock out other clients. It evicts the oldest unauthenticated connection of the address that has the most.
//! An authenticated connection is evicted only if no unauthenticated ones exist and its address has more
//! connections than the new client's.

use crate::caller_limiter::client_key;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Maximum number of unauthenticated connections per port, regardless of the open file limit, because each
/// uses memory.
const UNAUTHENTICATED_MAX: usize = 4096;
/// An address with at most this many connections is treated as an ordinary client.
const ORDINARY_CONNECTIONS_MAX: usize = 4;
/// How long an ordinary client has to authenticate, and how long it waits for a free slot.
const GRACE: Duration = Duration::from_secs(2);

/// The connections of one port. Clones share the table.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionTable {
    free: Arc<Semaphore>,
    entries: Arc<Mutex<Entries>>,
}

#[derive(Debug, Default)]
struct Entries {
    last_id: u64,
    unauthenticated: Group,
    authenticated: Group,
}

/// Connections by address, oldest first.
#[derive(Debug, Default)]
struct Group {
    count: usize,
    by_address: BTreeMap<IpAddr, BTreeMap<u64, Entry>>,
}

#[derive(Debug)]
struct Entry {
    accepted_at: Instant,
    evicted: CancellationToken,
}

impl Group {
    fn insert(&mut self, address: IpAddr, id: u64, entry: Entry) {
        self.count += 1;
        self.by_address.entry(address).or_default().insert(id, entry);
    }

    fn remove(&mut self, address: IpAddr, id: u64) -> Option<Entry> {
        let connections = self.by_address.get_mut(&address)?;
        let entry = connections.remove(&id)?;
        if connections.is_empty() {
            self.by_address.remove(&address);
        }
        self.count -= 1;
        Some(entry)
    }

    fn count_of(&self, address: IpAddr) -> usize {
        self.by_address.get(&address).map_or(0, BTreeMap::len)
    }
}

impl Entries {
    /// Evicts one connection in favor of a new one from `newcomer`. Returns `false` if none can be evicted
    /// now.
    fn evict(&mut self, newcomer: IpAddr) -> bool {
        let victim = if self.unauthenticated.count > 0 {
            self.take_unauthenticated()
        } else {
            self.take_authenticated(newcomer)
        };
        victim.map(|entry| entry.evicted.cancel()).is_some()
    }

    fn take_unauthenticated(&mut self) -> Option<Entry> {
        let now = Instant::now();
        let candidates = self.unauthenticated.by_address.iter().filter_map(|(address, entries)| {
            let (id, oldest) = entries.first_key_value()?;
            let may_close = entries.len() > ORDINARY_CONNECTIONS_MAX || now >= oldest.accepted_at + GRACE;
            may_close.then_some((entries.len(), Reverse(*id), *address))
        });
        let (_, Reverse(id), address) = candidates.max()?;
        self.unauthenticated.remove(address, id)
    }

    fn take_authenticated(&mut self, newcomer: IpAddr) -> Option<Entry> {
        let (address, entries) =
            self.authenticated.by_address.iter().max_by_key(|(_, entries)| entries.len())?;
        if entries.len() <= ORDINARY_CONNECTIONS_MAX.max(self.authenticated.count_of(newcomer) + 1) {
            return None;
        }
        let address = *address;
        let newest = *entries.last_key_value()?.0;
        self.authenticated.remove(address, newest)
    }
}

impl ConnectionTable {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(capacity.max(1))), entries: Arc::default() }
    }

    /// Registers an accepted socket, evicting another if necessary. Returns `None` and closes the socket if
    /// no slot is available.
    pub(crate) async fn admit(&self, socket: TcpStream) -> Option<AdmittedSocket> {
        let address =
            socket.peer_addr().map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |peer| client_key(peer.ip()));
        let permit = match Arc::clone(&self.free).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => self.evict_and_acquire(address).await?,
        };
        let evicted = CancellationToken::new();
        let mut entries = self.entries.lock();
        if entries.unauthenticated.count >= UNAUTHENTICATED_MAX && !entries.evict(address) {
            return None;
        }
        entries.last_id += 1;
        let id = entries.last_id;
        entries.unauthenticated.insert(
            address,
            id,
            Entry { accepted_at: Instant::now(), evicted: evicted.clone() },
        );
        drop(entries);
        Some(AdmittedSocket {
            socket,
            slot: ConnectionSlot { entries: Arc::clone(&self.entries), address, id },
            evicted: Box::pin(evicted.cancelled_owned()),
            bytes_until_trusted: None,
            _permit: permit,
        })
    }

    async fn evict_and_acquire(&self, newcomer: IpAddr) -> Option<OwnedSemaphorePermit> {
        for _ in 0..2 {
            {
                let mut entries = self.entries.lock();
                // Waiting blocks the accept queue, so a client that already has many connections is rejected
                // immediately.
                if !entries.evict(newcomer)
                    && entries.authenticated.count_of(newcomer) > ORDINARY_CONNECTIONS_MAX
                {
                    return None;
                }
            }
            // The permit is released only when the evicted socket is closed.
            if let Ok(permit) = tokio::time::timeout(GRACE, Arc::clone(&self.free).acquire_owned()).await {
                return permit.ok();
            }
        }
        None
    }
}

/// A connection's entry in the table of its port.
#[derive(Debug, Clone)]
pub struct ConnectionSlot {
    entries: Arc<Mutex<Entries>>,
    address: IpAddr,
    id: u64,
}

impl ConnectionSlot {
    /// Records that the client has presented valid credentials, which protects the connection from eviction.
    pub fn mark_authenticated(&self) {
        let mut entries = self.entries.lock();
        if let Some(entry) = entries.unauthenticated.remove(self.address, self.id) {
            entries.authenticated.insert(self.address, self.id, entry);
        }
    }

    /// Evicts the connection, for example because its client has stopped reading a response.
    pub fn evict(&self) {
        let mut entries = self.entries.lock();
        let entry = entries.authenticated.remove(self.address, self.id);
        if let Some(entry) = entry.or_else(|| entries.unauthenticated.remove(self.address, self.id)) {
            entry.evicted.cancel();
        }
    }
}

/// A socket that counts against its port's limit. Reads and writes fail once it is evicted.
pub struct AdmittedSocket {
    pub(crate) socket: TcpStream,
    pub(crate) slot: ConnectionSlot,
    evicted: Pin<Box<WaitForCancellationFutureOwned>>,
    /// On a port without credentials: bytes still to be read before the connection counts as authenticated.
    pub(crate) bytes_until_trusted: Option<usize>,
    _permit: OwnedSemaphorePermit,
}

impl std::fmt::Debug for AdmittedSocket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdmittedSocket").field("socket", &self.socket).finish_non_exhaustive()
    }
}

impl AdmittedSocket {
    /// Waits for the client's first byte without consuming it. Returns `None` at the end of the stream.
    pub(crate) async fn peek_byte(&mut self) -> io::Result<Option<u8>> {
        std::future::poll_fn(|cx| {
            let mut byte = [0];
            let mut buffer = ReadBuf::new(&mut byte);
            let peeked = self.socket.poll_peek(cx, &mut buffer).map_ok(|_| buffer.filled().first().copied());
            self.unless_evicted(cx, peeked)
        })
        .await
    }

    /// Passes a result through, but fails instead of waiting on an evicted connection.
    fn unless_evicted<T>(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_pending() && self.evicted.as_mut().poll(cx).is_ready() {
            let error = io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "connection evicted because the port is full or the client has stalled",
            );
            return Poll::Ready(Err(error));
        }
        result
    }
}

impl Drop for AdmittedSocket {
    fn drop(&mut self) {
        let ConnectionSlot { entries, address, id } = &self.slot;
        let mut entries = entries.lock();
        entries.unauthenticated.remove(*address, *id);
        entries.authenticated.remove(*address, *id);
    }
}

impl AsyncRead for AdmittedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.socket).poll_read(cx, buf);
        if let Some(missing) = self.bytes_until_trusted {
            self.bytes_until_trusted = missing.checked_sub(buf.filled().len() - before);
            if self.bytes_until_trusted.is_none() {
                self.slot.mark_authenticated();
            }
        }
        self.unless_evicted(cx, read)
    }
}

impl AsyncWrite for AdmittedSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.unless_evicted(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        self.unless_evicted(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
