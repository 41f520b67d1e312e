//! A simulated load balancer, which reports target health and releases drains after a random delay, and the
//! invariant that no target is signalled before its release.

use crate::master::Purpose;
use crate::world::World;
use barque_model::routing::DRAIN_MS_MAX;
use barque_model::{TargetHealth, TaskId, TaskStatus};
use barque_state::builder::timed_out;
use barque_state::command::{ReleaseDrain, SetTargetHealth};
use barque_state::{Applied, Command, Entry, Event as Change};

const PRINCIPAL: &str = "barque:traffic";

/// The family whose tasks fail the load balancer's health checks.
pub(crate) const UNRESPONSIVE_FAMILY: &str = "unresponsive";

impl World {
    /// Runs the load balancer's loops on the leader, once a second.
    pub(crate) fn run_balancer(&mut self, leader: usize) {
        let state = &self.masters[leader].state;
        let results = state.routed_tasks().filter(|task| task.is_registered()).filter_map(|task| {
            let fails = task.definition.family.as_str() == UNRESPONSIVE_FAMILY;
            let health = if fails { timed_out() } else { TargetHealth::Healthy };
            (health != task.target_health).then_some((task.id, health))
        });
        let health = SetTargetHealth { tasks: results.collect() };
        let held = state.draining_tasks().filter(|task| task.drain.is_some_and(|drain| drain.awaits_proxies));
        let mut release = ReleaseDrain { tasks: held.map(|task| task.id).collect() };
        release.tasks.retain(|_| self.random.chance(400));
        if !health.tasks.is_empty() {
            self.propose(leader, PRINCIPAL, Command::SetTargetHealth(health), Purpose::Nothing);
        }
        if !release.tasks.is_empty() {
            self.propose(leader, PRINCIPAL, Command::ReleaseDrain(release), Purpose::Nothing);
        }
    }

    /// Follows the targets that await their release. It reads only commands and statuses, so that it does not
    /// depend on the state's own record of drains.
    pub(crate) fn track_targets(&mut self, master_index: usize, entry: &Entry, applied: &Applied) {
        let held = &mut self.ledger.held_targets;
        let state = &self.masters[master_index].state;
        if let Command::ReleaseDrain(release) = &entry.command {
            // The controller ends a drain at its deadline, which a master with a wrong clock can bring forward.
            let is_overdue = |id: TaskId| {
                let stopping_at = state.task(id).and_then(|task| task.times.stopping_at);
                stopping_at.is_some_and(|at| state.now().since_ms(at) >= DRAIN_MS_MAX)
            };
            held.retain(|id| {
                !(release.tasks.contains(id) && (entry.principal == PRINCIPAL || is_overdue(*id)))
            });
        }
        held.retain(|id| state.task(*id).is_some_and(|task| task.last_status == TaskStatus::Running));
        for event in &applied.events {
            let Change::TaskStopRequested(reference) = event else { continue };
            let task = state.task(reference.task).filter(|task| task.last_status == TaskStatus::Running);
            held.extend(task.filter(|task| task.has_targets()).map(|task| task.id));
        }
    }

    /// Checks an agent's order to stop a task.
    pub(crate) fn check_released(&mut self, machine_index: usize, task: TaskId) {
        if self.ledger.held_targets.contains(&task) {
            let found = format!("machine {machine_index} received the stop of {task}");
            self.violate("no target is signalled before its release", found);
        }
    }
}
