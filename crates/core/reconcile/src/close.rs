//! Shuts down a deleted service: stops all its tasks, then sets it to INACTIVE.

use crate::plan::{Note, Plan};
use crate::service_tasks::{blocks_retirement, is_stopping};
use crate::stop;
use alloc::vec::Vec;
use barque_model::{Service, Task};
use barque_state::command::CloseService;
use barque_state::{Command, State};

/// Plans for a DRAINING service.
pub(crate) fn plan(state: &State, service: &Service) -> Plan {
    let mut plan = Plan::default();
    let tasks: Vec<&Task> = state.tasks_of_service(&service.key).map(AsRef::as_ref).collect();
    if !tasks.iter().any(|task| blocks_retirement(state, task)) {
        plan.commands.push(Command::CloseService(CloseService { key: service.key.clone() }));
        plan.note(Note::Closed);
        return plan;
    }
    let staying: Vec<&Task> = tasks.into_iter().filter(|task| !is_stopping(task)).collect();
    stop::emit(&mut plan, service, &staying);
    plan
}
