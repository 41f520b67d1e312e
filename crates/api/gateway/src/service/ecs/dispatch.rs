//! Authorizes and validates an ECS request, runs its operation and checks the response.

use super::operation::{Operation, table};
use super::shapes::ErrorKind;
use super::{Ecs, access, always_sent, attempt, error};
use crate::credentials::Signer;
use crate::error::{ApiError, Code};
use crate::protocol::{Call, Protocol};
use crate::schema::{OperationSchema, Schema};
use crate::service::Service;
use crate::validate::{constraints, response, supported, types};
use async_trait::async_trait;
use barque_operations::Consistency;
use barque_operations::access::{Attempt, Effect, Requester};
use serde_json::Value;
use std::net::IpAddr;

impl Ecs {
    /// Validates and executes an operation for an authorized caller.
    async fn serve(
        &self,
        schema: &OperationSchema,
        operation: &Operation,
        input: Value,
        signer: Signer,
    ) -> Result<Value, ApiError> {
        validate_input(&self.schema, schema, operation.supported, &input)?;
        let result = (operation.run)(self, input, signer).await;
        let output = result.map_err(|error| declared(schema, error))?;
        check_output(&self.schema, schema, &output)?;
        Ok(output)
    }

    /// Applies the rate limit and authorizes the call. `attempt` is `None` if the operation has no rule.
    async fn admit(
        &self,
        call: &barque_operations::call::Call,
        operation: &str,
        requester: &Requester,
        attempt: Option<Attempt<'_>>,
    ) -> Result<(), ApiError> {
        let action = attempt.map_or(operation, |attempt| attempt.rule.action);
        self.operations.check_rate_limit(&requester.principal, action)?;
        if attempt.is_none() && self.operations.is_limited(&requester.principal) {
            let message = format!("{operation} is for administrators only.");
            return Err(ApiError::new(Code::AccessDenied, message));
        }
        Ok(call.admit(attempt.as_slice(), Consistency::Linearizable).await?)
    }
}

#[async_trait]
impl Service for Ecs {
    fn signing_name(&self) -> &'static str {
        "ecs"
    }

    fn target_prefix(&self) -> Option<&str> {
        Some(self.schema.target_prefix())
    }

    fn supports(&self, protocol: Protocol) -> bool {
        matches!(protocol, Protocol::Json10 | Protocol::Json11)
    }

    async fn call(&self, call: Call, signer: Signer) -> Result<Value, ApiError> {
        let name = call.operation.as_str();
        let Some(schema) = self.schema.operation(name) else {
            return Err(ApiError::new(Code::UnknownOperation, format!("ECS has no operation '{name}'.")));
        };
        match table::find(name) {
            Some(operation) => {
                let requester = signer.requester();
                let attempt = attempt(name, &requester, &call.input);
                let audited = self.operations.begin(attempt.as_slice());
                let result = match self.admit(&audited, name, &requester, attempt).await {
                    Ok(()) => audited.execute(self.serve(schema, operation, call.input, signer)).await,
                    Err(rejection) => Err(rejection),
                };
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

    fn on_rejected(&self, target: &str, source: Option<IpAddr>, error: &ApiError) {
        let operation =
            target.strip_prefix(self.schema.target_prefix()).and_then(|rest| rest.strip_prefix('.'));
        let rule = operation.and_then(access::rule).filter(|rule| rule.effect == Effect::Changes);
        if let Some(rule) = rule {
            self.operations.audit_non_principal_call("", source, rule.action, error.code.json_name());
        }
    }
}

/// Validates an input before it is deserialized. See [`crate::validate`].
pub(super) fn validate_input(
    schema: &Schema,
    operation: &OperationSchema,
    supported: &[&str],
    input: &Value,
) -> Result<(), ApiError> {
    let Some(shape) = operation.input else { return Ok(()) };
    types::check(schema, shape, input)
        .map_err(|mismatch| ApiError::new(Code::Serialization, mismatch.to_string()))?;
    if let Some(violations) = constraints::check(schema, shape, input) {
        return Err(error::declared_error(ErrorKind::InvalidParameter, violations));
    }
    supported::check(schema, shape, input, supported)
        .map_err(|field| error::declared_error(ErrorKind::InvalidParameter, field.to_string()))
}

/// Checks that typed clients can parse a response. Debug builds, and therefore all tests, turn a mismatch
/// into an error. Release builds skip the check, because most clients accept such a response.
fn check_output(schema: &Schema, operation: &OperationSchema, output: &Value) -> Result<(), ApiError> {
    let Some(shape) = operation.output.filter(|_| cfg!(debug_assertions)) else { return Ok(()) };
    response::check(schema, always_sent::is_always_sent, shape, output)
        .map_err(|mismatch| ApiError::new(Code::Internal, mismatch.to_string()))
}

/// Replaces an error that the operation does not declare with `ClientException` or `ServerException`, which
/// every operation declares. Clients have types only for declared errors.
pub(super) fn declared(operation: &OperationSchema, error: ApiError) -> ApiError {
    let Code::Declared { name, fault } = error.code else { return error };
    if operation.errors.iter().any(|declared| declared == name) {
        return error;
    }
    let kind = if fault { ErrorKind::Server } else { ErrorKind::Client };
    error::declared_error(kind, error.message)
}
