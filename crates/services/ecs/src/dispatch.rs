//! Throttles and validates an ECS request, runs its operation and checks the response.

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::schema::{OperationSchema, Schema};
use barque_aws_protocol::{Code, Error, validate};
use barque_gateway::{Channel, Reply, Service, Signer};
use barque_operations::access::Authorizer;
use serde_json::Value;

use super::operation::{Operation, table};
use super::shapes::ErrorKind;
use super::{Ecs, always_sent, error};
use crate::error::ApiError;

impl Ecs {
    /// Executes a call and returns its output as JSON text.
    pub(super) async fn dispatch(
        &self,
        name: &str,
        input: Value,
        signer: Signer,
    ) -> Result<Vec<u8>, ApiError> {
        let Some(schema) = self.schema.operation(name) else {
            return Err(ApiError::new(
                Code::UnknownOperation,
                format!("ECS has no operation '{}'.", shorten(name)),
            ));
        };
        match table::find(name) {
            Some(operation) => {
                let requester = signer.requester();
                let action = format!("ecs:{name}");
                let operations = &self.operations;
                let audited = if is_mutation(name) {
                    operations.begin_action(&requester, &action, Vec::new())
                } else {
                    operations.begin_read()
                };

                let result = async {
                    operations.check_rate_limit(&requester.principal, &action)?;
                    let ecs = Self::new(
                        operations.for_call(audited.handle(requester.clone())),
                        self.sessions.clone(),
                    );
                    let output = audited.serve(ecs.serve(schema, operation, input, signer)).await;

                    // A caller that could not make any call of this action need not correct its input.
                    let is_invalid =
                        |error: &ApiError| error.code != Code::AccessDenied && !error.code.is_fault();
                    if output.as_ref().is_err_and(is_invalid) && audited.require_admission().is_err() {
                        Authorizer::local(operations, &requester)?.require_any_allow(&action)?;
                    }

                    let output = output?;
                    audited.require_admission()?;
                    Ok::<_, ApiError>(output)
                };
                let result = result.await;
                audited.end(result.as_ref().err().map(|error| error.code.json_name()));
                result
            }
            None => Err(declared(
                schema,
                error::declared_error(
                    ErrorKind::UnsupportedFeature,
                    format!("{name} is not supported by this server yet."),
                ),
            )),
        }
    }

    /// Validates and executes an operation, which authorizes the call.
    async fn serve(
        &self,
        schema: &OperationSchema,
        operation: &Operation,
        input: Value,
        signer: Signer,
    ) -> Result<Vec<u8>, ApiError> {
        validate_input(self.schema, schema, operation.supported, &input)?;
        let result = (operation.run)(self, input, signer).await;
        let output = result.map_err(|error| declared(schema, error))?;
        if cfg!(debug_assertions) {
            validate::output(self.schema, schema, always_sent::is_always_sent, &to_document(&output)?)?;
        }
        Ok(output)
    }
}

#[async_trait]
impl Service for Ecs {
    fn schema(&self) -> &Schema {
        self.schema
    }

    async fn call(&self, name: &str, input: Value, signer: Signer) -> Result<Reply, Error> {
        self.dispatch(name, input, signer).await.map(Reply::Json).map_err(|error| error.0)
    }

    fn on_rejected(&self, operation: &str, source: Option<IpAddr>, error: &Error) {
        if table::find(operation).is_some() && is_mutation(operation) {
            self.operations.audit_non_principal_call(
                "",
                source,
                &format!("ecs:{operation}"),
                error.code.json_name(),
            );
        }
    }

    fn channel(&self) -> Option<Arc<dyn Channel>> {
        Some(Arc::new(self.sessions.clone()?))
    }
}

fn is_mutation(operation: &str) -> bool {
    !["Describe", "Discover", "Get", "List"].iter().any(|verb| operation.starts_with(verb))
}

/// Parses the output of an operation.
pub(super) fn to_document(output: &[u8]) -> Result<Value, ApiError> {
    serde_json::from_slice(output).map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

/// Validates an input before it is deserialized. See [`barque_aws_protocol::validate`].
pub(super) fn validate_input(
    schema: &Schema,
    operation: &OperationSchema,
    supported: &[&str],
    input: &Value,
) -> Result<(), ApiError> {
    if input["deploymentController"]["type"] == "CODE_DEPLOY" {
        let message = "The deploymentController.type CODE_DEPLOY is not supported, because this server has no CodeDeploy. Use \
                       the controller ECS, and set deploymentConfiguration.strategy to BLUE_GREEN, LINEAR or CANARY.";
        return Err(ApiError::new(error::code(ErrorKind::InvalidParameter), message));
    }
    Ok(validate::input(schema, operation, supported, input, error::code(ErrorKind::InvalidParameter))?)
}

/// Replaces an error that the operation does not declare with `ClientException` or `ServerException`, which
/// every operation declares. Clients have types only for declared errors.
pub(super) fn declared(operation: &OperationSchema, error: ApiError) -> ApiError {
    let Code::Declared { name, .. } = error.code else { return error };
    if operation.errors.iter().any(|declared| declared == name) {
        return error;
    }
    let kind = if error.code.is_fault() { ErrorKind::Server } else { ErrorKind::Client };
    error::declared_error(kind, error.0.message)
}
