//! State that the metadata listeners share, and the state of each listener.

use super::directions::Directions;
use crate::config::RequestRate;
use crate::engine::{TaskView, Views};
use crate::log_delivery::LogDeliveries;
use crate::names::Names;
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
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// What masters gave for tasks, until it is over.
#[derive(Default)]
pub(crate) struct Given(pub(super) Mutex<BTreeMap<TaskId, GetRoleCredentialsResponse>>);

/// The last answer for each container: clients compute rates from it and the new one.
#[derive(Default)]
pub(super) struct Earlier(pub(super) Mutex<BTreeMap<ContainerId, (String, ContainerStats)>>);

/// Who comes through a door.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Owner {
    /// One container.
    Container(ContainerId),
    /// All containers of its task.
    TaskOf(ContainerId),
    /// Whoever is in the machine's network.
    Machine,
}

/// A door that is served.
pub(super) struct OpenDoor {
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) owner: Owner,
    /// Of its network, beside loopback.
    pub(super) addresses: Vec<Ipv4Addr>,
    pub(super) rates: Rates,
    pub(super) earlier: Earlier,
}

impl OpenDoor {
    /// The container that a path means, if it comes through this door.
    pub(super) fn named(&self, path_id: &str) -> Option<ContainerId> {
        let secret = self.endpoint.directions.secret();
        let is_meant = |container: &ContainerId| secret.is_id_of(container, path_id);
        let task = match &self.owner {
            Owner::Container(own) | Owner::TaskOf(own) if is_meant(own) => return Some(own.clone()),
            Owner::Container(_) => return None,
            Owner::TaskOf(own) => own.task.clone(),
            Owner::Machine => TaskKey(path_id.split_once('-')?.0.to_owned()),
        };
        let view = view(&self.endpoint.views, &task)?;
        let is_in_machine = view.memory.definition.spec.network_mode == NetworkMode::Host;
        if is_in_machine != (self.owner == Owner::Machine) {
            return None;
        }
        let mut containers =
            view.containers.iter().map(|each| ContainerId { task: task.clone(), name: each.name.clone() });
        containers.find(is_meant)
    }

    /// The one that asks without saying who it is.
    pub(super) fn unnamed(&self) -> Option<ContainerId> {
        match &self.owner {
            Owner::Container(own) | Owner::TaskOf(own) => Some(own.clone()),
            Owner::Machine => None,
        }
    }
}

/// Until when each asker has used up what he may ask at the steady rate. Calls for AWS do not say who asks.
#[derive(Default)]
pub(super) struct Rates(pub(super) Mutex<BTreeMap<Option<ContainerId>, Instant>>);

impl Rates {
    /// Lets through what does not come too often.
    ///
    /// # Errors
    /// The answer to what does.
    pub(super) fn admit(&self, who: Option<&ContainerId>, rate: RequestRate) -> Result<(), Response> {
        if self.takes(who, rate, Instant::now()) {
            return Ok(());
        }
        let RequestRate { steady, burst } = rate;
        let why = format!("too many requests: at most {burst} at once and {steady} a second\n");
        Err((StatusCode::TOO_MANY_REQUESTS, why).into_response())
    }

    pub(super) fn takes(&self, who: Option<&ContainerId>, rate: RequestRate, now: Instant) -> bool {
        let each = Duration::from_secs(1) / rate.steady.max(1);
        let mut used = self.0.lock();
        used.retain(|_, until| *until > now);
        let until = used.entry(who.cloned()).or_insert(now);
        if until.duration_since(now) > each * rate.burst.saturating_sub(1) {
            return false;
        }
        *until += each;
        true
    }
}

/// What the agent knows of a task.
pub(super) fn view(views: &Views, task: &TaskKey) -> Option<Arc<TaskView>> {
    views.get(task.0.parse().ok()?)
}

/// The doors of single containers, for others of their task that ask where they are.
#[derive(Default)]
pub(crate) struct OpenDoors(pub(super) Mutex<BTreeMap<ContainerId, Weak<OpenDoor>>>);

impl OpenDoors {
    /// That of a container, while it is served.
    pub(super) fn find(&self, container: &ContainerId) -> Option<Arc<OpenDoor>> {
        self.0.lock().get(container)?.upgrade()
    }

    pub(super) fn note(&self, door: &Arc<OpenDoor>) {
        let Owner::Container(container) = &door.owner else { return };
        let mut doors = self.0.lock();
        doors.retain(|_, door| door.strong_count() > 0);
        doors.insert(container.clone(), Arc::downgrade(door));
    }
}

/// What all doors share.
pub(crate) struct Endpoint {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) views: Views,
    pub(crate) session: Arc<Mutex<SessionView>>,
    pub(crate) zone: String,
    /// Tags that the instance gets when it has none.
    pub(crate) tags: Vec<Tag>,
    /// Where other machines reach this one.
    pub(crate) address: Option<Ipv4Addr>,
    /// Credentials by role.
    pub(crate) roles: BTreeMap<String, RoleCredentials>,
    pub(crate) given: Given,
    /// How often each container may ask.
    pub(crate) rate: RequestRate,
    pub(crate) names: Arc<Names>,
    pub(crate) log_deliveries: Arc<LogDeliveries>,
    pub(crate) directions: Arc<Directions>,
    pub(crate) doors: OpenDoors,
    /// To the master that holds the session.
    pub(crate) master: watch::Receiver<Option<Connections>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_may_ask_often_at_once_and_steadily_after_that() {
        let (rates, rate) = (Rates::default(), RequestRate { steady: 10, burst: 3 });
        let begin = Instant::now();
        let taken = |who: Option<&ContainerId>, after_ms: u64, times: usize| {
            let at = begin + Duration::from_millis(after_ms);
            (0..times).filter(|_| rates.takes(who, rate, at)).count()
        };
        let other = ContainerId::default();
        assert_eq!((taken(None, 0, 5), taken(Some(&other), 0, 5)), (3, 3));
        assert_eq!([taken(None, 99, 5), taken(None, 100, 5), taken(None, 350, 5)], [0, 1, 2]);
        assert_eq!(taken(None, 2000, 5), 3);
    }
}
