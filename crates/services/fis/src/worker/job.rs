//! Injects or ends one action's fault in one resource. A job can be repeated, on any master.

use super::Calls;
use crate::action::Effect;
use crate::stored::FaultState;
use barque_context::access::Authorizer;
use barque_context::task_fault::expand_zones;
use barque_model::{InstanceId, Tag, Task, TaskStatus};
use barque_proto::agent::v1::TaskFaultRequest;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::types::v1::TaskFault;
use barque_service_kit::code::from_operation;
use barque_service_kit::{Access, Code, Error};
use serde_json::json;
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
    /// When the action started, on the masters' clock.
    pub(super) started_at_ms: u64,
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
            (Effect::Drain { .. }, _) => super::drain::run(self, calls).await,
            (Effect::InTask { fault, document }, false) => self.inject(calls, fault, document).await,
            (Effect::InTask { .. }, true) => self.end(calls).await,
        }
    }

    /// Returns the name of the resource's cluster, and the resource's ID.
    pub(super) fn resource(&self) -> (&str, &str) {
        let mut parts = self.arn.split('/').skip(1);
        (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
    }

    fn task(&self, calls: &Calls) -> Option<Arc<Task>> {
        let id = self.resource().1.parse().ok()?;
        calls.master.replica().with_state(|state| state.task(id).cloned())
    }

    async fn stop_task(&self, calls: &Calls) -> Outcome {
        let reason = format!("Stopped by FIS experiment {}", calls.experiment_id);
        let input = json!({"cluster": self.resource().0, "task": self.arn, "reason": reason});

        calls.invoke("ecs:StopTask", input).await.map(|_| FaultState::Ended)
    }

    async fn inject(&self, calls: &Calls, fault: &TaskFault, document: &str) -> Outcome {
        let master = &calls.master;
        let stopped = || Error::invalid(format!("The task {} has stopped.", self.arn));
        let task = self.task(calls).ok_or_else(stopped)?;
        self.authorize(calls, &task, document).await?;

        if task.last_status != TaskStatus::Running {
            // The killed process may have been the task's last, and an earlier leader may have failed to record that.
            let ended_at = task.times.stopping_at;
            let may_be_killed =
                self.deadline_ms.is_none() && ended_at.is_none_or(|at| at.0 >= self.started_at_ms);
            return if may_be_killed { Ok(FaultState::Ended) } else { Err(stopped()) };
        }

        let instance = master.replica().with_state(|state| master.check_task_fault(state, &task, fault));
        let instance = instance.map_err(from_operation)?;
        let fault = master.replica().with_state(|state| expand_zones(state, fault.clone()));

        self.send(calls, instance, Some(fault.map_err(from_operation)?)).await?;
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
        let Some(instance) = instance.filter(|it| it.injects_faults()) else { return Ok(FaultState::Ended) };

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
