//! One attempt to call a target, as the identity that its delivery names.

mod http;
mod mail;
mod network;
mod notification;

pub use mail::{MailRelay, MailTls, configure_mail};
pub use network::allow_networks;
pub(crate) use network::parse_url;

use barque_aws_protocol::shape::Blob;
use barque_context::access::{Principal, Requester};
use barque_context::{MasterContext, OperationError};
use barque_outbox::Payload;
use barque_outbox::stored::Delivery;
use barque_service_kit::{Code, Error, Services, StoreError, Transaction, View, code};
use serde_json::{Value, json};

use crate::scheduler;
use crate::target::definition::TargetKind;

/// The parameter of a task's delivery whose payload is not its overrides, but the event, for a dead letter.
pub(crate) const PAYLOAD_IS_EVENT: &str = "payloadIsEvent";

/// Why an attempt failed.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) cause: String,
    pub(crate) retry: Retry,
}

/// Whether another attempt may succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    Never,
    /// The function ran and failed, or its task failed to start.
    FunctionError,
    /// The function had no free task. AWS queues such an invocation, so it does not use up a retry.
    FunctionThrottled,
    After {
        delay_ms_min: u64,
    },
}

impl Failure {
    pub(crate) fn permanent(cause: impl Into<String>) -> Self {
        Self { cause: cause.into(), retry: Retry::Never }
    }

    pub(crate) fn transient(cause: impl Into<String>) -> Self {
        Self { cause: cause.into(), retry: Retry::After { delay_ms_min: 0 } }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let name = error.code.json_name();
        let status = error.code.json_status();
        let is_transient = error.code.is_fault()
            || matches!(status.as_u16(), 409 | 429)
            || matches!(error.code, Code::Overloaded | Code::TimedOut)
            || name.contains("Throttl")
            // ECS reports a cluster without instances as an invalid parameter.
            || error.message.starts_with("No Container Instances");
        let cause = format!("{name}: {}", error.message);
        if is_transient { Self::transient(cause) } else { Self::permanent(cause) }
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Error::from(error).into()
    }
}

impl From<OperationError> for Failure {
    fn from(error: OperationError) -> Self {
        code::from_operation(error).into()
    }
}

/// The context of an attempt.
struct Call<'a> {
    master: &'a MasterContext,
    services: &'a Services,
    requester: Requester,
    delivery: &'a Delivery,
    parameters: Value,
    payload: Vec<u8>,
}

pub(crate) async fn call(
    master: &MasterContext,
    services: &Services,
    delivery: &Delivery,
) -> Result<(), Failure> {
    let requester = match (delivery.service.as_str(), delivery.role_arn.as_str()) {
        ("", _) => Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true },
        (service, "") => Requester::service(service, &delivery.source_arn),
        (service, role) => master.assume_service_role(service, role, &delivery.source_arn)?,
    };
    let mut payload = Payload::load(master, delivery).await?;
    if delivery.service == scheduler::SERVICE {
        let attempt = (1 + delivery.failure_count + delivery.function_error_count).to_string();
        payload = String::from_utf8_lossy(&payload).replace(scheduler::ATTEMPT_NUMBER, &attempt).into_bytes();
    }
    let parameters = serde_json::from_str(&delivery.parameters).unwrap_or_default();
    let call = Call { master, services, requester, delivery, parameters, payload };
    match TargetKind::of(master.scope(), &delivery.target_arn) {
        Some(TargetKind::Cluster) => call.run_task().await,
        Some(TargetKind::Function) => call.invoke_function(&delivery.target_arn, call.payload.clone()).await,
        Some(TargetKind::LogGroup(group)) => call.put_log_event(group).await,
        Some(TargetKind::ApiDestination(name)) => http::invoke(&call, name).await,
        Some(TargetKind::EventBus) => call.put_event().await,
        Some(TargetKind::Topic) => call.publish().await,
        Some(TargetKind::Subscription(id)) => notification::deliver(&call, id).await,
        None => Err(Failure::permanent(format!(
            "The target {} is not in this account and region.",
            delivery.target_arn
        ))),
    }
}

impl Call<'_> {
    async fn invoke(&self, action: &str, input: Value) -> Result<Value, Error> {
        self.services.invoke(self.master, &self.requester, action, input).await
    }

    /// Starts one task. The log entry that starts it also counts it in the delivery, or deletes the delivery after
    /// the last one, on the condition that the delivery is unchanged.
    async fn run_task(&self) -> Result<(), Failure> {
        let replica = self.master.replica();
        let mut request = self.parameters.clone();
        let count = std::mem::replace(&mut request["count"], 1.into()).as_u64().unwrap_or(1);
        let is_event = request.as_object_mut().and_then(|members| members.remove(PAYLOAD_IS_EVENT)).is_some();
        if !self.payload.is_empty() && !is_event {
            request["overrides"] = serde_json::from_slice(&self.payload)
                .map_err(|error| Failure::permanent(format!("The input is not valid JSON: {error}.")))?;
        }
        let commit = {
            let now = replica.now();
            let view = replica.with_state(|state| View::new(state, now, self.master.scope(), None));
            let mut tx = Transaction::new(view, rand::random());

            // Reading the rule here makes the task's start conditional on it.
            if crate::resource::is_withdrawn(&tx, self.delivery)? {
                return Err(Failure::permanent(
                    "The rule or schedule was disabled before the task could start.",
                ));
            }

            let started_count = self.delivery.started_count + 1;
            if tx.get::<Delivery>(&self.delivery.id)?.is_none_or(|stored| stored.value != *self.delivery) {
                return Ok(());
            } else if u64::from(started_count) < count {
                tx.put(&Delivery { started_count, ..self.delivery.clone() })?;
            } else {
                tx.delete::<Delivery>(&self.delivery.id)?;
            }
            tx.into_commit().ok_or_else(|| Failure::transient("The delivery could not be updated."))?
        };

        let committing = self.master.clone().with_commit(commit);
        let output = self.services.invoke(&committing, &self.requester, "ecs:RunTask", request).await?;
        if output["tasks"].get(0).is_some() {
            return Ok(());
        }
        let text = |member: &str| output["failures"][0][member].as_str().unwrap_or_default();
        let cause = format!("The task could not be placed: {} {}", text("reason"), text("detail"));
        Err(Failure::transient(cause.trim_end()))
    }

    async fn invoke_function(&self, arn: &str, payload: Vec<u8>) -> Result<(), Failure> {
        let input = json!({"FunctionName": arn, "Payload": Blob(payload)});
        let output = match self.invoke("lambda:Invoke", input).await {
            Err(error) if error.code.json_name() == "TooManyRequestsException" => {
                return Err(Failure { retry: Retry::FunctionThrottled, ..Failure::from(error) });
            }
            // Each attempt starts a task, so it must not be repeated as often as a call that had no effect.
            Err(error) if error.code.json_name() == "CodeArtifactUserFailedException" => {
                return Err(Failure { retry: Retry::FunctionError, ..Failure::from(error) });
            }
            result => result?,
        };
        match output["FunctionError"].as_str() {
            // The response may contain data that those who read the status must not see.
            Some(kind) => Err(Failure {
                cause: format!("The function failed ({kind}). See its logs."),
                retry: Retry::FunctionError,
            }),
            None => Ok(()),
        }
    }

    /// Writes to the stream that is named after the rule, and creates it if necessary.
    async fn put_log_event(&self, group: &str) -> Result<(), Failure> {
        let stream = self.delivery.source_arn.rsplit(':').next().unwrap_or_default();
        let event = json!({"timestamp": self.parameters["timestamp"], "message": String::from_utf8_lossy(&self.payload)});
        let put = json!({"logGroupName": group, "logStreamName": stream, "logEvents": [event]});
        let mut result = self.invoke("logs:PutLogEvents", put.clone()).await;
        if result.as_ref().is_err_and(|error| error.code.json_name() == "ResourceNotFoundException") {
            let created = self
                .invoke("logs:CreateLogStream", json!({"logGroupName": group, "logStreamName": stream}))
                .await;
            if let Err(error) = created
                && error.code.json_name() != "ResourceAlreadyExistsException"
            {
                return Err(error.into());
            }
            result = self.invoke("logs:PutLogEvents", put).await;
        }
        match result?.get("rejectedLogEventsInfo") {
            Some(_) => Err(Failure::permanent("The log group does not accept events with this timestamp.")),
            None => Ok(()),
        }
    }

    async fn publish(&self) -> Result<(), Failure> {
        let mut input = self.parameters.clone();
        input["TopicArn"] = self.delivery.target_arn.as_str().into();
        input["Message"] = String::from_utf8_lossy(&self.payload).into();

        self.invoke("sns:Publish", input).await?;
        Ok(())
    }

    async fn put_event(&self) -> Result<(), Failure> {
        let mut entry = self.parameters.clone();
        entry["Detail"] = String::from_utf8_lossy(&self.payload).into();
        let output = self.invoke("events:PutEvents", json!({"Entries": [entry]})).await?;
        let text = |member: &str| output["Entries"][0][member].as_str();
        let cause = |code| format!("{code}: {}", text("ErrorMessage").unwrap_or_default());
        text("ErrorCode").map_or(Ok(()), |code| Err(Failure::permanent(cause(code))))
    }
}
