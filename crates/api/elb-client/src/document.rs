//! Reads the results of calls.

use serde_json::Value;
use tonic::Status;

/// Returns the name of an operation of ELBv2, which shares its signing name with the Classic API.
pub fn elb(operation: &str) -> String {
    format!("elasticloadbalancing@2015-12-01:{operation}")
}

/// Returns `None` for an error with the given code.
pub(crate) fn optional(result: Result<Value, Status>, code: &str) -> Result<Option<Value>, Status> {
    match result {
        Err(status) if barque_client::error_type(&status).is_some_and(|it| it.starts_with(code)) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the items of a list member, which may be absent.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns a string member, or an empty string if it is absent.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
