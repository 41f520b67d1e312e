//! Selects the master that serves a channel.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Time after which the next master is tried while the previous one has not responded.
const ATTEMPT_DELAY: Duration = Duration::from_millis(300);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// The masters of an installation, and the connection to one of them.
#[derive(Debug)]
pub(crate) struct Masters {
    endpoints: Vec<Endpoint>,
    current: Mutex<Connection>,
}

/// A connection to one master. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    pub(crate) channel: Channel,
    /// The master's position among the endpoints.
    position: usize,
    has_failed: Arc<AtomicBool>,
}

impl Connection {
    /// Makes the next call select a master again.
    pub(crate) fn mark_failed(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }
}

/// Which masters a call accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Accept {
    /// Only those with a leader.
    Ready,
    /// Also those without a leader, if there is no other.
    Any,
}

/// The state of a master, as seen by a new connection.
enum Probe {
    Ready(Connection),
    NotReady(Connection),
    Unreachable(String),
}

impl Masters {
    /// Connects to the first ready master, or to any after `election_timeout`. Fails if none is reachable.
    pub(crate) async fn connect(
        endpoints: Vec<Endpoint>,
        election_timeout: Duration,
    ) -> Result<Self, Status> {
        let started_at = Instant::now();
        loop {
            let connection = match probe_all(&endpoints, 0, Accept::Any).await {
                Probe::NotReady(_) if started_at.elapsed() < election_timeout => {
                    tokio::time::sleep(ATTEMPT_DELAY).await;
                    continue;
                }
                Probe::Ready(connection) | Probe::NotReady(connection) => connection,
                Probe::Unreachable(cause) => return Err(Status::unavailable(cause)),
            };
            return Ok(Self { endpoints, current: Mutex::new(connection) });
        }
    }

    /// Returns the current connection, even if it has failed.
    pub(crate) async fn current(&self) -> Connection {
        self.current.lock().await.clone()
    }

    /// Returns the current connection, after replacing it if it has failed.
    pub(crate) async fn select(&self, accept: Accept) -> Result<Connection, Status> {
        let mut current = self.current.lock().await;
        if !current.has_failed.load(Ordering::Relaxed) {
            return Ok(current.clone());
        }

        *current = match probe_all(&self.endpoints, current.position + 1, accept).await {
            Probe::NotReady(_) if accept == Accept::Ready => {
                return Err(Status::unavailable("no master has a leader"));
            }
            Probe::Ready(connection) | Probe::NotReady(connection) => connection,
            Probe::Unreachable(cause) => {
                return Err(Status::unavailable(format!("failed to connect to a master: {cause}")));
            }
        };
        tracing::debug!(master = %self.endpoints[current.position].uri(), "failed over");
        Ok(current.clone())
    }
}

/// Returns the best state among the masters, starting with the one at `first`. Attempts overlap, so that a silent host
/// costs [`ATTEMPT_DELAY`] instead of a connection timeout.
async fn probe_all(endpoints: &[Endpoint], first: usize, accept: Accept) -> Probe {
    let needs_health = endpoints.len() > 1 || accept == Accept::Ready;
    let mut remaining = (first..first + endpoints.len()).map(|position| position % endpoints.len());
    let mut attempts = FuturesUnordered::new();

    let mut best = Probe::Unreachable("no address was given".into());
    loop {
        if let Some(position) = remaining.next() {
            attempts.push(probe(&endpoints[position], position, needs_health));
        }
        match tokio::time::timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(None) => return best,
            Ok(Some(ready @ Probe::Ready(_))) => return ready,
            Ok(Some(other)) if matches!(best, Probe::Unreachable(_)) => best = other,
            Ok(Some(_)) | Err(_) => {}
        }
    }
}

async fn probe(endpoint: &Endpoint, position: usize, needs_health: bool) -> Probe {
    let connection = match endpoint.connect().await {
        Ok(channel) => Connection { channel, position, has_failed: Arc::default() },
        Err(error) => return Probe::Unreachable(root_cause(&error)),
    };
    if !needs_health {
        return Probe::Ready(connection);
    }

    // A master without a quorum still accepts connections.
    let mut health = HealthClient::new(connection.channel.clone());
    match tokio::time::timeout(HEALTH_TIMEOUT, health.check(HealthCheckRequest::default())).await {
        Ok(Ok(response)) if response.get_ref().status() == ServingStatus::Serving => Probe::Ready(connection),
        Ok(_) | Err(_) => Probe::NotReady(connection),
    }
}

/// Returns an error and its sources.
pub(crate) fn causes<'e>(
    error: &'e (dyn std::error::Error + 'static),
) -> impl Iterator<Item = &'e (dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error), |error| error.source())
}

/// Returns the message of an error's innermost source, because those of transport errors say little.
pub(crate) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string()
}
