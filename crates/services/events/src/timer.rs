//! The timers of rules and schedules.

use barque_schedule::{Dialect, Schedule, ScheduleError};
use barque_service_kit::{Error, Resource, Transaction};

use crate::stored::{Rule, Timer};

/// Returns the slots of a timer.
pub(crate) fn slots(timer: &Timer) -> Result<Schedule, ScheduleError> {
    let slots = Schedule::parse(&timer.expression, Dialect::Scheduler, Some(&timer.time_zone))?;
    // As on AWS, the dates do not apply to `at()`.
    if slots.is_one_time() {
        return Ok(slots);
    }
    let slots = slots.starting_at(if timer.start_at_ms > 0 { timer.start_at_ms } else { timer.set_at_ms });
    Ok(if timer.end_at_ms > 0 { slots.ending_at(timer.end_at_ms) } else { slots })
}

/// Creates or updates a timer. Its next slot is computed from now, unless its settings are unchanged.
pub(crate) fn set(tx: &mut Transaction<'_>, timer: Timer) -> Result<(), Error> {
    let old = tx.get::<Timer>(&timer.owner)?.map(|old| old.value);
    let generation =
        old.as_ref().map_or(0, |old| old.generation + u64::from(timer.is_enabled && !old.is_enabled));

    let old = old.unwrap_or_default();
    let Timer { set_at_ms, next_run_at_ms, last_run_at_ms, deletes_owner, .. } = old;
    let mut timer = Timer { set_at_ms, next_run_at_ms, last_run_at_ms, generation, ..timer };
    if (Timer { deletes_owner, ..timer.clone() }) != old {
        let now_ms = tx.now().0;
        timer.set_at_ms = now_ms;
        let slots =
            slots(&timer).map_err(|error| Error::invalid(format!("The schedule is not valid: {error}.")))?;
        let after_ms = if slots.is_one_time() && timer.expression != old.expression {
            // A time that passed while the request was in transit must not be lost.
            0
        } else if crate::resource::parse_key(&timer.owner).kind == Rule::KIND {
            now_ms
        } else {
            // The rate of a schedule runs at once.
            now_ms.saturating_sub(1).max(last_run_at_ms)
        };
        timer.next_run_at_ms = slots.next_after(after_ms).filter(|_| timer.is_enabled).unwrap_or_default();
    }
    Ok(tx.put(&timer)?)
}
