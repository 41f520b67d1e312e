//! Who asks: what came through a door, and for which container.

use super::{Endpoint, stats};
use crate::engine::{TaskView, Views};
use axum::RequestPartsExt;
use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use barque_model::task_definition::NetworkMode;
use barque_runtime::{ContainerId, TaskKey};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often a container may ask its agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestRate {
    /// So many times a second in the long run.
    pub steady: u32,
    /// So many times at once.
    pub burst: u32,
}

impl Default for RequestRate {
    /// As with Amazon's agent.
    fn default() -> Self {
        Self { steady: 40, burst: 60 }
    }
}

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
    pub(super) earlier: stats::Earlier,
}

/// Until when each asker has used up what he may ask at the steady rate. Calls for AWS do not say who asks.
#[derive(Default)]
pub(super) struct Rates(Mutex<BTreeMap<Option<ContainerId>, Instant>>);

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

    fn takes(&self, who: Option<&ContainerId>, rate: RequestRate, now: Instant) -> bool {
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

impl OpenDoor {
    /// The container that a path means, if it comes through this door.
    fn named(&self, path_id: &str) -> Option<ContainerId> {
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
    fn unnamed(&self) -> Option<ContainerId> {
        match &self.owner {
            Owner::Container(own) | Owner::TaskOf(own) => Some(own.clone()),
            Owner::Machine => None,
        }
    }
}

/// What the agent knows of a task.
pub(super) fn view(views: &Views, task: &TaskKey) -> Option<Arc<TaskView>> {
    views.get(task.0.parse().ok()?)
}

/// A container that asks something of its agent, with its task as it is now.
pub(super) struct Visitor {
    pub(super) door: Arc<OpenDoor>,
    pub(super) container: ContainerId,
    pub(super) view: Arc<TaskView>,
}

impl FromRequestParts<Arc<OpenDoor>> for Visitor {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, door: &Arc<OpenDoor>) -> Result<Self, Response> {
        let path = parts.extract::<Option<Path<String>>>().await.map_err(IntoResponse::into_response)?;
        Self::admit(door, path.map_or_else(|| door.unnamed(), |Path(id)| door.named(&id)))
    }
}

impl Visitor {
    fn admit(door: &Arc<OpenDoor>, container: Option<ContainerId>) -> Result<Self, Response> {
        let container = container.ok_or_else(|| missing("no container of this id asks here\n"))?;
        door.rates.admit(Some(&container), door.endpoint.rate)?;
        let view = view(&door.endpoint.views, &container.task)
            .ok_or_else(|| missing("the agent does not know the task yet\n"))?;
        Ok(Self { door: Arc::clone(door), container, view })
    }
}

/// A container that asks for one of its task, which may be itself, by the id that the runtime has given to that. The visitor's
/// `container` is the one that is asked for.
pub(super) struct ByRuntimeId(pub(super) Visitor);

impl FromRequestParts<Arc<OpenDoor>> for ByRuntimeId {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, door: &Arc<OpenDoor>) -> Result<Self, Response> {
        let Path(id) = parts.extract::<Path<String>>().await.map_err(IntoResponse::into_response)?;
        let mut visitor = Visitor::admit(door, door.unnamed())?;
        let mut containers = visitor.view.containers.iter();
        let meant = containers.find(|container| !id.is_empty() && container.runtime_id == id);
        visitor.container.name =
            meant.ok_or_else(|| missing("the task has no container of this id\n"))?.name.clone();
        Ok(Self(visitor))
    }
}

fn missing(why: &'static str) -> Response {
    (StatusCode::NOT_FOUND, why).into_response()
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
