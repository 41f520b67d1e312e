//! The awsJson 1.0 and 1.1 protocols: the operation is in `X-Amz-Target`, and both bodies are JSON.

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode};
use serde_json::{Map, Value};

use super::{Call, Encoded, Input, respond};
use crate::error::{Code, Error};

/// Maximum values in a body above [`SMALL_BODY_BYTES_MAX`]. A value can take a hundred times its size in memory, and
/// a body is parsed before the call is authorized.
const VALUES_MAX: usize = 100_000;
/// The size up to which the size of a body is a sufficient bound.
const SMALL_BODY_BYTES_MAX: usize = 1 << 20;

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
pub(super) fn document(body: &[u8]) -> Result<Value, Error> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok(Value::Object(Map::new()));
    }
    let serialization_error = |message: String| Error::new(Code::Serialization, message);
    if body.len() > SMALL_BODY_BYTES_MAX && count_values(body) > VALUES_MAX {
        return Err(serialization_error(format!("The body has more than {VALUES_MAX} values.")));
    }
    match serde_json::from_slice(body) {
        Ok(document @ Value::Object(_)) => Ok(document),
        Ok(_) => Err(serialization_error("The body must be a JSON object.".to_owned())),
        Err(error) => Err(serialization_error(format!("The body is not valid JSON: {error}."))),
    }
}

/// Returns an upper bound of the number of array elements and object members, without allocating.
fn count_values(body: &[u8]) -> usize {
    let mut bytes = body.iter();
    let mut count = 0;
    let mut is_in_string = false;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => _ = bytes.next(),
            b',' | b'[' | b'{' if !is_in_string => count += 1,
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
        let text = format!("\"{}\\", ",".repeat(SMALL_BODY_BYTES_MAX));
        let parse = |count| document(json!({"a": text, "b": vec![0; count]}).to_string().as_bytes());
        assert!(parse(VALUES_MAX - 2).is_ok());
        assert_eq!(parse(VALUES_MAX).err().map(|error| error.code), Some(Code::Serialization));
    }
}
