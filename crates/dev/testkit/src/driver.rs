//! The simulated leader, which reconciles services, proposes the planned commands and expires silent agents.
//! Planning and liveness evaluation use the real code.

use crate::master::Purpose;
use crate::world::{Event, World};
use barque_model::id::ServiceKey;
use barque_model::{InstanceId, ServiceStatus, Timestamp};
use barque_reconcile::view::UncachedPlacer;
use barque_reconcile::{Retention, Watchlist, affects_drains, plan_cleanup, plan_drains};
use barque_state::command::SetInstancesConnected;
use barque_state::{Applied, Command};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Interval between checks for due jobs.
const POLL_INTERVAL_MS: u64 = 50;
/// Retry backoff after a plan was rejected.
const RETRY_BACKOFF_MS: u64 = 200;
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(8);
/// Time without a message after which a master drops a session.
const SESSION_TIMEOUT_MS: u64 = 6000;

/// A schedulable unit of work.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    Service(ServiceKey),
    Cleanup,
    Drains,
}

/// The leader's in-memory state, which is not transferred on failover.
pub(crate) struct Driver {
    /// Log index that must be applied before planning starts, so that entries of earlier leaders are
    /// included.
    catch_up_index: u64,
    has_started: bool,
    due: BTreeMap<Job, u64>,
    watchlist: Watchlist,
    busy: BTreeMap<Job, ActivePlan>,
    /// Simulated time at which this master became leader, in milliseconds.
    since: u64,
}

/// A plan in progress.
struct ActivePlan {
    commands: VecDeque<Command>,
    wake_at: Option<Timestamp>,
}

impl World {
    pub(crate) fn become_leader(&mut self, master_index: usize) {
        self.masters[master_index].liveness.set_leader(true);
        self.masters[master_index].driver = Some(Driver {
            catch_up_index: self.log_begin + self.log.len() as u64,
            has_started: false,
            due: BTreeMap::new(),
            watchlist: Watchlist::default(),
            busy: BTreeMap::new(),
            since: self.now,
        });
        self.schedule(1, Event::Apply(master_index));
        self.schedule(2, Event::Drive { master: master_index, term: self.term });
    }

    pub(crate) fn drive(&mut self, master_index: usize, term: u64) {
        if self.leader != Some(master_index) || self.term != term {
            return;
        }
        self.schedule(POLL_INTERVAL_MS, Event::Drive { master: master_index, term });
        let now = self.now;
        let master = &mut self.masters[master_index];
        let Some(driver) = &mut master.driver else { return };
        if !driver.has_started {
            if master.state.last_applied() < driver.catch_up_index {
                return;
            }
            driver.has_started = true;
            driver.due.insert(Job::Cleanup, now);
            driver.due.insert(Job::Drains, now);
            for service in master.state.services() {
                driver.due.insert(Job::Service(service.key.clone()), now);
            }
        }
        let is_free = |job: &Job| !driver.busy.contains_key(job);
        let due = driver.due.iter().filter(|(job, due_at)| **due_at <= now && is_free(job));
        let due: Vec<Job> = due.map(|(job, _)| job.clone()).collect();
        for job in due {
            self.plan(master_index, job);
        }
    }

    fn plan(&mut self, master_index: usize, job: Job) {
        let now = Timestamp(self.clock_of(master_index));
        let seed = self.random.next_u64();
        let master = &mut self.masters[master_index];
        let Some(driver) = &mut master.driver else { return };
        let plan = match &job {
            Job::Service(key) => driver.watchlist.plan(&UncachedPlacer, &master.state, key, now, seed),
            Job::Cleanup => plan_cleanup(&master.state, now, Retention::default()),
            Job::Drains => plan_drains(&master.state, now),
        };
        driver.due.remove(&job);
        if plan.is_empty() {
            let wait = plan.wake_at.map(|wake_at| wake_at.since_ms(now).max(1));
            driver.due.extend(wait.map(|wait| (job, self.now + wait)));
            return;
        }
        let mut commands = VecDeque::from(plan.commands);
        // No service has a load balancer, so traffic shifts complete immediately.
        commands.extend(plan.traffic.map(|shift| shift.completion_command()));
        let active = ActivePlan { commands, wake_at: plan.wake_at };
        driver.busy.insert(job.clone(), active);
        self.log_trace(|_| format!("master {master_index} plans {job:?}: {}", plan.report));
        self.propose_next(master_index, job);
    }

    fn propose_next(&mut self, master_index: usize, job: Job) {
        let Some(driver) = &mut self.masters[master_index].driver else { return };
        let Some(active) = driver.busy.get_mut(&job) else { return };
        if let Some(command) = active.commands.pop_front() {
            return self.propose(master_index, "barque:controller", command, Purpose::Plan(job));
        }
        let wake_at = active.wake_at;
        driver.busy.remove(&job);
        let wait = wake_at.map(|wake_at| wake_at.0.saturating_sub(self.clock_of(master_index)).max(1));
        if let (Some(driver), Some(wait)) = (&mut self.masters[master_index].driver, wait) {
            let due_at = driver.due.entry(job).or_insert(u64::MAX);
            *due_at = (*due_at).min(self.now + wait);
        }
    }

    /// Continues a plan after one of its commands was accepted or rejected.
    pub(crate) fn continue_plan(&mut self, master_index: usize, job: Job, is_accepted: bool) {
        if is_accepted {
            return self.propose_next(master_index, job);
        }
        let now = self.now;
        if let Some(driver) = &mut self.masters[master_index].driver {
            driver.busy.remove(&job);
            driver.due.insert(job, now + RETRY_BACKOFF_MS);
        }
    }

    /// Schedules the services that an applied entry affects.
    pub(crate) fn wake_services(&mut self, master_index: usize, applied: &Applied) {
        let now = self.now;
        let master = &mut self.masters[master_index];
        let Some(driver) = &mut master.driver else { return };
        if applied.events.iter().any(|event| affects_drains(event, &master.state)) {
            driver.due.insert(Job::Drains, now);
        }
        for service in driver.watchlist.affected(&applied.events, &master.state) {
            driver.due.insert(Job::Service(service), now);
        }
    }

    /// Each master sends a liveness report for its agents, and the leader evaluates the heartbeat timeout.
    pub(crate) fn report_liveness(&mut self) {
        self.schedule(1000, Event::ReportLiveness);
        let Some(leader) = self.leader else { return };
        let now = self.now;
        let mut reports = Vec::new();
        for (master_index, master) in
            self.masters.iter_mut().enumerate().filter(|(_, master)| master.is_linked())
        {
            master.last_seen_at = now;
            master.sessions.retain(|_, session| now - session.last_seen_at < SESSION_TIMEOUT_MS);
            let sessions = master.sessions.iter();
            reports.extend(
                sessions.map(|(instance, session)| {
                    (master_index, *instance, session.last_seen_at, session.number)
                }),
            );
        }
        for (master_index, instance, last_seen_at, number) in reports {
            let last_seen_at = self.instant(last_seen_at);
            if !self.masters[leader].liveness.record_heartbeat(
                instance,
                last_seen_at,
                number,
                master_index as u64,
            ) {
                self.masters[master_index].sessions.remove(&instance);
            }
        }
        let instant = self.instant(now);
        let master = &mut self.masters[leader];
        let changes = master.liveness.evaluate(&master.state, instant, HEARTBEAT_TIMEOUT);
        let since = master.driver.as_ref().map_or(now, |driver| driver.since);
        if !changes.is_empty() {
            self.log_trace(|_| format!("agent connectivity changed: {changes:?}"));
            let lost: Vec<InstanceId> =
                changes.iter().filter(|(_, is_connected)| !is_connected).map(|(id, _)| *id).collect();
            if !lost.is_empty() && instant.duration_since(self.instant(since)) < HEARTBEAT_TIMEOUT {
                self.violate(
                    "a new leader waits a full heartbeat timeout before expiring agents",
                    format!("{lost:?}"),
                );
            }
            let command = Command::SetInstancesConnected(SetInstancesConnected { changes });
            self.propose(leader, "barque:dispatcher", command, Purpose::Lost(lost));
        }
    }

    /// Returns the active services.
    pub(crate) fn live_services(&self) -> Vec<ServiceKey> {
        let live = self.state().services().filter(|service| service.status == ServiceStatus::Active);
        live.map(|service| service.key.clone()).collect()
    }
}
