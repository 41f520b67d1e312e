//! The awsJson 1.0 and 1.1 protocols: the operation is in `X-Amz-Target`, and both bodies are JSON.

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode};
use serde_json::{Map, Value};

use super::{Call, Encoded, Input, OBJECT_VALUES, VALUES_MAX, respond};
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
///
/// # Errors
///
/// Returns `SerializationException` if the body is not a JSON object, or has too many values.
pub fn document(body: &[u8]) -> Result<Value, Error> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok(Value::Object(Map::new()));
    }
    let serialization_error = |message: String| Error::new(Code::Serialization, message);
    if body.len() > VALUES_MAX / OBJECT_VALUES && count_values(body) > VALUES_MAX {
        return Err(serialization_error("The body has too many values.".to_owned()));
    }
    match serde_json::from_slice(body) {
        Ok(document @ Value::Object(_)) => Ok(document),
        Ok(_) => Err(serialization_error("The body must be a JSON object.".to_owned())),
        Err(error) => Err(serialization_error(format!("The body is not valid JSON: {error}."))),
    }
}

/// Returns the memory that the parsed body takes, in the unit of [`VALUES_MAX`], without allocating.
fn count_values(body: &[u8]) -> usize {
    let mut bytes = body.iter();
    let mut count = 0;
    let mut is_in_string = false;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => _ = bytes.next(),
            b',' if !is_in_string => count += 1,
            b'[' if !is_in_string => count += 3,
            b'{' if !is_in_string => count += OBJECT_VALUES,
            _ => {}
        }
    }
    count
}

pub(super) fn success(content_type: &'static str, output: &Value) -> Response<Bytes> {
    // Serializing a `Value` to memory cannot fail.
    respond(StatusCode::OK, content_type, serde_json::to_vec(output).unwrap_or_default())
}

/// Returns the document of an error whose type is `name`.
pub(super) fn failure(name: &str, error: &Error) -> Value {
    let mut body = error.members.clone();
    body.insert("__type".to_owned(), name.into());
    body.insert("message".to_owned(), error.message.as_str().into());
    Value::Object(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn bounds_values_of_large_body() {
        // Punctuation in a string does not count, and an escape does not end the string or hide its end.
        let text = format!("\"{}\\", ",".repeat(VALUES_MAX));
        let parse = |count| document(json!({"a": text, "b": vec![0; count]}).to_string().as_bytes());
        assert!(parse(VALUES_MAX - 20).is_ok());
        assert!(
            document(json!({"a": vec![json!({"": 0}); VALUES_MAX / OBJECT_VALUES]}).to_string().as_bytes())
                .is_err()
        );
        assert_eq!(parse(VALUES_MAX).err().map(|error| error.code), Some(Code::Serialization));
    }
}
