//! Invokes the function of one lifecycle hook until it decides.

use crate::shapes::code;
use barque_aws_protocol::shape::Blob;
use barque_context::MasterContext;
use barque_context::function::caller;
use barque_model::function::PRINCIPAL;
use barque_model::id::ServiceKey;
use barque_model::{DeploymentId, HookAction, HookFunction, LifecycleStage, Scope, Share, limits};
use barque_service_kit::code::from_operation;
use barque_service_kit::{Code, Error, Services};
use barque_state::Command;
use barque_state::command::RecordServiceEvents;
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::time::Duration;

const ECS_PRINCIPAL: &str = "ecs.amazonaws.com";
/// The delay after `IN_PROGRESS`, unless the function returns a `callBackDelay`.
const CALLBACK_DELAY_S_DEFAULT: u64 = 30;
/// A longer delay is pointless, because no hook has a longer timeout.
const CALLBACK_DELAY_S_MAX: u64 = 14 * 24 * 3600;
/// The delay after a transient failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A pause of a deployment that waits for a function.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hook {
    pub(super) key: ServiceKey,
    pub(super) deployment: DeploymentId,
    pub(super) pause: u32,
    pub(super) stage: LifecycleStage,
    pub(super) function: Arc<HookFunction>,
    /// The new revision, and the one that it replaces.
    pub(super) revisions: (DeploymentId, Option<DeploymentId>),
    /// The new revision's shares of test and production traffic.
    pub(super) shares: (Share, Share),
}

/// Why a hook fails.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("it could not be invoked: {}", .0.message)]
    Invoke(Error),
    #[error("it returned an error; see its log")]
    Function,
    #[error("it returned the hookStatus FAILED")]
    Status,
    #[error("it returned no valid hookStatus")]
    Malformed,
}

impl Hook {
    /// Continues or rolls back the deployment. The caller cancels this when the pause ends, also by its timeout.
    pub(super) async fn decide(self, master: MasterContext, services: Services) {
        let outcome = self.poll(&master, &services).await;
        if let Err(failure) = &outcome {
            let Self { key, stage, function, .. } = &self;
            let mut message = format!(
                "(service {}) the {stage} lifecycle hook {} failed, because {failure}.",
                key.name, function.arn
            );
            message.truncate(message.floor_char_boundary(limits::REASON_LENGTH_MAX));
            let event = Command::RecordServiceEvents(RecordServiceEvents {
                key: key.clone(),
                messages: vec![message],
            });
            if let Err(error) = master.replica().propose(PRINCIPAL, event).await {
                tracing::warn!(service = %key, %failure, %error, "failed to record the failure of a lifecycle hook");
            }
        }
        let action = if outcome.is_ok() { HookAction::Continue } else { HookAction::Rollback };
        let arn = master.scope().service_deployment(&self.key, self.deployment);
        let pause = self.pause.to_string();
        while let Err(error) = master.ecs().continue_service_deployment(&caller(), &arn, &pause, action).await
        {
            tracing::warn!(service = %self.key, %error, "failed to end a lifecycle hook; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn poll(&self, master: &MasterContext, services: &Services) -> Result<(), Failure> {
        let mut event = self.event(master.scope());
        loop {
            let output = match self.invoke(master, services, &event).await {
                Ok(output) if output["FunctionError"].is_null() => output,
                Ok(_) => return Err(Failure::Function),
                Err(error)
                    if error.code.is_fault()
                        || [Code::Throttled, code::TOO_MANY_REQUESTS].contains(&error.code) =>
                {
                    tracing::info!(service = %self.key, %error, "failed to invoke a lifecycle hook; retrying");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
                Err(error) => return Err(Failure::Invoke(error)),
            };
            let payload = output["Payload"].as_str().and_then(Blob::from_base64);
            let response: Value =
                payload.and_then(|payload| serde_json::from_slice(&payload.0).ok()).unwrap_or_default();
            match response["hookStatus"].as_str() {
                Some("SUCCEEDED") => return Ok(()),
                Some("FAILED") => return Err(Failure::Status),
                Some("IN_PROGRESS") => {}
                _ => return Err(Failure::Malformed),
            }
            // The function can pass state to its next invocation.
            if let (Some(details), Some(added)) =
                (event["hookDetails"].as_object_mut(), response["hookDetails"].as_object())
            {
                details.extend(added.clone());
            }
            let delay_s = response["callBackDelay"].as_u64().unwrap_or(CALLBACK_DELAY_S_DEFAULT);
            tokio::time::sleep(Duration::from_secs(delay_s.clamp(1, CALLBACK_DELAY_S_MAX))).await;
        }
    }

    /// Invokes the function as the hook's role.
    async fn invoke(
        &self,
        master: &MasterContext,
        services: &Services,
        event: &Value,
    ) -> Result<Value, Error> {
        let service = master.scope().service(&self.key);
        let requester = master.assume_service_role(ECS_PRINCIPAL, &self.function.role_arn, &service);
        let input =
            json!({"FunctionName": self.function.arn, "Payload": Blob(event.to_string().into_bytes())});
        services.invoke(master, &requester.map_err(from_operation)?, "lambda:Invoke", input).await
    }

    fn event(&self, scope: &Scope) -> Value {
        let key = &self.key;
        let (target, base) = self.revisions;
        let weights = |stage: LifecycleStage, share: Share| -> Map<String, Value> {
            let weight = |(id, share): (DeploymentId, Share)| {
                (scope.service_revision(key, id), json!(f64::from(share.thousandths()) / 1000.0))
            };
            let shares = [(target, share)].into_iter().chain(base.map(|base| (base, share.complement())));
            shares.filter(|_| self.stage == stage).map(weight).collect()
        };
        json!({
            "executionId": format!("{}-{}", self.deployment.0, self.pause),
            "lifecycleStage": self.stage.as_str(),
            "resourceArn": scope.service_deployment(key, self.deployment),
            "executionDetails": {
                "serviceArn": scope.service(key),
                "targetServiceRevisionArn": scope.service_revision(key, target),
                "testTrafficWeights": weights(LifecycleStage::TestTrafficShift, self.shares.0),
                "productionTrafficWeights": weights(LifecycleStage::ProductionTrafficShift, self.shares.1),
            },
            "hookDetails": serde_json::from_str(&self.function.details).unwrap_or_else(|_| json!({})),
        })
    }
}
