//! What the leader does: plans services, proposes what the plans say, judges who is alive. The plans and the judgement are
//! the real ones.

use crate::master::Purpose;
use crate::world::{Event, World};
use barque_model::id::ServiceKey;
use barque_model::{InstanceId, ServiceStatus, Timestamp};
use barque_reconcile::{Retention, affected, plan, plan_cleanup};
use barque_state::command::SetInstancesConnected;
use barque_state::{Applied, Command};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How often the leader looks at what is due.
const LOOK_MS: u64 = 50;
/// Before a plan that was refused is made again.
const PAUSE_MS: u64 = 200;
const LOST_AFTER: Duration = Duration::from_secs(8);
/// How long a master remembers a session of which nothing is heard.
const SILENCE_MS: u64 = 6000;

/// What can be due.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Job {
    Service(ServiceKey),
    Cleanup,
}

/// The leader's memory; nothing of it is handed over.
pub(crate) struct Driver {
    /// Until it has applied what earlier leaders committed, it plans nothing.
    caught_up_at: u64,
    has_begun: bool,
    due: BTreeMap<Job, u64>,
    busy: BTreeMap<Job, Carry>,
    /// Since when it leads.
    since: u64,
}

/// A plan that is being carried out.
struct Carry {
    commands: VecDeque<Command>,
    wake_at: Option<Timestamp>,
}

impl World {
    pub(crate) fn lead(&mut self, at: usize) {
        self.masters[at].judge.lead(true);
        self.masters[at].driver = Some(Driver {
            caught_up_at: self.log_begin + self.log.len() as u64,
            has_begun: false,
            due: BTreeMap::new(),
            busy: BTreeMap::new(),
            since: self.now,
        });
        self.after(1, Event::Apply(at));
        self.after(2, Event::Drive { master: at, term: self.term });
    }

    pub(crate) fn drive(&mut self, at: usize, term: u64) {
        if self.leader != Some(at) || self.term != term {
            return;
        }
        self.after(LOOK_MS, Event::Drive { master: at, term });
        let now = self.now;
        let master = &mut self.masters[at];
        let Some(driver) = &mut master.driver else { return };
        if !driver.has_begun {
            if master.state.last_applied() < driver.caught_up_at {
                return;
            }
            driver.has_begun = true;
            driver.due.insert(Job::Cleanup, now);
            for service in master.state.services() {
                driver.due.insert(Job::Service(service.key.clone()), now);
            }
        }
        let is_free = |job: &Job| !driver.busy.contains_key(job);
        let due = driver.due.iter().filter(|(job, due_at)| **due_at <= now && is_free(job));
        let due: Vec<Job> = due.map(|(job, _)| job.clone()).collect();
        for job in due {
            self.plan(at, job);
        }
    }

    fn plan(&mut self, at: usize, job: Job) {
        let now = Timestamp(self.clock_of(at));
        let seed = self.random.next_u64();
        let master = &mut self.masters[at];
        let plan = match &job {
            Job::Service(key) => plan(&master.state, key, now, seed),
            Job::Cleanup => plan_cleanup(&master.state, now, Retention::default()),
        };
        let Some(driver) = &mut master.driver else { return };
        driver.due.remove(&job);
        if plan.is_empty() {
            let wait = plan.wake_at.map(|wake_at| wake_at.since_ms(now).max(1));
            driver.due.extend(wait.map(|wait| (job, self.now + wait)));
            return;
        }
        let mut commands = VecDeque::from(plan.commands);
        // No service has a load balancer here: traffic goes as it should as soon as somebody wants it to.
        commands.extend(plan.traffic.map(|shift| shift.done()));
        let carry = Carry { commands, wake_at: plan.wake_at };
        driver.busy.insert(job.clone(), carry);
        self.say(|_| format!("master {at} plans {job:?}: {}", plan.report));
        self.propose_next(at, job);
    }

    fn propose_next(&mut self, at: usize, job: Job) {
        let Some(driver) = &mut self.masters[at].driver else { return };
        let Some(carry) = driver.busy.get_mut(&job) else { return };
        if let Some(command) = carry.commands.pop_front() {
            return self.propose(at, "barque:controller", command, Purpose::Plan(job));
        }
        let wake_at = carry.wake_at;
        driver.busy.remove(&job);
        let wait = wake_at.map(|wake_at| wake_at.0.saturating_sub(self.clock_of(at)).max(1));
        if let (Some(driver), Some(wait)) = (&mut self.masters[at].driver, wait) {
            let due_at = driver.due.entry(job).or_insert(u64::MAX);
            *due_at = (*due_at).min(self.now + wait);
        }
    }

    /// A command of a plan has its outcome.
    pub(crate) fn go_on(&mut self, at: usize, job: Job, is_accepted: bool) {
        if is_accepted {
            return self.propose_next(at, job);
        }
        let now = self.now;
        if let Some(driver) = &mut self.masters[at].driver {
            driver.busy.remove(&job);
            driver.due.insert(job, now + PAUSE_MS);
        }
    }

    /// Services that an entry concerns are due.
    pub(crate) fn wake_services(&mut self, at: usize, applied: &Applied) {
        let now = self.now;
        let master = &mut self.masters[at];
        let Some(driver) = &mut master.driver else { return };
        for event in &applied.events {
            for service in affected(event, &master.state) {
                driver.due.insert(Job::Service(service), now);
            }
        }
    }

    /// Each master vouches for its agents, and the leader judges.
    pub(crate) fn beat(&mut self) {
        self.after(1000, Event::Beat);
        let Some(leader) = self.leader else { return };
        let now = self.now;
        let mut heard = Vec::new();
        for (at, master) in self.masters.iter_mut().enumerate().filter(|(_, master)| master.is_linked()) {
            master.heard_at = now;
            master.sessions.retain(|_, session| now - session.heard_at < SILENCE_MS);
            let sessions = master.sessions.iter();
            heard.extend(
                sessions.map(|(instance, session)| (at, *instance, session.heard_at, session.number)),
            );
        }
        for (at, instance, heard_at, number) in heard {
            let heard_at = self.instant(heard_at);
            if !self.masters[leader].judge.hear(instance, heard_at, number, at as u64) {
                self.masters[at].sessions.remove(&instance);
            }
        }
        let instant = self.instant(now);
        let master = &mut self.masters[leader];
        let changes = master.judge.judge(&master.state, instant, LOST_AFTER);
        let since = master.driver.as_ref().map_or(now, |driver| driver.since);
        if !changes.is_empty() {
            self.say(|_| format!("agents came or went: {changes:?}"));
            let lost: Vec<InstanceId> = changes.iter().filter(|(_, is)| !is).map(|(id, _)| *id).collect();
            if !lost.is_empty() && instant.duration_since(self.instant(since)) < LOST_AFTER {
                self.violate("a new leader waits before it calls anybody lost", format!("{lost:?}"));
            }
            let command = Command::SetInstancesConnected(SetInstancesConnected { changes });
            self.propose(leader, "barque:dispatcher", command, Purpose::Lost(lost));
        }
    }

    /// Services that should have tasks.
    pub(crate) fn live_services(&self) -> Vec<ServiceKey> {
        let live = self.state().services().filter(|service| service.status == ServiceStatus::Active);
        live.map(|service| service.key.clone()).collect()
    }
}
