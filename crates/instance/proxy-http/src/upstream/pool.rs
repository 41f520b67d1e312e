//! The reusable connections to one registration of a target.

use super::{http1, http2};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::time::Instant;

/// The number of idle HTTP/1.1 connections that are kept for one target.
const IDLE_CONNECTIONS_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct Pool {
    state: Mutex<State>,
    /// Held while an HTTP/2 connection opens, so that a burst of requests shares it.
    pub(super) http2_connecting: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// Whether the target is draining or removed, so that nothing is kept.
    is_closed: bool,
    /// Idle connections with their expiry. The most recent is reused first, so that a surplus expires.
    http1: Vec<(http1::Connection, Instant)>,
    http2: Vec<(Arc<http2::Connection>, Instant)>,
}

impl Pool {
    pub(crate) fn set_closed(&self, is_closed: bool) {
        *self.state.lock() = State { is_closed, ..State::default() };
    }

    pub(crate) fn clear(&self) {
        let mut state = self.state.lock();
        state.http1.clear();
        state.http2.clear();
    }

    pub(crate) fn close_expired(&self, now: Instant) {
        let mut state = self.state.lock();
        state.http1.retain_mut(|(connection, expiry)| now < *expiry && connection.is_quiet());
        state.http2.retain(|(connection, expiry)| now < *expiry && !connection.is_closed());
    }

    pub(super) fn take_http1(&self, now: Instant) -> Option<http1::Connection> {
        loop {
            let (mut connection, expiry) = self.state.lock().http1.pop()?;
            if now < expiry && connection.is_quiet() {
                return Some(connection);
            }
        }
    }

    pub(super) fn put_http1(&self, connection: http1::Connection, expiry: Instant) {
        let mut state = self.state.lock();
        if !state.is_closed && state.http1.len() < IDLE_CONNECTIONS_MAX {
            state.http1.push((connection, expiry));
        }
    }

    /// Returns a connection with room for a stream, and postpones its expiry. Each reference counts as a stream.
    pub(super) fn share_http2(&self, new_expiry: Instant) -> Option<Arc<http2::Connection>> {
        let mut state = self.state.lock();
        state.http2.retain(|(connection, _)| !connection.is_closed());
        let (connection, expiry) = state
            .http2
            .iter_mut()
            .find(|(connection, _)| Arc::strong_count(connection) <= http2::STREAMS_MAX)?;
        *expiry = new_expiry;
        Some(connection.clone())
    }

    pub(super) fn add_http2(&self, connection: &Arc<http2::Connection>, expiry: Instant) {
        let mut state = self.state.lock();
        if !state.is_closed {
            state.http2.push((connection.clone(), expiry));
        }
    }

    /// Starts no more streams on a connection. It closes after its last stream.
    pub(super) fn retire_http2(&self, retired: &Arc<http2::Connection>) {
        self.state.lock().http2.retain(|(connection, _)| !Arc::ptr_eq(connection, retired));
    }
}
