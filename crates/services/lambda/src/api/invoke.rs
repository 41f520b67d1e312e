//! Invoke.

use super::Api;
use super::write::change;
use crate::function::qualified_access;
use crate::pool::{self, Invocation};
use crate::shapes::{InvocationRequest, InvocationResponse, InvocationType, LogType, code, op};
use crate::version::Selected;
use barque_aws_protocol::shape::Blob;
use barque_context::Consistency;
use barque_model::function::PAYLOAD_BYTES_MAX;
use barque_outbox::{Authority, Payload, Target, admit, deliver};
use barque_proto::agent::v1::function_result::Status;
use barque_service_kit::{Access, Action, Context, Error, View, read};
use serde::de::IgnoredAny;

/// Lambda's limits on the payload of an asynchronous invocation, and on the client context in base64.
const EVENT_BYTES_MAX: usize = 1 << 20;
const CLIENT_CONTEXT_BYTES_MAX: usize = 3583;

impl Action<op::Invoke> for Api {
    const FIELDS: &'static [&'static str] =
        &["FunctionName", "Qualifier", "InvocationType", "LogType", "ClientContext", "Payload"];
    // As in CloudTrail, invocations are data events.
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &InvocationRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![
            qualified_access(view, &input.function_name, input.qualifier.as_deref())?
                .action("lambda:InvokeFunction"),
        ])
    }

    async fn run(&self, context: &Context, input: &InvocationRequest) -> Result<InvocationResponse, Error> {
        let master = &context.master;
        let kind = input.invocation_type.unwrap_or(InvocationType::RequestResponse);
        let lookup = |view: &View<'_>| Selected::find(view, &input.function_name, input.qualifier.as_deref());
        let selected = read(master, Consistency::Linearizable, lookup).await?;
        let payload = payload(input, kind)?;
        let client_context =
            input.client_context.as_deref().map(client_context).transpose()?.unwrap_or_default();
        let status =
            |status_code| InvocationResponse { status_code: Some(status_code), ..Default::default() };
        match kind {
            InvocationType::DryRun => Ok(status(204)),
            InvocationType::Event => enqueue(context, &selected.arn, payload).await.map(|()| status(202)),
            InvocationType::RequestResponse => {
                let wants_log = input.log_type == Some(LogType::Tail);
                let version = selected.route();
                let invocation = Invocation {
                    name: selected.function.value.name,
                    version: version.clone(),
                    arn: selected.arn,
                    payload: payload.into(),
                    client_context,
                    wants_log,
                };
                let result = pool::invoke(master, self.pool.clone(), invocation).await?;
                Ok(InvocationResponse {
                    executed_version: Some(version),
                    function_error: (result.status() != Status::Succeeded).then(|| "Unhandled".to_owned()),
                    log_result: wants_log.then(|| Blob(result.log.to_vec()).to_base64()),
                    payload: Some(Blob(result.payload.into())),
                    ..status(200)
                })
            }
        }
    }
}

fn payload(input: &InvocationRequest, kind: InvocationType) -> Result<Vec<u8>, Error> {
    let given =
        input.payload.as_ref().map(|payload| payload.0.as_slice()).filter(|payload| !payload.is_empty());
    let payload = given.unwrap_or(b"{}");
    let bytes_max = if kind == InvocationType::Event { EVENT_BYTES_MAX } else { PAYLOAD_BYTES_MAX };
    if payload.len() > bytes_max {
        let message = format!("Request must be smaller than {bytes_max} bytes for this InvocationType.");
        return Err(Error::new(code::REQUEST_TOO_LARGE, message));
    }
    serde_json::from_slice::<IgnoredAny>(payload).map_err(|error| {
        Error::new(code::INVALID_REQUEST_CONTENT, format!("Could not parse request body into json: {error}"))
    })?;
    Ok(payload.to_vec())
}

/// Decodes a client context into one line of JSON, which the runtime receives as a header.
fn client_context(encoded: &str) -> Result<String, Error> {
    let decoded = Blob::from_base64(encoded).filter(|_| encoded.len() <= CLIENT_CONTEXT_BYTES_MAX);
    let object = decoded.and_then(|decoded| serde_json::from_slice::<serde_json::Value>(&decoded.0).ok());
    object.filter(serde_json::Value::is_object).map(|object| object.to_string()).ok_or_else(|| {
        let message = format!(
            "ClientContext must be a JSON object of at most {CLIENT_CONTEXT_BYTES_MAX} bytes in base64."
        );
        Error::new(code::INVALID_REQUEST_CONTENT, message)
    })
}

async fn enqueue(context: &Context, arn: &str, payload: Vec<u8>) -> Result<(), Error> {
    let master = &context.master;
    let target = Target::function(arn, Authority::Granted);
    // A flood must not write payloads to the blob store.
    if admit(master, &target.queue, payload.len()).await? {
        let payload = Payload::store(master, payload).await?;
        if change(context, |tx| Ok(deliver(tx, &target, &payload)?)).await? {
            return Ok(());
        }
    }
    Err(Error::new(code::TOO_MANY_REQUESTS, "Too many asynchronous invocations of the function are waiting."))
}
