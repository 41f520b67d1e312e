//! `/ui/changes`: server-sent events that trigger the update of a page. They carry no data, so every session may
//! receive them, and the page is authorized again when it is fetched.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use barque_control::console::authenticate;
use barque_operations::Consistency;
use http::request::Parts;
use http::{StatusCode, header};
use parking_lot::Mutex;

use crate::Console;

/// Interval at which a stream looks for changes, which also coalesces them.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// An idle stream sends a heartbeat after this many polls. The script treats a longer silence as a lost master.
const HEARTBEAT_POLLS: u32 = 10;
const STREAMS_MAX: usize = 512;
const SESSION_STREAMS_MAX: usize = 8;

/// The number of open streams of each session.
#[derive(Clone, Default)]
pub(crate) struct Streams(Arc<Mutex<HashMap<String, usize>>>);

struct Permit {
    streams: Streams,
    session: String,
}

impl Streams {
    fn try_acquire(&self, session: String) -> Option<Permit> {
        let mut open = self.0.lock();
        if open.values().sum::<usize>() >= STREAMS_MAX || open.get(&session) >= Some(&SESSION_STREAMS_MAX) {
            return None;
        }
        *open.entry(session.clone()).or_default() += 1;
        Some(Permit { streams: self.clone(), session })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut open = self.streams.0.lock();
        if let Some(count @ 2..) = open.remove(&self.session) {
            open.insert(self.session.clone(), count - 1);
        }
    }
}

/// The applied index, the leader, and whether there is a quorum.
type Version = (Option<u64>, Option<u64>, bool);

struct Subscriber {
    console: Console,
    permit: Permit,
    /// `None` at first, because the state may have changed since the page was rendered.
    version: Option<Version>,
}

impl Subscriber {
    /// Returns the next event, or `None` when the session ends or the master shuts down.
    async fn next(&mut self) -> Option<&'static str> {
        let Console { operations, shutdown, .. } = &self.console;
        authenticate(operations, &self.permit.session, Consistency::Stale).await.ok()??;
        for _ in 0..HEARTBEAT_POLLS {
            shutdown.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await?;
            let status = operations.replica().consensus().status();
            let version = Some((status.applied_index, status.leader, self.console.has_quorum()));
            if std::mem::replace(&mut self.version, version) != version {
                return Some("data: change\n\n");
            }
        }
        Some("data: idle\n\n")
    }
}

pub(crate) async fn stream(State(console): State<Console>, parts: Parts) -> Response {
    let Ok(Some(session)) = console.session(&parts).await else {
        return StatusCode::UNAUTHORIZED.into_response();
    };
    let Some(permit) = console.streams.try_acquire(session.secret) else {
        return StatusCode::TOO_MANY_REQUESTS.into_response();
    };
    let events =
        futures::stream::unfold(Subscriber { console, permit, version: None }, |mut subscriber| async {
            Some((Ok::<_, Infallible>(subscriber.next().await?), subscriber))
        });
    // The second header stops nginx from buffering the stream.
    let headers = [(header::CONTENT_TYPE.as_str(), "text/event-stream"), ("x-accel-buffering", "no")];
    (headers, Body::from_stream(events)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_streams_per_session_and_in_total() {
        let streams = Streams::default();
        let mut permits: Vec<_> = std::iter::from_fn(|| streams.try_acquire("one".into())).collect();
        assert_eq!(permits.len(), SESSION_STREAMS_MAX);
        permits.extend((0..).map_while(|session: u32| streams.try_acquire(session.to_string())));
        assert_eq!(permits.len(), STREAMS_MAX);
        drop(permits);
        assert!(streams.0.lock().is_empty());
    }
}
