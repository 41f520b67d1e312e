//! The lifetime of one request: its timeouts, and its accounting when it ends.

use crate::access_log::Entry;
use crate::body::UploadProgress;
use crate::error::Failure;
use crate::server::Connection;
use crate::timer::IdleTimer;
use crate::{Lease, Listener, Metric, Permit};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// The status that is logged if the client leaves before the response.
const CLIENT_CLOSED: u16 = 460;

/// A request and its response. Dropping it counts and logs them, and releases the target.
pub(crate) struct Exchange {
    pub(crate) connection: Arc<Connection>,
    pub(crate) listener: Arc<Listener>,
    pub(crate) timer: RequestTimer,
    /// The last target that was tried.
    pub(crate) lease: Option<Lease>,
    /// The status that the client received.
    status: Option<u16>,
    /// The time until the target's response began.
    pub(crate) target_time: Option<Duration>,
    /// Without the body, which `timer` counts.
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) log_entry: Option<Box<Entry>>,
    pub(crate) permit: Option<Permit>,
}

impl Exchange {
    pub(crate) fn new(
        connection: Arc<Connection>,
        listener: Arc<Listener>,
        upload: Option<Arc<UploadProgress>>,
    ) -> Self {
        connection.activity.begin_request();
        let started_at = Instant::now();
        let idle_timeout = listener.idle_timeout;
        let timer = RequestTimer { started_at, idle_timeout, idle: None, upload, sent_frames: 0, sampled: 0 };
        Self {
            connection,
            listener,
            timer,
            lease: None,
            status: None,
            target_time: None,
            received_bytes: 0,
            sent_bytes: 0,
            log_entry: None,
            permit: None,
        }
    }

    /// Records the head of the response. It must be called at most once.
    pub(crate) fn record_response(&mut self, status: u16, head_bytes: u64) {
        self.status = Some(status);
        self.record_sent(head_bytes);
        self.connection.activity.begin_response();
    }

    pub(crate) fn record_sent(&mut self, bytes: u64) {
        self.sent_bytes += bytes;
        self.timer.sent_frames += 1;
        self.connection.activity.touch();
    }

    /// Waits until the request must be aborted.
    pub(crate) fn poll_expired(&mut self, context: &mut Context<'_>) -> Poll<Failure> {
        self.lease.as_ref().map_or(Poll::Pending, |lease| self.timer.poll_expired(context, lease, false))
    }

    pub(crate) fn status(&self) -> u16 {
        self.status.unwrap_or(CLIENT_CLOSED)
    }

    fn count(&self) {
        let node = &*self.listener.counters;
        let group = self.lease.as_ref().map(|lease| &*lease.settings.counters);
        let status = Metric::of_status(self.status(), self.target_time.is_some());
        node.add(Metric::ProcessedBytes, self.received_bytes + self.sent_bytes);
        if let Some((group, time)) =
            group.zip(self.target_time).filter(|_| !self.listener.is_service_connect())
        {
            group.add_response_time(time);
        }
        for counters in [node].into_iter().chain(group) {
            counters.add(Metric::RequestCount, 1);
            if let Some(metric) = status {
                counters.add(metric, 1);
            }
            if let Some(time) = self.target_time {
                counters
                    .add(Metric::TargetResponseTimeMicroseconds, time.as_micros().try_into().unwrap_or(0));
            }
        }
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.received_bytes += self.timer.uploaded_bytes();
        self.count();
        if let (Some(log), Some(entry)) = (&self.listener.access_log, &self.log_entry) {
            log.write(&entry.format(self));
        }
        self.connection.activity.end_request(self.status.is_some());
    }
}

/// The timeouts of a request to a target.
pub(crate) struct RequestTimer {
    pub(crate) started_at: Instant,
    idle_timeout: Duration,
    idle: Option<IdleTimer>,
    upload: Option<Arc<UploadProgress>>,
    sent_frames: u64,
    /// The progress in both directions at the last sample.
    sampled: u64,
}

impl RequestTimer {
    fn uploaded_bytes(&self) -> u64 {
        self.upload.as_ref().map_or(0, |upload| upload.bytes.load(Relaxed))
    }

    /// Waits until the target is removed, no data has moved for the idle timeout, or the group's request timeout ends.
    /// A request that `may_move` to another target also stops waiting if the machine of its own goes silent.
    pub(crate) fn poll_expired(
        &mut self,
        context: &mut Context<'_>,
        lease: &Lease,
        may_move: bool,
    ) -> Poll<Failure> {
        let limit =
            Some(lease.settings.config.request_timeout_ms).filter(|ms| *ms > 0).map(Duration::from_millis);
        // Idle time never exceeds total time, so the shorter timeout can serve for both.
        let timeout = limit.map_or(self.idle_timeout, |limit| limit.min(self.idle_timeout));
        loop {
            let progress = self.uploaded_bytes() + self.sent_frames;
            let idle = self.idle.get_or_insert_with(|| IdleTimer::new(self.started_at, timeout));
            let was_active = || std::mem::replace(&mut self.sampled, progress) != progress;
            let is_idle = ready!(idle.poll_sample(context, timeout, was_active));
            if lease.target.is_removed() {
                return Poll::Ready(Failure::Removed);
            }
            if lease.detect_silence() && may_move {
                return Poll::Ready(Failure::Silent);
            }
            if is_idle
                && self.upload.as_ref().is_some_and(|upload| upload.is_waiting_for_client.load(Relaxed))
            {
                return Poll::Ready(Failure::ClientTimeout);
            }
            if is_idle || limit.is_some_and(|limit| self.started_at.elapsed() >= limit) {
                return Poll::Ready(Failure::Timeout);
            }
        }
    }
}
