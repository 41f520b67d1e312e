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
use barque_operations::access::{Asker, Attempt, Effect};
use serde_json::Value;
use std::net::IpAddr;

impl Ecs {
    /// Does an operation for a caller who may.
    async fn serve(
        &self,
        schema: &OperationSchema,
        operation: &Operation,
        input: Value,
        signer: Signer,
    ) -> Result<Value, ApiError> {
        check(&self.schema, schema, operation.supported, &input)?;
        let result = (operation.run)(self, input, signer).await;
        let output = result.map_err(|error| declared(schema, error))?;
        check_output(&self.schema, schema, &output)?;
        Ok(output)
    }

    /// Whether the caller may do this, and not too often for now. `attempt` is none if no rule says what it is.
    async fn admit(
        &self,
        call: &barque_operations::call::Call,
        operation: &str,
        asker: &Asker,
        attempt: Option<Attempt<'_>>,
    ) -> Result<(), ApiError> {
        let action = attempt.map_or(operation, |attempt| attempt.rule.action);
        self.operations.count_call(&asker.principal, action)?;
        if attempt.is_none() && self.operations.is_limited(&asker.principal) {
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

    fn speaks(&self, protocol: Protocol) -> bool {
        matches!(protocol, Protocol::Json10 | Protocol::Json11)
    }

    async fn call(&self, call: Call, signer: Signer) -> Result<Value, ApiError> {
        let name = call.operation.as_str();
        let Some(schema) = self.schema.operation(name) else {
            return Err(ApiError::new(Code::UnknownOperation, format!("ECS has no operation '{name}'.")));
        };
        match table::find(name) {
            Some(operation) => {
                let asker = signer.asker();
                let attempt = attempt(name, &asker, &call.input);
                let made = self.operations.begin(attempt.as_slice());
                let answer = match self.admit(&made, name, &asker, attempt).await {
                    Ok(()) => made.carry_out(self.serve(schema, operation, call.input, signer)).await,
                    Err(refusal) => Err(refusal),
                };
                made.end(answer.as_ref().err().map(|error| error.code.json_name()));
                answer
            }
            None => Err(declared(
                schema,
                error::refuse(
                    ErrorKind::UnsupportedFeature,
                    format!("{name} is not supported by this server yet."),
                ),
            )),
        }
    }

    fn refused(&self, target: &str, source: Option<IpAddr>, error: &ApiError) {
        let operation =
            target.strip_prefix(self.schema.target_prefix()).and_then(|rest| rest.strip_prefix('.'));
        let rule = operation.and_then(access::rule).filter(|rule| rule.effect == Effect::Changes);
        if let Some(rule) = rule {
            self.operations.note_stranger("", source, rule.action, error.code.json_name());
        }
    }
}

/// Checks an input before anything typed is made of it. See [`crate::validate`].
pub(super) fn check(
    schema: &Schema,
    operation: &OperationSchema,
    supported: &[&str],
    input: &Value,
) -> Result<(), ApiError> {
    let Some(shape) = operation.input else { return Ok(()) };
    types::check(schema, shape, input)
        .map_err(|mismatch| ApiError::new(Code::Serialization, mismatch.to_string()))?;
    if let Some(violations) = constraints::check(schema, shape, input) {
        return Err(error::refuse(ErrorKind::InvalidParameter, violations));
    }
    supported::check(schema, shape, input, supported)
        .map_err(|field| error::refuse(ErrorKind::InvalidParameter, field.to_string()))
}

/// A response that typed clients would refuse is a defect. Builds for development, and with them every test that calls an
/// operation, answer with that defect; a release sends what it has, as most clients take it.
fn check_output(schema: &Schema, operation: &OperationSchema, output: &Value) -> Result<(), ApiError> {
    let Some(shape) = operation.output.filter(|_| cfg!(debug_assertions)) else { return Ok(()) };
    response::check(schema, always_sent::is_always_sent, shape, output)
        .map_err(|misfit| ApiError::new(Code::Internal, misfit.to_string()))
}

/// Clients know the declared errors of an operation as types. What it does not declare becomes the `ClientException` or
/// the `ServerException` that every operation declares.
pub(super) fn declared(operation: &OperationSchema, error: ApiError) -> ApiError {
    let Code::Declared { name, fault } = error.code else { return error };
    if operation.errors.iter().any(|declared| declared == name) {
        return error;
    }
    let kind = if fault { ErrorKind::Server } else { ErrorKind::Client };
    error::refuse(kind, error.message)
}
