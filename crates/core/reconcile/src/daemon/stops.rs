//! Chooses which daemon tasks to stop.

use super::fleet::Fleet;
use super::vacancies::Vacancies;
use super::{Context, is_on_eligible_instance, reserve};
use crate::plan::Plan;
use crate::service_tasks::{Member, MemberStatus, deployment_of};
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Task;
use barque_state::State;

/// The daemon tasks to stop in this plan.
#[derive(Default)]
pub(super) struct DaemonStops<'a> {
    pub(super) tasks: Vec<&'a Task>,
    /// Whether the lower bound prevents further tasks from stopping.
    pub(super) is_blocked: bool,
}

impl<'a> DaemonStops<'a> {
    pub(super) fn choose(
        plan: &mut Plan,
        messages: &mut Vec<String>,
        context: &Context<'_, 'a>,
        fleet: &mut Fleet,
        vacancies: &Vacancies,
    ) -> Self {
        let &Context { state, service_tasks, bounds, throttle, may_start: is_open, .. } = context;
        let floor = bounds.healthy_min;
        let mut healthy = service_tasks.count(|member| member.status == MemberStatus::Healthy);
        let mut serving = service_tasks.count(Member::serves);
        // Daemons that are about to stop do not substitute for stand-ins, which would only be started again.
        let mut settled = service_tasks
            .count(|member| member.is_retained_and_healthy() || member.stand_in && member.is_up());
        let is_starting = !vacancies.placed.is_empty()
            || vacancies.fallback_count > 0
            || service_tasks.count(|member| {
                member.status == MemberStatus::Starting && (member.retained || member.stand_in)
            }) > 0;
        let is_busy = is_starting || !service_tasks.stopping.is_empty();
        // A failing revision replaces working daemons one at a time, and only while no other attempt is in
        // progress.
        let probes = u32::from(!is_busy && !service_tasks.has_pending_retained());
        let mut replacements = if throttle.is_failing() { probes } else { u32::MAX };
        let mut members: Vec<&Member<'a>> =
            service_tasks.members.iter().filter(|member| !member.retained).collect();
        members.sort_by_key(|member| {
            (member.task.instance.is_some_and(|id| throttle.is_suspect(id)), member.status)
        });
        let mut chosen = Self::default();
        for member in members {
            let task = member.task;
            let should_stop = if let Some(instance) =
                task.instance.filter(|_| is_on_eligible_instance(fleet, task))
            {
                // An old daemon is better than none: it stays until a replacement may start and would fit.
                let has_fallback_replacement =
                    member.status == MemberStatus::Unhealthy && service_tasks.fallback.is_some();
                has_fallback_replacement
                    || is_open
                        && (!member.stand_in || replacements > 0)
                        && fleet.fits_in_place_of(state, task)
                        && throttle.admits_on(plan, messages, instance)
            } else if member.is_draining() {
                let is_previous = deployment_of(task) != service_tasks.primary;
                member.status == MemberStatus::Starting || is_previous || is_last_of_its_instance(state, task)
            } else {
                true
            };
            if !should_stop {
                continue;
            }
            let is_settled = member.stand_in && member.is_up();
            if member.stand_in && settled < floor + u32::from(is_settled) {
                chosen.is_blocked = true;
                continue;
            }
            match member.status {
                MemberStatus::Starting => {}
                // Below the lower bound, an unhealthy task is stopped only after the previous one's
                // replacement is running.
                MemberStatus::Unhealthy if healthy >= floor || !is_busy && chosen.tasks.is_empty() => {}
                MemberStatus::Unproven if serving > floor => serving -= 1,
                MemberStatus::Healthy if healthy > floor => (healthy, serving) = (healthy - 1, serving - 1),
                MemberStatus::Unhealthy | MemberStatus::Unproven | MemberStatus::Healthy => {
                    chosen.is_blocked = true;
                    continue;
                }
            }
            settled -= u32::from(is_settled);
            replacements = replacements.saturating_sub(u32::from(member.stand_in));
            chosen.tasks.push(task);
        }
        chosen
    }
}

/// Returns whether only daemon tasks remain on the task's instance.
fn is_last_of_its_instance(state: &State, task: &Task) -> bool {
    let colocated = task.instance.into_iter().flat_map(|instance| state.tasks_on(instance));
    let mut others = colocated.filter(|other| !other.is_stopped());
    others.all(|other| reserve::is_daemon(state, other))
}
