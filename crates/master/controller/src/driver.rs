//! The loop that makes and executes plans while this master is the leader.

use crate::alarms::{AlarmSource, NoAlarms, watch};
use crate::execute::execute_plan;
use crate::traffic::{NoLoadBalancer, Traffic};
use crate::wake_queue::WakeQueue;
use barque_model::id::ServiceKey;
use barque_model::{ServiceStatus, Timestamp};
use barque_reconcile::capacity::{is_affected_by, plan_capacity};
use barque_reconcile::{Note, Plan, Retention, Watchlist, affects_drains, plan_cleanup, plan_drains};
use barque_replica::{Consistency, Replica};
use barque_telemetry::metrics::Scheduler;
use futures::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Maximum number of plans executed concurrently. A higher limit increases Raft log throughput, but plans are
/// then more likely to be based on stale state.
const PLANS_MAX: usize = 32;
/// Limits on the plans made in one round, by count and by time. The driver then yields to sessions and API
/// calls, and checks for changes, leadership and shutdown. Otherwise a new leader with thousands of services,
/// or twenty large ones, would be unresponsive for seconds.
const ROUND_MAX: usize = 64;
const ROUND_TIME_MAX: Duration = Duration::from_millis(5);
/// A job's cooldown (the minimum delay before it is planned again) is its planning time multiplied by this
/// factor and by the number of jobs in cooldown. This limits all expensive jobs together to about a quarter
/// of a core. Examples are a DAEMON service, which scans the fleet whenever an instance joins, and a large
/// service, which scans all of its tasks whenever one starts.
const COOLDOWN_FACTOR: u32 = 4;
/// Maximum cooldown, in case the host stalled during planning.
const COOLDOWN_MAX: Duration = Duration::from_millis(500);
/// Interval at which an idle driver checks its leadership and the clock.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a newly elected master checks whether it holds the leader lease.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Initial retry backoff after a plan was rejected or could not be proposed. It doubles with each failure.
const RETRY_BACKOFF_MS: u64 = 200;
/// Maximum retry backoff.
const RETRY_MS_MAX: u64 = 10_000;

/// Reconciles services while this master is the leader.
#[derive(Debug)]
pub struct Controller {
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Controller {
    /// Starts the driver without a load balancer or alarm source. The master halts if the driver panics.
    #[must_use]
    pub fn start(replica: Replica, retention: Retention) -> Self {
        Self::start_with(replica, retention, Arc::new(NoLoadBalancer), Arc::new(NoAlarms))
    }

    /// Starts the driver with the given traffic router and alarm source.
    #[must_use]
    pub fn start_with(
        replica: Replica,
        retention: Retention,
        traffic: Arc<dyn Traffic>,
        alarms: Arc<dyn AlarmSource>,
    ) -> Self {
        let controller = Self { stop: CancellationToken::new(), tasks: TaskTracker::new() };
        let driver = Driver::new(replica.clone(), retention, traffic);
        let driving = driver.run(controller.stop.clone());
        let watching = watch(replica.clone(), alarms, controller.stop.clone());
        let watched = replica.clone();
        controller.tasks.spawn(async move { replica.supervise("service driver", driving).await });
        controller.tasks.spawn(async move { watched.supervise("alarm poller", watching).await });
        controller
    }

    /// Stops the driver and abandons the plans in progress. The next leader plans again.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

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

struct Driver {
    replica: Replica,
    retention: Retention,
    traffic: Arc<dyn Traffic>,
    queue: WakeQueue<Job>,
    watchlist: Watchlist,
    /// Jobs whose plan is being executed.
    in_progress: BTreeSet<Job>,
    /// Consecutive failures of each job.
    failures: BTreeMap<Job, u32>,
    plans: JoinSet<PlanResult>,
}

/// The result of executing a plan.
struct PlanResult {
    job: Job,
    wake_at: Option<Timestamp>,
    is_accepted: bool,
}

impl Driver {
    fn new(replica: Replica, retention: Retention, traffic: Arc<dyn Traffic>) -> Self {
        Self {
            replica,
            retention,
            traffic,
            queue: WakeQueue::default(),
            watchlist: Watchlist::default(),
            in_progress: BTreeSet::new(),
            failures: BTreeMap::new(),
            plans: JoinSet::new(),
        }
    }

    async fn run(mut self, stop: CancellationToken) {
        let mut leadership = self.replica.consensus().watch_leader();
        while !stop.is_cancelled() {
            if let Some(term) = self.leader_term() {
                tracing::info!("this master has started reconciling services");
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = self.lead(term) => {}
                }
                // Proposals in flight may still be applied. The next leader sees them in the state before it
                // plans.
                self.plans.shutdown().await;
                tracing::info!("this master has stopped reconciling services");
            }
            let elected = async {
                // An error means that this master is shutting down.
                let _ = leadership.wait_for(|leadership| leadership.is_local).await;
                tokio::time::sleep(LEASE_POLL_INTERVAL).await;
            };
            stop.run_until_cancelled(elected).await;
        }
    }

    /// Returns the current term if this master holds the leader lease.
    fn leader_term(&self) -> Option<u64> {
        self.replica.consensus().leader_token().map(|token| token.term)
    }

    /// Plans every job once, then those affected by changes, until leadership is lost.
    async fn lead(&mut self, term: u64) {
        // The local state may lack entries that earlier leaders committed.
        if let Err(error) = self.replica.ready(Consistency::Linearizable).await {
            tracing::debug!(%error, "cannot reconcile services yet");
            return;
        }
        self.queue = WakeQueue::default();
        self.watchlist = Watchlist::default();
        self.in_progress.clear();
        self.failures.clear();
        let mut applied = self.replica.applied();
        let mut after = *applied.borrow_and_update();
        self.wake_all();
        while self.leader_term() == Some(term) {
            after = self.read_changes(after);
            let started = Instant::now();
            if self.start_plans(started) {
                // Planning blocks the agent sessions on this thread and delays applying log entries, so yield
                // for as long as the round took.
                tokio::time::sleep(started.elapsed().min(COOLDOWN_MAX)).await;
                while let Some(done) = self.plans.try_join_next() {
                    self.finish(done);
                }
                continue;
            }
            tokio::select! {
                () = tokio::time::sleep(self.idle_delay()) => {}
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
        self.queue.wake(Job::Drains);
        self.queue.wake(Job::Capacity);
    }

    /// Wakes the jobs that the changes after the log index `after` affect, and returns the last index.
    fn read_changes(&mut self, after: u64) -> u64 {
        let (applied, is_complete) = self.replica.with_state(|state| {
            // A snapshot can end with entries of Raft itself, which the state's index does not cover.
            let changes = match self.replica.changes_after(after, usize::MAX) {
                Ok(changes) => changes,
                Err(expired) => return (state.last_applied().max(expired.oldest), false),
            };
            let events = changes.iter().flat_map(|change| change.events.iter());
            if events.clone().any(is_affected_by) {
                self.queue.wake(Job::Capacity);
            }
            if events.clone().any(|event| affects_drains(event, state)) {
                self.queue.wake(Job::Drains);
            }
            for service in self.watchlist.affected(events, state) {
                self.queue.wake(Job::Service(service));
            }
            (state.last_applied().max(after), true)
        });
        if !is_complete {
            self.wake_all();
        }
        applied
    }

    /// Plans the due jobs and starts executing them. Returns whether more jobs may be ready.
    fn start_plans(&mut self, round_started: Instant) -> bool {
        let now = self.replica.now();
        for _ in (0..ROUND_MAX).take_while(|_| round_started.elapsed() < ROUND_TIME_MAX) {
            if self.plans.len() >= PLANS_MAX {
                return false;
            }
            let in_progress = &self.in_progress;
            let Some(job) = self.queue.take(now, |job| !in_progress.contains(job)) else { return false };
            let started = Instant::now();
            let plan = self.plan(&job, now);
            let others = u32::try_from(self.queue.cooldown_count()).unwrap_or(u32::MAX);
            let cooldown =
                started.elapsed().saturating_mul(COOLDOWN_FACTOR.saturating_mul(others.saturating_add(1)));
            let cooldown_ms = u64::try_from(cooldown.min(COOLDOWN_MAX).as_millis()).unwrap_or_default();
            if cooldown_ms >= COOLDOWN_FACTOR.into() {
                self.queue.cool_down(job.clone(), now.plus_ms(cooldown_ms));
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
            self.in_progress.insert(job.clone());
            let replica = self.replica.clone();
            let traffic = Arc::clone(&self.traffic);
            let failures = self.failures.get(&job).copied().unwrap_or_default();
            self.plans.spawn(async move {
                let wake_at = plan.wake_at;
                let execution = execute_plan(&replica, traffic.as_ref(), &job, plan, failures);
                let result = AssertUnwindSafe(execution).catch_unwind().await;
                let is_accepted = result.unwrap_or_else(|_| {
                    tracing::error!(?job, "plan execution panicked");
                    false
                });
                PlanResult { job, wake_at, is_accepted }
            });
        }
        true
    }

    /// Makes the plan for a job, or returns `None` if planning panicked. A bug triggered by one service must
    /// not block the others, since every leader would hit it again.
    fn plan(&mut self, job: &Job, now: Timestamp) -> Option<Plan> {
        let scheduler = match job {
            Job::Service(_) => Some(Scheduler::Service),
            Job::Capacity => Some(Scheduler::Capacity),
            Job::Cleanup | Job::Drains => None,
        };
        let _timer = scheduler.map(Scheduler::timer);
        let plan = catch_unwind(AssertUnwindSafe(|| {
            self.replica.with_state(|state| match job {
                Job::Service(key) => self.watchlist.plan(&self.replica, state, key, now, rand::random()),
                Job::Cleanup => plan_cleanup(state, now, self.retention),
                Job::Drains => plan_drains(state, now),
                Job::Capacity => plan_capacity(&self.replica, state, now, rand::random()),
            })
        }));
        let Ok(plan) = plan else {
            tracing::error!(?job, "planning panicked");
            return None;
        };
        if let Some(scheduler) = scheduler {
            count_placements(scheduler, &plan);
        }
        if !plan.report.notes.is_empty() {
            tracing::debug!(?job, report = %plan.report, "planned");
        }
        if plan.report.has_alarm() {
            tracing::error!(?job, report = %plan.report, "too many instances are silent; task replacement is suspended");
        }
        Some(plan)
    }

    fn finish(&mut self, done: Result<PlanResult, JoinError>) {
        // Plan tasks catch their own panics and are only aborted all together.
        let Ok(PlanResult { job, wake_at, is_accepted }) = done else { return };
        self.in_progress.remove(&job);
        if is_accepted {
            self.failures.remove(&job);
            self.queue.wake_at(job, wake_at);
        } else {
            self.fail(job);
        }
    }

    /// Schedules the job again after the retry backoff, or earlier if a change affects it.
    fn fail(&mut self, job: Job) {
        let failures = self.failures.entry(job.clone()).or_default();
        *failures += 1;
        let backoff_ms = retry_ms(*failures, rand::random());
        self.queue.wake_at(job, Some(self.replica.now().plus_ms(backoff_ms)));
    }

    fn idle_delay(&self) -> Duration {
        // At the concurrency limit, due jobs must wait for a plan to finish.
        if self.plans.len() >= PLANS_MAX {
            return IDLE_INTERVAL;
        }
        let remaining = self.queue.next_at().map(|at| Duration::from_millis(at.since_ms(self.replica.now())));
        remaining.map_or(IDLE_INTERVAL, |remaining| remaining.clamp(Duration::from_millis(1), IDLE_INTERVAL))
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

/// Returns the retry backoff after `failures` consecutive failures: half fixed, half jitter from `entropy`.
fn retry_ms(failures: u32, entropy: u64) -> u64 {
    let doubled = RETRY_BACKOFF_MS.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let longest = doubled.min(RETRY_MS_MAX);
    longest / 2 + entropy % (longest / 2)
}

#[cfg(test)]
mod tests;
