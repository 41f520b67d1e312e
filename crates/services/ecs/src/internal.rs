//! ECS for the other services of this master, which call it without HTTP and embed its shapes in events.

use std::sync::Arc;

use barque_aws_protocol::{Code, Error};
use barque_gateway::Signer;
use barque_model::{ContainerInstance, Task};
use barque_operations::ecs_api::EcsApi;
use barque_operations::{MasterContext, OperationError};
use barque_service_kit::{Dispatcher, Request};
use futures::future::BoxFuture;
use serde_json::Value;

use super::dispatch::{to_document, validate_input};
use super::operation::table;
use super::{Ecs, encode};
use crate::error::ApiError;

/// Makes the shapes of ECS available as [`MasterContext::ecs_api`].
#[must_use]
pub fn install(master: MasterContext) -> MasterContext {
    master.with_ecs_api(|master| Box::new(Ecs::new(master.into(), None)))
}

/// Runs the calls that other services make to ECS.
#[derive(Debug)]
pub struct EcsDispatcher;

impl Dispatcher for EcsDispatcher {
    fn action_prefix(&self) -> &'static str {
        "ecs"
    }

    fn call<'a>(
        &self,
        master: &'a MasterContext,
        request: Request<'a>,
        input: Value,
    ) -> BoxFuture<'a, Result<Value, Error>> {
        let Request { operation, caller, requester, .. } = request;
        let signer = Signer {
            caller: caller.clone(),
            access_key_id: requester.access_key_id.clone().unwrap_or_default(),
            session_token: None,
            host: String::new(),
            is_tls: requester.is_tls,
            source: requester.source,
            is_encrypted: requester.is_tls,
        };
        Box::pin(async move {
            let ecs = Ecs::new(master.clone().into(), None);
            let output = ecs.dispatch(operation, input, signer).await;
            output.and_then(|output| to_document(&output)).map_err(to_declared)
        })
    }
}

impl EcsApi for Ecs {
    fn validate(&self, operation: &str, input: &Value) -> Result<(), OperationError> {
        let unknown =
            || ApiError::new(Code::UnknownOperation, format!("ECS has no operation '{operation}'."));
        let found = self.schema.operation(operation).zip(table::find(operation)).ok_or_else(unknown);
        found
            .and_then(|(schema, handler)| validate_input(self.schema, schema, handler.supported, input))
            .map_err(|error| OperationError::invalid(error.0.message))
    }

    fn task(&self, task: &Arc<Task>) -> Value {
        let view = self.operations.replica().with_state(|state| self.operations.task_view(state, task));
        serde_json::to_value(encode::task::tasks(&self.operations, &[view], false).pop()).unwrap_or_default()
    }

    fn container_instance(&self, instance: &Arc<ContainerInstance>) -> Value {
        let view =
            self.operations.replica().with_state(|state| self.operations.instance_view(state, instance));
        serde_json::to_value(encode::container_instance::container_instance(&view, false)).unwrap_or_default()
    }
}

/// Returns the error as a client of ECS sees it, so that the calling service does not rename it.
fn to_declared(error: ApiError) -> Error {
    let code = Code::Declared { name: error.code.json_name(), status: error.code.json_status().as_u16() };
    Error::new(code, error.0.message)
}
