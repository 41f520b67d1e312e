//! The control loop of ECS, which makes and executes the plans of `barque-reconcile`.

use crate::execute::execute_plan;
use crate::reconciler::{Leader, PassResult, Reconciler};
use crate::traffic::Traffic;
use barque_model::ServiceStatus;
use barque_model::id::ServiceKey;
use barque_reconcile::capacity::{is_affected_by, plan_capacity};
use barque_reconcile::{Note, Plan, Retention, Watchlist, affects_drains, plan_cleanup, plan_drains};
use barque_replica::Replica;
use barque_state::{Event, State};
use barque_telemetry::metrics::Scheduler;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;

/// A unit of planning work.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    /// Reconciles a service.
    Service(ServiceKey),
    /// Evicts stopped tasks from the state.
    Cleanup,
    /// Places tasks that are waiting for capacity, and sizes fleets.
    Capacity,
    /// Ends the drains that have reached their deadlines.
    Drains,
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(key) => write!(f, "service {key}"),
            Self::Cleanup => f.write_str("stopped tasks"),
            Self::Capacity => f.write_str("capacity providers"),
            Self::Drains => f.write_str("draining tasks"),
        }
    }
}

pub(crate) struct ServiceScheduler {
    retention: Retention,
    traffic: Arc<dyn Traffic>,
    watchlist: Mutex<Watchlist>,
}

impl ServiceScheduler {
    pub(crate) fn new(retention: Retention, traffic: Arc<dyn Traffic>) -> Self {
        Self { retention, traffic, watchlist: Mutex::default() }
    }

    fn plan(&self, replica: &Replica, job: &Job) -> Plan {
        let scheduler = match job {
            Job::Service(_) => Some(Scheduler::Service),
            Job::Capacity => Some(Scheduler::Capacity),
            Job::Cleanup | Job::Drains => None,
        };
        let _timer = scheduler.map(Scheduler::timer);

        let now = replica.now();
        let plan = replica.with_state(|state| match job {
            Job::Service(key) => self.watchlist.lock().plan(replica, state, key, now, rand::random()),
            Job::Cleanup => plan_cleanup(state, now, self.retention),
            Job::Drains => plan_drains(state, now),
            Job::Capacity => plan_capacity(replica, state, now, rand::random()),
        });

        if let Some(scheduler) = scheduler {
            count_placements(scheduler, &plan);
        }
        if !plan.report.notes.is_empty() {
            tracing::debug!(?job, report = %plan.report, "planned");
        }
        if plan.report.has_alarm() {
            tracing::error!(?job, report = %plan.report, "too many instances are silent; task replacement is suspended");
        }
        plan
    }
}

impl Reconciler for ServiceScheduler {
    type Key = Job;
    type Memory = ();

    fn name(&self) -> &'static str {
        "ecs-services"
    }

    fn all(&self, state: &State) -> Vec<Job> {
        // Every service is planned next, which fills the list again.
        *self.watchlist.lock() = Watchlist::default();

        let live = state.services().filter(|service| service.status != ServiceStatus::Inactive);
        live.map(|service| Job::Service(service.key.clone()))
            .chain([Job::Cleanup, Job::Drains, Job::Capacity])
            .collect()
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Job> {
        let capacity = events.iter().copied().any(is_affected_by).then_some(Job::Capacity);
        let drains = events.iter().any(|event| affects_drains(event, state)).then_some(Job::Drains);
        let services = self.watchlist.lock().affected(events.iter().copied(), state);

        capacity.into_iter().chain(drains).chain(services.into_iter().map(Job::Service)).collect()
    }

    /// Most events concern ECS, and finding their services is too slow for the apply thread.
    fn concerns(&self, _: &State, _: &Event) -> bool {
        true
    }

    async fn reconcile(&self, leader: &Leader, job: &Job, (): &mut ()) -> PassResult {
        let plan = self.plan(&leader.replica, job);
        let wake_at = plan.wake_at;

        if !plan.is_empty() {
            Box::pin(execute_plan(leader, self.traffic.as_ref(), job, plan)).await?;
        }
        Ok(wake_at)
    }
}

fn count_placements(scheduler: Scheduler, plan: &Plan) {
    for note in &plan.report.notes {
        if let Note::Starting(count) = note {
            scheduler.count((*count).into(), 0);
        } else if let Note::Unplaced(failure) = note {
            scheduler.count(0, failure.count.into());
        }
    }
}
