//! The awsJson 1.0 and 1.1 protocols: the operation is in `X-Amz-Target`, and both bodies are JSON.

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode};
use serde_json::{Map, Value};

use super::{Call, respond};
use crate::error::{ApiError, Code};

pub(super) fn decode(headers: &HeaderMap, body: &[u8]) -> Result<Call, ApiError> {
    let target = headers.get("x-amz-target").and_then(|target| target.to_str().ok());
    let Some((prefix, operation)) = target.and_then(|target| target.split_once('.')) else {
        return Err(ApiError::new(Code::UnknownOperation, "The X-Amz-Target header names no operation."));
    };
    Ok(Call {
        target_prefix: Some(prefix.to_owned()),
        operation: operation.to_owned(),
        input: document(body)?,
    })
}

/// Parses the body. An empty body is an empty structure, as on AWS. The JSON parser limits nesting to 128
/// levels.
fn document(body: &[u8]) -> Result<Value, ApiError> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok(Value::Object(Map::new()));
    }
    let serialization_error = |message: String| ApiError::new(Code::Serialization, message);
    match serde_json::from_slice(body) {
        Ok(document @ Value::Object(_)) => Ok(document),
        Ok(_) => Err(serialization_error("The body must be a JSON object.".to_owned())),
        Err(error) => Err(serialization_error(format!("The body is not valid JSON: {error}."))),
    }
}

pub(super) fn success(content_type: &'static str, output: &Value) -> Response<Bytes> {
    // Serializing a `Value` to memory cannot fail.
    respond(StatusCode::OK, content_type, serde_json::to_vec(output).unwrap_or_default())
}

pub(super) fn failure(content_type: &'static str, error: &ApiError) -> Response<Bytes> {
    let mut body = error.members.clone();
    body.insert("__type".to_owned(), error.code.json_name().into());
    body.insert("message".to_owned(), error.message.as_str().into());
    respond(error.code.json_status(), content_type, Value::Object(body).to_string().into_bytes())
}
