//! Calls operations of AWS services through `ResourceService.Invoke`.

use crate::connection::{MESSAGE_BYTES_MAX, Target};
use crate::error::Error;
use crate::output::{Output, print};
use barque_client::{Channel, Invoke};
use barque_proto::control::v1::resource_service_client::ResourceServiceClient;
use barque_proto::control::v1::{GetResourceRequest, InvokeRequest, InvokeResponse};
use serde_json::Value;
use tonic::{Response, Status};

/// A client whose inputs and outputs are the JSON documents of the AWS API.
#[derive(Debug, Clone)]
pub(crate) struct Invoker(ResourceServiceClient<Channel>);

impl Invoker {
    pub(crate) async fn connect(target: &Target) -> Result<Self, Error> {
        Ok(Self::new(target.connect().await?))
    }

    pub(crate) fn new(channel: Channel) -> Self {
        Self(ResourceServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Runs an action, such as `iam:GetRole`.
    pub(crate) async fn call(&self, action: &str, input: Value) -> Result<Value, Error> {
        Ok(self.invoke(action, input).await?)
    }

    /// Returns the fields of a stored resource, as `barque get` shows them.
    pub(crate) async fn row(&self, kind: &str, id: &str) -> Result<Value, Error> {
        let request = GetResourceRequest { kind: kind.to_owned(), id: id.to_owned(), stale: false };
        let resource = self.0.clone().get_resource(request).await?.into_inner().resource;
        Ok(resource.and_then(|resource| serde_json::from_str(&resource.json).ok()).unwrap_or_default())
    }

    /// Returns the items of all pages; see [`Invoke::invoke_list`].
    pub(crate) async fn list(
        &self,
        action: &str,
        input: Value,
        members: (&str, &str),
    ) -> Result<Vec<Value>, Error> {
        Ok(self.invoke_list(action, input, members).await?)
    }
}

impl Invoke for Invoker {
    async fn send(&self, request: InvokeRequest) -> Result<Response<InvokeResponse>, Status> {
        self.0.clone().invoke(request).await
    }
}

/// Returns the AWS error code of a failed call, such as `NoSuchEntity`.
pub(crate) fn error_code(error: &Error) -> Option<&str> {
    let Error::Rpc { status } = error else { return None };
    status.metadata().get("barque-error")?.to_str().ok()
}

/// Returns `None` for an error with the given code.
pub(crate) fn optional(result: Result<Value, Error>, code: &str) -> Result<Option<Value>, Error> {
    match result {
        Err(error) if error_code(&error).is_some_and(|actual| actual.starts_with(code)) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns a string member, or an empty string if it is absent.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Converts a timestamp member to milliseconds since the Unix epoch, or to 0 if it is absent.
pub(crate) fn timestamp_ms(value: &Value) -> u64 {
    (value.as_f64().unwrap_or_default() * 1000.0).round() as u64
}

/// Prints a document as JSON, or as the text that `render` returns.
pub(crate) fn print_document(
    output: Output,
    document: &Value,
    render: impl FnOnce(&Value) -> String,
) -> Result<(), Error> {
    print(&if output.is_json() { format!("{document:#}") } else { render(document) })
}
