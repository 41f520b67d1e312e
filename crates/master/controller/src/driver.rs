//! The loop that drives plans while this master leads.

use crate::alarms::{AlarmSource, Hearsay, watch};
use crate::carry::carry_out;
use crate::concern::concerned;
use crate::traffic::{Headless, Traffic};
use crate::wake_queue::WakeQueue;
use barque_model::id::ServiceKey;
use barque_model::{ServiceStatus, Timestamp};
use barque_reconcile::capacity::{is_concerned, plan_capacity};
use barque_reconcile::{Plan, Retention, plan_cleanup, plan_with};
use barque_replica::{Consistency, Replica};
use futures::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Changes read at once at most.
const BATCH: usize = 1024;
/// Plans under way at once at most: enough to keep the log busy, few enough that their views stay fresh.
const PLANS_MAX: usize = 32;
/// Plans made in a row at most, and for how long: then sessions and calls have their turn, and changes, leadership and stopping are
/// looked at again. A new leader of thousands of services, or of twenty large ones, would otherwise be deaf for seconds.
const ROUND_MAX: usize = 64;
const ROUND_TIME_MAX: Duration = Duration::from_millis(5);
/// A plan is not made again before it has rested for so many times as long as it took, and with others that rest so many times for
/// each of them: a DAEMON service looks at its whole fleet for each instance that joins, and a service of thousands of tasks at all of
/// them for each that comes to run. However many such services there are, together they take a quarter of a core, and short plans
/// and the sessions of agents have the rest.
const REST: u32 = 4;
/// The longest rest, for a machine that stood still while it planned.
const REST_MAX: Duration = Duration::from_millis(500);
/// How often to look whether this master still leads, and what its clock says, when nothing else happens.
const LOOK: Duration = Duration::from_secs(1);
/// How often a master that was elected looks whether a quorum has answered it.
const ELECTED_LOOK: Duration = Duration::from_millis(50);
/// First pause before a plan that was refused or could not be proposed is made again; it doubles each time.
const RETRY_MS: u64 = 200;
/// Longest such pause.
const RETRY_MS_MAX: u64 = 10_000;

/// Drives services while this master leads.
#[derive(Debug)]
pub struct Controller {
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Controller {
    /// Starts the driver, for services without load balancers and alarms that somebody tells of. Should it panic, the master
    /// halts.
    #[must_use]
    pub fn start(replica: Replica, retention: Retention) -> Self {
        Self::start_with(replica, retention, Arc::new(Headless), Arc::new(Hearsay))
    }

    /// Starts the driver, with somebody who directs the traffic of services and somebody who knows how alarms are.
    #[must_use]
    pub fn start_with(
        replica: Replica,
        retention: Retention,
        traffic: Arc<dyn Traffic>,
        alarms: Arc<dyn AlarmSource>,
    ) -> Self {
        let controller = Self { stop: CancellationToken::new(), tasks: TaskTracker::new() };
        let driver = Driver {
            replica: replica.clone(),
            retention,
            traffic,
            queue: WakeQueue::default(),
            busy: BTreeSet::new(),
            failures: BTreeMap::new(),
            plans: JoinSet::new(),
        };
        let driving = driver.run(controller.stop.clone());
        let watching = watch(replica.clone(), alarms, controller.stop.clone());
        let watched = replica.clone();
        controller.tasks.spawn(async move { replica.supervise("driver of services", driving).await });
        controller.tasks.spawn(async move { watched.supervise("watcher of alarms", watching).await });
        controller
    }

    /// Stops, and gives up on the plans under way: the next leader plans anew.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// What can be due.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    /// A service.
    Service(ServiceKey),
    /// Letting stopped tasks go.
    Cleanup,
    /// Tasks that wait for capacity, and the sizes of fleets.
    Capacity,
}

struct Driver {
    replica: Replica,
    retention: Retention,
    traffic: Arc<dyn Traffic>,
    queue: WakeQueue<Job>,
    /// What is being carried out.
    busy: BTreeSet<Job>,
    /// How often in a row each was refused.
    failures: BTreeMap<Job, u32>,
    plans: JoinSet<Done>,
}

/// A plan was carried out.
struct Done {
    job: Job,
    wake_at: Option<Timestamp>,
    is_accepted: bool,
}

impl Driver {
    async fn run(mut self, stop: CancellationToken) {
        let mut leadership = self.replica.consensus().watch_leader();
        while !stop.is_cancelled() {
            if let Some(term) = self.leads_in() {
                tracing::info!("this master drives the services");
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = self.lead(term) => {}
                }
                // What was proposed may still be applied. Whoever leads next sees it in the state before he plans.
                self.plans.shutdown().await;
                tracing::info!("this master does not drive the services any more");
            }
            let elected = async {
                // An error means that this master ends.
                let _ = leadership.wait_for(|leadership| leadership.is_local).await;
                tokio::time::sleep(ELECTED_LOOK).await;
            };
            stop.run_until_cancelled(elected).await;
        }
    }

    /// The term in which this master leads, if it does.
    fn leads_in(&self) -> Option<u64> {
        self.replica.consensus().leader_token().map(|token| token.term)
    }

    /// Plans everything once, then what changes concern, until the lead is lost.
    async fn lead(&mut self, term: u64) {
        // The state here may lack what earlier leaders had committed.
        if let Err(error) = self.replica.ready(Consistency::Linearizable).await {
            tracing::debug!(%error, "cannot drive the services yet");
            return;
        }
        self.queue = WakeQueue::default();
        self.busy.clear();
        self.failures.clear();
        let mut applied = self.replica.applied();
        let mut after = *applied.borrow_and_update();
        self.wake_all();
        while self.leads_in() == Some(term) {
            after = self.read_changes(after);
            let began = Instant::now();
            if self.start_plans(began) {
                // Sessions share this thread, and nothing is applied while a plan is made: they get as long as it had.
                tokio::time::sleep(began.elapsed().min(REST_MAX)).await;
                while let Some(done) = self.plans.try_join_next() {
                    self.finish(done);
                }
                continue;
            }
            tokio::select! {
                () = tokio::time::sleep(self.pause()) => {}
                changed = applied.changed() => if changed.is_err() { return },
                Some(done) = self.plans.join_next() => self.finish(done),
            }
        }
    }

    fn wake_all(&mut self) {
        let services: Vec<ServiceKey> = self.replica.with_state(|state| {
            let live = state.services().filter(|service| service.status != ServiceStatus::Inactive);
            live.map(|service| service.key.clone()).collect()
        });
        for service in services {
            self.queue.wake(Job::Service(service));
        }
        self.queue.wake(Job::Cleanup);
        self.queue.wake(Job::Capacity);
    }

    fn read_changes(&mut self, mut after: u64) -> u64 {
        loop {
            let changes = match self.replica.changes_after(after, BATCH) {
                Ok(changes) => changes,
                Err(expired) => {
                    self.wake_all();
                    after = expired.oldest;
                    continue;
                }
            };
            let Some(last) = changes.last() else { return after };
            after = last.index;
            let events = changes.iter().flat_map(|change| change.events.iter());
            if events.clone().any(is_concerned) {
                self.queue.wake(Job::Capacity);
            }
            for service in self.replica.with_state(|state| concerned(events, state)) {
                self.queue.wake(Job::Service(service));
            }
        }
    }

    /// Makes plans for what is due, and begins to carry them out. Says whether something that could go on is left.
    fn start_plans(&mut self, round_began: Instant) -> bool {
        let now = self.replica.now();
        for _ in (0..ROUND_MAX).take_while(|_| round_began.elapsed() < ROUND_TIME_MAX) {
            if self.plans.len() >= PLANS_MAX {
                return false;
            }
            let busy = &self.busy;
            let Some(job) = self.queue.take(now, |job| !busy.contains(job)) else { return false };
            let began = Instant::now();
            let plan = self.plan(&job, now);
            let others = u32::try_from(self.queue.resting()).unwrap_or(u32::MAX);
            let rest = began.elapsed().saturating_mul(REST.saturating_mul(others.saturating_add(1)));
            let rest_ms = u64::try_from(rest.min(REST_MAX).as_millis()).unwrap_or_default();
            if rest_ms >= REST.into() {
                self.queue.rest(job.clone(), now.plus_ms(rest_ms));
            }
            let Some(plan) = plan else {
                self.fail(job);
                continue;
            };
            if plan.is_empty() {
                self.failures.remove(&job);
                self.queue.wake_at(job, plan.wake_at);
                continue;
            }
            self.busy.insert(job.clone());
            let (replica, traffic) = (self.replica.clone(), Arc::clone(&self.traffic));
            let failures = self.failures.get(&job).copied().unwrap_or_default();
            self.plans.spawn(async move {
                let wake_at = plan.wake_at;
                let carrying = carry_out(&replica, traffic.as_ref(), &job, plan, failures);
                let carried_out = AssertUnwindSafe(carrying).catch_unwind().await;
                let is_accepted = carried_out.unwrap_or_else(|_| {
                    tracing::error!(?job, "carrying out a plan panicked");
                    false
                });
                Done { job, wake_at, is_accepted }
            });
        }
        true
    }

    /// The plan for a job; `None` if making it panicked. That is a defect, and one service's must not be every other's: every
    /// leader would meet it again.
    fn plan(&self, job: &Job, now: Timestamp) -> Option<Plan> {
        let plan = catch_unwind(AssertUnwindSafe(|| {
            self.replica.with_state(|state| match job {
                Job::Service(key) => plan_with(&self.replica, state, key, now, rand::random()),
                Job::Cleanup => plan_cleanup(state, now, self.retention),
                Job::Capacity => plan_capacity(&self.replica, state, now, rand::random()),
            })
        }));
        let Ok(plan) = plan else {
            tracing::error!(?job, "making a plan panicked");
            return None;
        };
        if !plan.report.notes.is_empty() {
            tracing::debug!(?job, report = %plan.report, "planned");
        }
        if plan.report.has_alarm() {
            tracing::error!(?job, report = %plan.report, "so many instances are silent that nothing is replaced");
        }
        Some(plan)
    }

    fn finish(&mut self, done: Result<Done, JoinError>) {
        // Plans do not panic past their task, and are aborted only together.
        let Ok(Done { job, wake_at, is_accepted }) = done else { return };
        self.busy.remove(&job);
        if is_accepted {
            self.failures.remove(&job);
            self.queue.wake_at(job, wake_at);
        } else {
            self.fail(job);
        }
    }

    /// Plans again after a pause, or earlier if a change concerns the job.
    fn fail(&mut self, job: Job) {
        let failures = self.failures.entry(job.clone()).or_default();
        *failures += 1;
        let pause_ms = retry_ms(*failures, rand::random());
        self.queue.wake_at(job, Some(self.replica.now().plus_ms(pause_ms)));
    }

    fn pause(&self) -> Duration {
        // With all hands full, what is due has to wait for one of them.
        if self.plans.len() >= PLANS_MAX {
            return LOOK;
        }
        let until = self.queue.next_at().map(|at| Duration::from_millis(at.since_ms(self.replica.now())));
        until.map_or(LOOK, |until| until.clamp(Duration::from_millis(1), LOOK))
    }
}

/// The pause after so many failures in a row: half of it fixed, half of it spread by `entropy`.
fn retry_ms(failures: u32, entropy: u64) -> u64 {
    let doubled = RETRY_MS.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let longest = doubled.min(RETRY_MS_MAX);
    longest / 2 + entropy % (longest / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_bound_and_are_spread() {
        let shortest: Vec<u64> = (1..=8).map(|failures| retry_ms(failures, 0)).collect();
        assert_eq!(shortest, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert_eq!(retry_ms(1, 99), 199);
        assert_eq!(retry_ms(u32::MAX, u64::MAX) / RETRY_MS_MAX, 0);
    }
}
