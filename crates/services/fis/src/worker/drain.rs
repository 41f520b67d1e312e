//! Drains and activates a container instance.
//!
//! The status changes in the log entry that records the fault's state. An instance therefore stays drained exactly as
//! long as an action holds it, and an instance that an operator has drained is left alone.

use super::Calls;
use super::job::{Job, Outcome};
use crate::experiment::ACTIVE;
use crate::stored::{Experiment, FaultState};
use crate::tags::Named;
use barque_context::access::{Principal, Requester};
use barque_context::{Caller, Consistency};
use barque_model::InstanceStatus;
use barque_service_kit::code::from_operation;
use barque_service_kit::{Code, Error, Transaction, View};
use serde_json::json;

/// Moves the fault of a drain to its next state.
pub(super) async fn run(job: &Job, calls: &Calls) -> Outcome {
    let master = &calls.master;
    let (cluster, instance) = job.resource();

    let (view, status) = master
        .read(Consistency::Linearizable, |state| {
            let status = instance.parse().ok().and_then(|id| state.instance(id)).map(|it| it.status);
            Ok((View::new(state, master.replica().now(), master.scope(), None), status))
        })
        .await
        .map_err(from_operation)?;
    let mut tx = Transaction::new(view, rand::random());

    let mut experiment = Experiment::find(&tx, &calls.experiment_id)?.value;
    let faults = experiment.actions.get_mut(&job.action).map(|run| &mut run.faults);
    let Some(stored) = faults.and_then(|faults| faults.get_mut(&job.arn)) else {
        return Ok(FaultState::Ended);
    };
    let state = FaultState::try_from(*stored).unwrap_or(FaultState::Ended);

    let holder_count = count_holders(&tx, &job.arn)?;
    let is_drained = status == Some(InstanceStatus::Draining);
    let is_available = status == Some(InstanceStatus::Active) || (is_drained && holder_count > 0);

    let (next, new_status) = match (state, job.is_ending) {
        (FaultState::Pending, false) if is_available => (FaultState::Injected, Some("DRAINING")),
        (FaultState::Injected, true) if is_drained && holder_count == 1 => {
            (FaultState::Ended, Some("ACTIVE"))
        }
        (FaultState::Pending, _) | (FaultState::Injected, true) => (FaultState::Ended, None),
        (FaultState::Injected, false) | (FaultState::Ended, _) => return Ok(state),
    };
    *stored = next.into();
    tx.put(&experiment)?;
    let commit =
        tx.into_commit().ok_or_else(|| Error::new(Code::Internal, "The drain cannot be recorded."))?;

    let Some(new_status) = new_status else {
        let caller = Caller { principal: "barque:fis".to_owned() };
        return master.commit(&caller, commit).await.map(|()| next).map_err(from_operation);
    };

    // The role may have been deleted by the time that the drain ends.
    let root = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true };
    let requester = if job.is_ending { root } else { calls.requester()? };
    let input = json!({"cluster": cluster, "containerInstances": [job.arn], "status": new_status});

    let committing = master.clone().with_commit(commit);
    let output =
        calls.services.invoke(&committing, &requester, "ecs:UpdateContainerInstancesState", input).await?;

    let Some(reason) = output["failures"][0]["reason"].as_str() else { return Ok(next) };
    Err(Error::invalid(format!("The instance {} cannot be set to {new_status}: {reason}.", job.arn)))
}

/// Counts the actions of all experiments that keep an instance drained.
fn count_holders(view: &View<'_>, arn: &str) -> Result<usize, Error> {
    let mut count = 0;

    for experiment in view.find::<Experiment>(ACTIVE.0, ACTIVE.1, None) {
        let runs = experiment?.value.actions.into_values();
        count += runs.filter(|run| run.faults.get(arn) == Some(&FaultState::Injected.into())).count();
    }
    Ok(count)
}
