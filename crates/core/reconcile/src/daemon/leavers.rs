//! Decides which daemons stop.

use super::fleet::Fleet;
use super::vacancies::Vacancies;
use super::{Context, is_at_home, room};
use crate::census::{Member, Standing, deployment_of};
use crate::plan::Plan;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Task;
use barque_state::State;

/// Tasks that stop now.
#[derive(Default)]
pub(super) struct Leavers<'a> {
    pub(super) tasks: Vec<&'a Task>,
    /// Others should, but the lower bound keeps them.
    pub(super) is_blocked: bool,
}

impl<'a> Leavers<'a> {
    pub(super) fn choose(
        plan: &mut Plan,
        messages: &mut Vec<String>,
        context: &Context<'_, 'a>,
        fleet: &mut Fleet,
        vacancies: &Vacancies,
    ) -> Self {
        let &Context { state, census, bounds, throttle, is_open, .. } = context;
        let floor = bounds.healthy_min;
        let mut healthy = census.count(|member| member.standing == Standing::Healthy);
        let mut serving = census.count(Member::serves);
        // Daemons that are about to leave do not cover for stand-ins, which would only be started again.
        let mut settled = census.count(|member| member.is_well() || member.stand_in && member.is_up());
        let is_starting = !vacancies.placed.is_empty()
            || vacancies.healed > 0
            || census.count(|it| it.standing == Standing::Starting && (it.keeper || it.stand_in)) > 0;
        let is_busy = is_starting || !census.going.is_empty();
        // A revision that fails replaces working daemons one at a time, and only if it is not being tried elsewhere.
        let probes = u32::from(!is_busy && !census.has_pending_keepers());
        let mut replacements = if throttle.is_failing() { probes } else { u32::MAX };
        let mut members: Vec<&Member<'a>> = census.members.iter().filter(|member| !member.keeper).collect();
        members.sort_by_key(|it| (it.task.instance.is_some_and(|id| throttle.is_suspect(id)), it.standing));
        let mut chosen = Self::default();
        for member in members {
            let task = member.task;
            let goes = if let Some(instance) = task.instance.filter(|_| is_at_home(fleet, task)) {
                // An old daemon is better than none: it stays until a successor can start and would fit.
                let is_healed = member.standing == Standing::Unhealthy && census.fallback.is_some();
                is_healed
                    || is_open
                        && (!member.stand_in || replacements > 0)
                        && fleet.fits_in_place_of(state, task)
                        && throttle.admits_on(plan, messages, instance)
            } else if member.is_draining() {
                let is_former = deployment_of(task) != census.primary;
                member.standing == Standing::Starting || is_former || is_last_of_its_instance(state, task)
            } else {
                true
            };
            if !goes {
                continue;
            }
            let is_settled = member.stand_in && member.is_up();
            if member.stand_in && settled < floor + u32::from(is_settled) {
                chosen.is_blocked = true;
                continue;
            }
            match member.standing {
                Standing::Starting => {}
                // Below the lower bound, an unhealthy task goes only after the replacement of the previous one runs.
                Standing::Unhealthy if healthy >= floor || !is_busy && chosen.tasks.is_empty() => {}
                Standing::Unproven if serving > floor => serving -= 1,
                Standing::Healthy if healthy > floor => (healthy, serving) = (healthy - 1, serving - 1),
                Standing::Unhealthy | Standing::Unproven | Standing::Healthy => {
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

/// Whether nothing but daemons is left beside a task.
fn is_last_of_its_instance(state: &State, task: &Task) -> bool {
    let beside = task.instance.into_iter().flat_map(|instance| state.tasks_on(instance));
    let mut others = beside.filter(|other| !other.is_stopped());
    others.all(|other| room::is_daemon(state, other))
}
