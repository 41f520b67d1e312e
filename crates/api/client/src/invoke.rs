//! Calls operations of AWS services through `ResourceService.Invoke`.

use serde_json::Value;
use tonic::{Response, Status};

use crate::control::{InvokeRequest, InvokeResponse};

/// A client whose inputs and outputs are the JSON documents of the AWS API.
pub trait Invoke: Sync {
    /// Calls `ResourceService.Invoke`.
    fn send(
        &self,
        request: InvokeRequest,
    ) -> impl Future<Output = Result<Response<InvokeResponse>, Status>> + Send;

    /// Runs an action, such as `iam:GetRole`. [`error_type`](crate::error_type) returns the type of its error.
    fn invoke(&self, action: &str, input: Value) -> impl Future<Output = Result<Value, Status>> + Send {
        async move {
            let request = InvokeRequest { action: action.to_owned(), input_json: input.to_string() };
            let output = self.send(request).await?.into_inner().output_json;

            serde_json::from_str(&output)
                .map_err(|error| Status::internal(format!("failed to parse the output of {action}: {error}")))
        }
    }

    /// Returns the items in the output member `items` of all pages. `token` is the member of both input and
    /// output that holds the pagination token, such as `NextToken` or `Marker`.
    fn invoke_list(
        &self,
        action: &str,
        mut input: Value,
        (items, token): (&str, &str),
    ) -> impl Future<Output = Result<Vec<Value>, Status>> + Send {
        async move {
            let mut all = Vec::new();
            loop {
                let page = self.invoke(action, input.clone()).await?;
                all.extend(page[items].as_array().into_iter().flatten().cloned());
                match page.get(token) {
                    Some(next) => input[token] = next.clone(),
                    None => return Ok(all),
                }
            }
        }
    }
}
