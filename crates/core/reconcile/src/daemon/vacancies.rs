//! Chooses the revision for each instance that has no daemon task.
//!
//! Normally that is the primary deployment. The [fallback](crate::deployment::fallback) is used where the
//! primary does not fit or is not being attempted, and wherever the lower bound requires it.

use super::Context;
use super::fleet::Fleet;
use crate::deployment::side_by_side;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::start::{self, Start};
use crate::throttle::Throttle;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::InstanceId;
use barque_placement::{Candidate, FilterFailure, Placed, check};

/// The decisions for the instances that have no daemon task.
#[derive(Default)]
pub(super) struct Vacancies {
    /// Instances that get a task of the primary deployment.
    pub(super) placed: Vec<Placed>,
    /// Instances on which the primary deployment does not fit.
    pub(super) failures: Vec<(InstanceId, FilterFailure)>,
    /// Number of instances that get a task of the fallback.
    pub(super) fallback_count: u32,
}

impl Vacancies {
    /// Starts the fallback's tasks. The caller starts those of the primary deployment.
    pub(super) fn fill(
        plan: &mut Plan,
        messages: &mut Vec<String>,
        rng: &mut Rng,
        context: &Context<'_, '_>,
        fleet: &Fleet,
    ) -> Self {
        let mut vacant: Vec<&Candidate> = fleet.vacant().collect();
        vacant.sort_by_key(|candidate| context.throttle.has_failed_on(candidate.instance.id));
        let fallback_count = start_fallback_tasks(plan, messages, rng, (context, fleet), &mut vacant);
        let mut vacancies = Self { fallback_count, ..Self::default() };
        for (slot, candidate) in (0..).zip(vacant).filter(|_| context.may_start) {
            let instance = candidate.instance.id;
            match check(&fleet.request, candidate) {
                Ok(()) if context.throttle.admits_on(plan, messages, instance) => {
                    vacancies.placed.push(Placed { slot, instance });
                }
                Ok(()) => {}
                Err(failure) => vacancies.failures.push((instance, failure)),
            }
        }
        vacancies
    }
}

/// Starts tasks of the fallback, removes their instances from `vacant` and returns their number.
fn start_fallback_tasks(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    rng: &mut Rng,
    (context, fleet): (&Context<'_, '_>, &Fleet),
    vacant: &mut Vec<&Candidate>,
) -> u32 {
    let &Context { state, service, service_tasks, bounds, throttle, may_start, now } = context;
    let fallback =
        service.deployments.iter().find(|deployment| Some(deployment.id) == service_tasks.fallback);
    let Some(fallback) = fallback.filter(|_| !vacant.is_empty()) else { return 0 };
    let service = side_by_side::isolated(service, fallback);
    let Some(mut request) = start::request(state, &service, fallback, 1) else { return 0 };
    request.distinct_instance = true;
    let fallback_throttle = Throttle::new(state, &service, fallback, now);
    // A primary deployment without failures restores the lower bound itself, because daemons are replaced in
    // place.
    let is_trusted = may_start && !throttle.is_failing() && !service_tasks.has_pending_retained();
    let present = service_tasks.count(|member| member.is_retained_and_healthy() || member.stand_in);
    let mut urgent = if is_trusted { 0 } else { bounds.healthy_min.saturating_sub(present) };
    // A revision that fails on most instances keeps only one of them for its next attempt.
    let fallback_quota = if throttle.blames_revision() { vacant.len() - 1 } else { 0 };
    let mut placed = Vec::new();
    vacant.retain(|candidate| {
        let instance = candidate.instance.id;
        let is_unavailable = throttle.is_failed
            || throttle.retry_at(instance).is_some()
            || !may_start && (!throttle.has_failed_on(instance) || placed.len() < fallback_quota)
            || check(&fleet.request, candidate).is_err();
        let uses_fallback = (is_unavailable || urgent > 0)
            && check(&request, candidate).is_ok()
            && fallback_throttle.admits(plan, messages)
            && fallback_throttle.admits_on(plan, messages, instance);
        if uses_fallback {
            urgent = urgent.saturating_sub(1);
            placed.push(Placed { slot: 0, instance });
        }
        !uses_fallback
    });
    let start = Start::from_placed((state, &service, fallback), request, placed, None);
    start.emit(plan, rng, &service, fallback);
    start.count()
}
