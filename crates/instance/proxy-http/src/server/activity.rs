//! Decides when a client's connection is idle or too old.

use crate::Listener;
use crate::timer::IdleTimer;
use std::future::poll_fn;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// What happens on a connection, as reported by its stream and its requests.
#[derive(Default)]
pub(crate) struct Activity {
    is_touched: AtomicBool,
    /// The requests that have not ended.
    requests: AtomicUsize,
    /// The requests that wait for the head of their response. Their own timers limit them.
    waiting_requests: AtomicUsize,
    has_partial_head: AtomicBool,
    pub(super) is_tunnel: AtomicBool,
    /// Whether the body of a request may not have been read to its end.
    pub(crate) has_unread_body: AtomicBool,
    /// Whether the client should open another connection for its next request.
    pub(super) is_closing: AtomicBool,
    idle_timeout_ms: AtomicU64,
    keep_alive_ms: AtomicU64,
}

impl Activity {
    pub(super) fn new(listener: Option<&Listener>) -> Self {
        let activity =
            Self { idle_timeout_ms: 60_000.into(), keep_alive_ms: u64::MAX.into(), ..Self::default() };
        if let Some(listener) = listener {
            activity.use_timeouts_of(listener);
        }
        activity
    }

    pub(super) fn use_timeouts_of(&self, listener: &Listener) {
        let to_ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        self.idle_timeout_ms.store(to_ms(listener.idle_timeout), Relaxed);
        self.keep_alive_ms.store(to_ms(listener.keep_alive), Relaxed);
    }

    fn idle_timeout(&self) -> Duration {
        Duration::from_millis(self.idle_timeout_ms.load(Relaxed))
    }

    pub(crate) fn touch(&self) {
        self.is_touched.store(true, Relaxed);
    }

    /// Records HTTP/1.1 input. Only the first bytes of a head count, so a client cannot prolong it by trickling.
    pub(super) fn record_input(&self) {
        if !self.has_requests() && !self.has_partial_head() {
            self.has_partial_head.store(true, Relaxed);
            self.touch();
        }
    }

    pub(super) fn has_requests(&self) -> bool {
        self.requests.load(Relaxed) > 0
    }

    pub(super) fn has_partial_head(&self) -> bool {
        self.has_partial_head.load(Relaxed)
    }

    pub(crate) fn begin_request(&self) {
        self.has_partial_head.store(false, Relaxed);
        self.requests.fetch_add(1, Relaxed);
        self.waiting_requests.fetch_add(1, Relaxed);
    }

    pub(crate) fn begin_response(&self) {
        self.waiting_requests.fetch_sub(1, Relaxed);
    }

    pub(crate) fn end_request(&self, has_response: bool) {
        if !has_response {
            self.waiting_requests.fetch_sub(1, Relaxed);
        }
        self.requests.fetch_sub(1, Relaxed);
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_touched.load(Relaxed) || self.waiting_requests.load(Relaxed) > 0
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The connection is too old, or the proxy shuts down. It occurs once.
    Closing,
    Idle,
}

/// Samples a connection's activity.
pub(super) struct Watchdog<'a> {
    activity: &'a Activity,
    timer: IdleTimer,
    accepted_at: Instant,
    shutdown: CancellationToken,
}

impl<'a> Watchdog<'a> {
    pub(super) fn new(activity: &'a Activity, shutdown: CancellationToken) -> Self {
        let accepted_at = Instant::now();
        Self { activity, timer: IdleTimer::new(accepted_at, activity.idle_timeout()), accepted_at, shutdown }
    }

    pub(super) async fn next(&mut self) -> Event {
        poll_fn(|context| self.poll(context)).await
    }

    pub(super) async fn idle(&mut self) {
        while self.next().await != Event::Idle {}
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        let activity = self.activity;
        loop {
            let was_active = || activity.is_touched.swap(false, Relaxed) || activity.is_active();
            if ready!(self.timer.poll_sample(context, activity.idle_timeout(), was_active)) {
                return Poll::Ready(Event::Idle);
            }
            let is_old =
                self.accepted_at.elapsed() >= Duration::from_millis(activity.keep_alive_ms.load(Relaxed));
            if (is_old || self.shutdown.is_cancelled()) && !activity.is_closing.swap(true, Relaxed) {
                return Poll::Ready(Event::Closing);
            }
        }
    }
}
