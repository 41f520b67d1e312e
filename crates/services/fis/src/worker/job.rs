//! Injects or ends one action's fault in one resource. A job can be repeated, on any master.

use super::Calls;
use crate::action::Effect;
use crate::stored::{Experiment, FaultState};
use crate::tags::Named;
use barque_context::Consistency;
use barque_context::access::{Authorizer, Principal, Requester};
use barque_context::task_fault::{expand_zones, injects_faults};
use barque_model::{InstanceId, InstanceStatus, Tag, Task, TaskStatus};
use barque_proto::agent::v1::TaskFaultRequest;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::types::v1::TaskFault;
use barque_service_kit::code::from_operation;
use barque_service_kit::{Access, Code, Error, Transaction, View, read};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Long enough to try a relay through each of several masters.
const AGENT_TIMEOUT: Duration = Duration::from_secs(45);

/// The state of the fault after a job.
pub(super) type Outcome = Result<FaultState, Error>;

pub(super) struct Job {
    /// The name of the action in the template.
    pub(super) action: String,
    /// Identifies the action among all experiments.
    pub(super) fault_id: String,
    /// The ARN of a task or a container instance.
    pub(super) arn: String,
    pub(super) effect: Effect,
    /// When the fault ends, on the masters' clock, unless it is instantaneous.
    pub(super) deadline_ms: Option<u64>,
    /// Whether the fault is to be ended instead of injected.
    pub(super) is_ending: bool,
}

impl Job {
    /// Returns a value that no two running jobs share. Drains change the experiment's row, so they run in turn.
    pub(super) fn slot(&self) -> (String, String) {
        match self.effect {
            Effect::Drain { .. } => Default::default(),
            Effect::Wait | Effect::StopTask | Effect::InTask { .. } => {
                (self.action.clone(), self.arn.clone())
            }
        }
    }

    pub(super) async fn run(&self, calls: &Calls) -> Outcome {
        match (&self.effect, self.is_ending) {
            (Effect::Wait, _) | (Effect::StopTask, true) => Ok(FaultState::Ended),
            (Effect::StopTask, false) => self.stop_task(calls).await,
            (Effect::Drain { .. }, false) => self.drain(calls).await,
            (Effect::Drain { .. }, true) => self.activate(calls).await,
            (Effect::InTask { fault, document }, false) => self.inject(calls, fault, document).await,
            (Effect::InTask { .. }, true) => self.end(calls).await,
        }
    }

    /// Returns the name of the resource's cluster, and the resource's ID.
    fn resource(&self) -> (&str, &str) {
        let mut parts = self.arn.split('/').skip(1);
        (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
    }

    fn task(&self, calls: &Calls) -> Option<Arc<Task>> {
        let id = self.resource().1.parse().ok()?;
        calls.master.replica().with_state(|state| state.task(id).cloned())
    }

    fn instance_status(&self, calls: &Calls) -> Option<InstanceStatus> {
        let id = self.resource().1.parse().ok()?;
        calls.master.replica().with_state(|state| Some(state.instance(id)?.status))
    }

    async fn stop_task(&self, calls: &Calls) -> Outcome {
        let reason = format!("Stopped by FIS experiment {}", calls.experiment_id);
        let input = json!({"cluster": self.resource().0, "task": self.arn, "reason": reason});

        calls.invoke("ecs:StopTask", input).await.map(|_| FaultState::Ended)
    }

    fn status_request(&self, status: &str) -> Value {
        json!({"cluster": self.resource().0, "containerInstances": [self.arn], "status": status})
    }

    /// Drains the instance in the log entry that marks the fault as injected. The experiment therefore activates exactly
    /// the instances that it has drained.
    async fn drain(&self, calls: &Calls) -> Outcome {
        let replica = calls.master.replica();
        let now = replica.now();
        let view = replica.with_state(|state| View::new(state, now, calls.master.scope(), None));
        let mut tx = Transaction::new(view, rand::random());

        let mut experiment = Experiment::find(&tx, &calls.experiment_id)?.value;
        let state = self.state_in(&experiment);
        if state != FaultState::Pending {
            return Ok(state);
        }
        if self.instance_status(calls) != Some(InstanceStatus::Active) {
            return Ok(FaultState::Ended);
        }

        let run = experiment.actions.entry(self.action.clone()).or_default();
        run.faults.insert(self.arn.clone(), FaultState::Injected.into());
        tx.put(&experiment)?;

        let commit =
            tx.into_commit().ok_or_else(|| Error::new(Code::Internal, "The drain cannot be recorded."))?;
        let committing = Calls { master: calls.master.clone().with_commit(commit), ..calls.clone() };
        let output =
            committing.invoke("ecs:UpdateContainerInstancesState", self.status_request("DRAINING")).await?;

        let Some(reason) = output["failures"][0]["reason"].as_str() else { return Ok(FaultState::Injected) };
        Err(Error::invalid(format!("The instance {} cannot be drained: {reason}.", self.arn)))
    }

    async fn activate(&self, calls: &Calls) -> Outcome {
        let find = |view: &View<'_>| Experiment::find(view, &calls.experiment_id);
        let experiment = read(&calls.master, Consistency::Linearizable, find).await?;

        let is_drained = self.instance_status(calls) == Some(InstanceStatus::Draining);
        if is_drained && self.state_in(&experiment) == FaultState::Injected {
            // The role may have been deleted meanwhile.
            let root =
                Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true };
            let input = self.status_request("ACTIVE");
            calls.services.invoke(&calls.master, &root, "ecs:UpdateContainerInstancesState", input).await?;
        }
        Ok(FaultState::Ended)
    }

    fn state_in(&self, experiment: &Experiment) -> FaultState {
        let state = experiment.actions.get(&self.action).and_then(|run| run.faults.get(&self.arn));
        state.and_then(|state| FaultState::try_from(*state).ok()).unwrap_or(FaultState::Ended)
    }

    async fn inject(&self, calls: &Calls, fault: &TaskFault, document: &str) -> Outcome {
        let master = &calls.master;
        let task = self.task(calls).filter(|task| task.last_status == TaskStatus::Running);

        // The killed process may have been the task's last, and an earlier leader may have failed to record that.
        if task.is_none() && self.deadline_ms.is_none() {
            return Ok(FaultState::Ended);
        }
        let task = task.ok_or_else(|| Error::invalid(format!("The task {} has stopped.", self.arn)))?;

        self.authorize(calls, &task, document).await?;
        let instance = master.replica().with_state(|state| master.check_task_fault(state, &task, fault));
        let fault = master.replica().with_state(|state| expand_zones(state, fault.clone()));

        self.send(calls, instance.map_err(from_operation)?, Some(fault)).await?;
        Ok(if self.deadline_ms.is_some() { FaultState::Injected } else { FaultState::Ended })
    }

    /// Requires what AWS does, where a sidecar registers the task with SSM, so that policies need no change.
    async fn authorize(&self, calls: &Calls, task: &Task, document: &str) -> Result<(), Error> {
        let scope = calls.master.scope();
        let mut tags = task.tags.clone();
        tags.push(Tag { key: "ECS_TASK_ARN".to_owned(), value: self.arn.clone() });

        let accesses = [
            Access::on(format!("arn:aws:ssm:{}::document/{document}", scope.region)),
            Access::on(scope.arn("ssm", format_args!("managed-instance/{}", task.id))).resource_tags(tags),
        ];
        let requests = accesses.map(|access| access.into_request("ssm:SendCommand"));

        calls
            .invoke("ecs:DescribeTasks", json!({"cluster": task.cluster.as_str(), "tasks": [self.arn]}))
            .await?;
        let requester = calls.requester()?;
        let authorizer = Authorizer::load(&calls.master, &requester).await.map_err(from_operation)?;
        authorizer.check(requests.into()).await.map_err(from_operation)
    }

    async fn end(&self, calls: &Calls) -> Outcome {
        let instance_of =
            |task: Arc<Task>| calls.master.replica().with_state(|state| state.instance_of(&task).cloned());
        let instance = self.task(calls).filter(|task| !task.is_stopped()).and_then(instance_of);
        let Some(instance) = instance.filter(|it| injects_faults(it)) else { return Ok(FaultState::Ended) };

        // After the deadline, the request only removes what the fault has left.
        let ended = self.send(calls, instance.id, None).await;
        if self.remaining_ms(calls) == 0 { Ok(FaultState::Ended) } else { ended.map(|()| FaultState::Ended) }
    }

    fn remaining_ms(&self, calls: &Calls) -> u32 {
        let remaining_ms =
            self.deadline_ms.unwrap_or_default().saturating_sub(calls.master.replica().now().0);
        u32::try_from(remaining_ms).unwrap_or(u32::MAX)
    }

    async fn send(&self, calls: &Calls, instance: InstanceId, fault: Option<TaskFault>) -> Result<(), Error> {
        let request = StreamRequest::TaskFault(TaskFaultRequest {
            caller: calls.role_arn.clone(),
            id: self.fault_id.clone(),
            task: self.resource().1.to_owned(),
            fault,
            duration_ms: self.remaining_ms(calls),
        });
        let exchange = async {
            let mut stream = calls.master.streams().open(instance, request).await.ok()?;
            stream.from_agent.recv().await?.frame
        };

        match tokio::time::timeout(AGENT_TIMEOUT, exchange).await.ok().flatten() {
            Some(Frame::End(end)) if end.exit_code == 0 => Ok(()),
            Some(Frame::Output(cause)) => Err(Error::invalid(format!(
                "In task {}, {}.",
                self.resource().1,
                String::from_utf8_lossy(&cause.data)
            ))),
            _ => Err(Error::new(
                Code::Internal,
                format!("The agent of the task {} does not respond.", self.arn),
            )),
        }
    }
}
