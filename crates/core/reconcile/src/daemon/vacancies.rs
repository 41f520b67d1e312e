//! Decides which revision an instance without a daemon gets.
//!
//! As a rule that is the primary deployment. The [fallback](crate::deployment::fallback) fills in where that one does not
//! fit or is not being tried, and wherever the lower bound needs it.

use super::Context;
use super::fleet::Fleet;
use crate::deployment::apart;
use crate::draw::Draw;
use crate::plan::Plan;
use crate::start::{self, Start};
use crate::throttle::Throttle;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::InstanceId;
use barque_placement::{Candidate, Placed, Verdict, check};

/// What becomes of the instances that have no daemon.
#[derive(Default)]
pub(super) struct Vacancies {
    /// Those that get a task of the primary deployment.
    pub(super) placed: Vec<Placed>,
    /// Those on which it does not fit.
    pub(super) verdicts: Vec<(InstanceId, Verdict)>,
    /// How many get a task of the fallback.
    pub(super) healed: u32,
}

impl Vacancies {
    /// Starts the tasks of the fallback. Those of the primary deployment are left to the caller.
    pub(super) fn fill(
        plan: &mut Plan,
        messages: &mut Vec<String>,
        draw: &mut Draw,
        context: &Context<'_, '_>,
        fleet: &Fleet,
    ) -> Self {
        let mut vacant: Vec<&Candidate> = fleet.vacant().collect();
        vacant.sort_by_key(|candidate| context.throttle.has_failed_on(candidate.instance.id));
        let healed = heal(plan, messages, draw, (context, fleet), &mut vacant);
        let mut vacancies = Self { healed, ..Self::default() };
        for (slot, candidate) in (0..).zip(vacant).filter(|_| context.is_open) {
            let instance = candidate.instance.id;
            match check(&fleet.request, candidate) {
                Ok(()) if context.throttle.admits_on(plan, messages, instance) => {
                    vacancies.placed.push(Placed { slot, instance });
                }
                Ok(()) => {}
                Err(verdict) => vacancies.verdicts.push((instance, verdict)),
            }
        }
        vacancies
    }
}

/// Starts tasks of the fallback, takes their instances out of `vacant`, and returns how many those are.
fn heal(
    plan: &mut Plan,
    messages: &mut Vec<String>,
    draw: &mut Draw,
    (context, fleet): (&Context<'_, '_>, &Fleet),
    vacant: &mut Vec<&Candidate>,
) -> u32 {
    let &Context { state, service, census, bounds, throttle, is_open, now } = context;
    let fallback = service.deployments.iter().find(|known| Some(known.id) == census.fallback);
    let Some(fallback) = fallback.filter(|_| !vacant.is_empty()) else { return 0 };
    let service = apart::alone(service, fallback);
    let Some(mut request) = start::request(state, &service, fallback, 1) else { return 0 };
    request.distinct_instance = true;
    let own = Throttle::of(state, &service, fallback, now);
    // A primary deployment that has not failed fills the lower bound itself: daemons are replaced in place.
    let is_trusted = is_open && !throttle.is_failing() && !census.has_pending_keepers();
    let present = census.count(|member| member.is_well() || member.stand_in);
    let mut urgent = if is_trusted { 0 } else { bounds.healthy_min.saturating_sub(present) };
    // A revision that fails on most instances keeps only one of them for its next try.
    let spared = if throttle.blames_revision() { vacant.len() - 1 } else { 0 };
    let mut placed = Vec::new();
    vacant.retain(|candidate| {
        let instance = candidate.instance.id;
        let is_unavailable = throttle.is_failed
            || throttle.retry_at(instance).is_some()
            || !is_open && (!throttle.has_failed_on(instance) || placed.len() < spared)
            || check(&fleet.request, candidate).is_err();
        let heals = (is_unavailable || urgent > 0)
            && check(&request, candidate).is_ok()
            && own.admits(plan, messages)
            && own.admits_on(plan, messages, instance);
        if heals {
            urgent = urgent.saturating_sub(1);
            placed.push(Placed { slot: 0, instance });
        }
        !heals
    });
    let start = Start::at((state, &service, fallback), request, placed, None);
    start.command(plan, draw, &service, fallback);
    start.count()
}
