//! State that the metadata listeners share, and the state of each listener.

use super::locator::EndpointLocator;
use crate::config::RequestRate;
use crate::engine::{TaskView, Views};
use crate::log_delivery::LogDeliveries;
use crate::names;
use crate::role::RoleCredentials;
use crate::session_view::{Connections, SessionView};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use barque_model::task_definition::NetworkMode;
use barque_model::{Tag, TaskId};
use barque_proto::agent::v1::GetRoleCredentialsResponse;
use barque_runtime::{ContainerId, ContainerStats, Runtime, TaskKey};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Cache of temporary credentials by task, until they expire.
#[derive(Default)]
pub(crate) struct CredentialCache(pub(super) Mutex<BTreeMap<TaskId, GetRoleCredentialsResponse>>);

/// The previous sample of each container. Clients compute rates from it and the current sample.
#[derive(Default)]
pub(super) struct PreviousSamples(pub(super) Mutex<BTreeMap<ContainerId, Sample>>);

/// A container's resource usage at one point in time.
#[derive(Clone)]
pub(super) struct Sample {
    pub(super) at: jiff::Timestamp,
    /// The same point on the monotonic clock.
    pub(super) taken: Instant,
    pub(super) stats: ContainerStats,
}

/// The containers that can reach a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Owner {
    /// A single container.
    Container(ContainerId),
    /// All containers in this container's task.
    TaskOf(ContainerId),
    /// Any process in the host's network namespace.
    Host,
}

/// A listener that is being served.
pub(super) struct ActiveListener {
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) owner: Owner,
    pub(super) rate_limiter: RateLimiter,
    /// Limits the gRPC calls that are being forwarded.
    pub(super) grpc_calls: Arc<tokio::sync::Semaphore>,
    pub(super) previous_samples: PreviousSamples,
}

impl ActiveListener {
    /// Returns the container that a path ID identifies, if that container uses this listener.
    pub(super) fn resolve_path_id(&self, path_id: &str) -> Option<ContainerId> {
        let secret = self.endpoint.locator.secret();
        let matches_id = |container: &ContainerId| secret.is_id_of(container, path_id);
        let task = match &self.owner {
            Owner::Container(own) | Owner::TaskOf(own) if matches_id(own) => return Some(own.clone()),
            Owner::Container(_) => return None,
            Owner::TaskOf(own) => own.task.clone(),
            Owner::Host => TaskKey(path_id.split_once('-')?.0.to_owned()),
        };
        let view = view(&self.endpoint.views, &task)?;
        let uses_host_network = view.state.definition.spec.network_mode == NetworkMode::Host;
        if uses_host_network != (self.owner == Owner::Host) {
            return None;
        }
        let mut containers = view
            .containers
            .iter()
            .map(|container| ContainerId { task: task.clone(), name: container.name.clone() });
        containers.find(matches_id)
    }

    /// Returns the caller of a request that has no path ID.
    pub(super) fn default_caller(&self) -> Option<ContainerId> {
        match &self.owner {
            Owner::Container(own) | Owner::TaskOf(own) => Some(own.clone()),
            Owner::Host => None,
        }
    }
}

/// A rate limiter that tracks, per caller, the time until which its steady rate is used up. Forwarded AWS
/// requests have no known caller and share the key `None`.
#[derive(Default)]
pub(super) struct RateLimiter(pub(super) Mutex<BTreeMap<Option<ContainerId>, Instant>>);

impl RateLimiter {
    /// Admits a request that is within the rate limit.
    ///
    /// # Errors
    ///
    /// Returns a 429 response if the limit is exceeded.
    pub(super) fn admit(&self, caller: Option<&ContainerId>, rate: RequestRate) -> Result<(), Response> {
        if self.try_acquire(caller, rate, Instant::now()) {
            return Ok(());
        }
        let headers = [
            ("x-rate-limit-limit", format!("{}.00", rate.steady)),
            ("x-rate-limit-duration", "1".to_owned()),
        ];
        Err((StatusCode::TOO_MANY_REQUESTS, headers, "You have reached maximum request limit.")
            .into_response())
    }

    pub(super) fn try_acquire(&self, caller: Option<&ContainerId>, rate: RequestRate, now: Instant) -> bool {
        let interval = Duration::from_secs(1) / rate.steady.max(1);
        let mut used = self.0.lock();
        used.retain(|_, until| *until > now);
        let until = used.entry(caller.cloned()).or_insert(now);
        if until.duration_since(now) > interval * rate.burst.saturating_sub(1) {
            return false;
        }
        *until += interval;
        true
    }
}

/// Returns the agent's view of a task.
pub(super) fn view(views: &Views, task: &TaskKey) -> Option<Arc<TaskView>> {
    views.get(task.0.parse().ok()?)
}

/// State shared by all metadata listeners.
pub(crate) struct Endpoint {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) views: Views,
    pub(crate) session: Arc<Mutex<SessionView>>,
    pub(crate) zone: String,
    /// The instance's tags in the agent's configuration.
    pub(crate) tags: Vec<Tag>,
    /// Credentials by role.
    pub(crate) roles: BTreeMap<String, RoleCredentials>,
    pub(crate) pool: crate::pool::Pool,
    pub(crate) credential_cache: CredentialCache,
    /// The request rate limit per container.
    pub(crate) rate: RequestRate,
    pub(crate) dns_sockets: names::Sockets,
    pub(crate) functions: Arc<crate::function::Functions>,
    pub(crate) faults: Arc<crate::fault::Faults>,
    pub(crate) log_deliveries: Arc<LogDeliveries>,
    pub(crate) locator: Arc<EndpointLocator>,
    /// Connections to the master that holds the session.
    pub(crate) master: watch::Receiver<Option<Connections>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limiter_allows_burst_then_steady_rate() {
        let rate_limiter = RateLimiter::default();
        let rate = RequestRate { steady: 10, burst: 3 };
        let started = Instant::now();
        let admitted = |caller: Option<&ContainerId>, after_ms: u64, times: usize| {
            let at = started + Duration::from_millis(after_ms);
            (0..times).filter(|_| rate_limiter.try_acquire(caller, rate, at)).count()
        };
        let other = ContainerId::default();
        assert_eq!((admitted(None, 0, 5), admitted(Some(&other), 0, 5)), (3, 3));
        assert_eq!([admitted(None, 99, 5), admitted(None, 100, 5), admitted(None, 350, 5)], [0, 1, 2]);
        assert_eq!(admitted(None, 2000, 5), 3);
    }
}
