//! The awsJson 1.0 and 1.1 protocols: the operation is in `X-Amz-Target`, and both bodies are JSON.

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode};
use serde_json::{Map, Value};

use super::{Call, Encoded, Input, respond};
use crate::error::{Code, Error};

/// Returns the prefix and the operation of `X-Amz-Target`.
pub(super) fn target(headers: &HeaderMap) -> Option<(&str, &str)> {
    headers.get("x-amz-target")?.to_str().ok()?.split_once('.')
}

pub(super) fn decode(headers: &HeaderMap, body: &[u8]) -> Result<Call, Error> {
    let Some((prefix, operation)) = target(headers) else {
        return Err(Error::new(Code::UnknownOperation, "The X-Amz-Target header names no operation."));
    };
    let input = Input(Encoded::Json(document(body)?));
    Ok(Call { api: Some(prefix.to_owned()), operation: operation.to_owned(), input })
}

/// Parses the body. An empty body is an empty structure, as on AWS. The JSON parser limits nesting to 128
/// levels.
fn document(body: &[u8]) -> Result<Value, Error> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok(Value::Object(Map::new()));
    }
    let serialization_error = |message: String| Error::new(Code::Serialization, message);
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

pub(super) fn failure(error: &Error) -> Vec<u8> {
    let mut body = error.members.clone();
    body.insert("__type".to_owned(), error.code.json_name().into());
    body.insert("message".to_owned(), error.message.as_str().into());
    Value::Object(body).to_string().into_bytes()
}
