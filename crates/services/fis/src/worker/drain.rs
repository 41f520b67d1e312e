//! Drains and activates a container instance.
//!
//! The status changes in the log entry that records the fault's state. An instance therefore stays drained exactly as
//! long as an action holds it, and an instance that an operator has drained is left alone.

use super::Calls;
use super::job::{Job, Outcome};
use crate::experiment::ACTIVE;
use crate::stored::{Experiment, FaultState};
use crate::tags::Named;
use barque_context::{Caller, Consistency};
use barque_model::InstanceStatus;
use barque_service_kit::code::from_operation;
use barque_service_kit::{Code, Error, Transaction, View};
use barque_state::Command;
use barque_state::command::SetInstanceStatus;
use serde_json::json;

/// Moves the fault of a drain to its next state.
pub(super) async fn run(job: &Job, calls: &Calls) -> Outcome {
    let master = &calls.master;

    let (view, instance) = master
        .read(Consistency::Linearizable, |state| {
            let instance = job.resource().1.parse().ok().and_then(|id| state.instance(id)).cloned();
            Ok((View::new(state, master.replica().now(), master.scope(), None), instance))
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
    let status = instance.as_ref().map(|instance| instance.status);
    let is_drained = status == Some(InstanceStatus::Draining);
    let is_available = status == Some(InstanceStatus::Active) || (is_drained && holder_count > 0);

    let next = match (state, job.is_ending) {
        (FaultState::Pending, false) if is_available => FaultState::Injected,
        (FaultState::Pending, _) | (FaultState::Injected, true) => FaultState::Ended,
        (FaultState::Injected, false) | (FaultState::Ended, _) => return Ok(state),
    };
    *stored = next.into();
    tx.put(&experiment)?;
    let commit =
        tx.into_commit().ok_or_else(|| Error::new(Code::Internal, "The drain cannot be recorded."))?;

    if next == FaultState::Injected {
        return drain(job, &Calls { master: master.clone().with_commit(commit), ..calls.clone() }).await;
    }

    // The masters end a drain themselves, because its role may have been deleted, or a disk may be too full for users.
    let caller = Caller { principal: "barque:fis".to_owned() };
    let is_last_holder = state == FaultState::Injected && holder_count == 1;
    let ended = match instance.filter(|_| is_drained && is_last_holder) {
        Some(instance) => {
            let cluster = instance.cluster.clone();
            let activate =
                SetInstanceStatus { cluster, instance: instance.id, status: InstanceStatus::Active };
            master
                .clone()
                .with_commit(commit)
                .propose(&caller, Command::SetInstanceStatus(activate))
                .await
                .map(drop)
        }
        None => master.commit(&caller, commit).await,
    };
    ended.map(|()| next).map_err(from_operation)
}

async fn drain(job: &Job, calls: &Calls) -> Outcome {
    let input = json!({"cluster": job.resource().0, "containerInstances": [job.arn], "status": "DRAINING"});
    let output = calls.invoke("ecs:UpdateContainerInstancesState", input).await?;

    let Some(reason) = output["failures"][0]["reason"].as_str() else { return Ok(FaultState::Injected) };
    Err(Error::invalid(format!("The instance {} cannot be drained: {reason}.", job.arn)))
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
