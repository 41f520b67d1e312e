//! The awsQuery protocol: a form with `Action` in the request, and XML in the response.
//!
//! Only flat inputs are supported: parameters other than `Action` and `Version` become string members of the
//! document. The flattening rules for structured inputs (`Member.1.Name`) are not implemented.

use std::fmt::Write as _;

use bytes::Bytes;
use http::{Response, StatusCode};
use percent_encoding::percent_decode_str;
use quick_xml::escape::partial_escape;
use serde_json::{Map, Value};

use super::{Call, XmlNamespace, respond};
use crate::error::{ApiError, Code};

pub(super) fn decode(body: &[u8]) -> Result<Call, ApiError> {
    let text = std::str::from_utf8(body)
        .map_err(|_| ApiError::new(Code::Serialization, "The form is not valid UTF-8."))?;
    let mut operation = None;
    let mut input = Map::new();
    for pair in text.trim_end().split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let (name, value) = (unescape(name)?, unescape(value)?);
        match name.as_str() {
            "Action" => operation = Some(value),
            "Version" => {}
            _ => {
                input.insert(name, Value::String(value));
            }
        }
    }
    let operation =
        operation.ok_or_else(|| ApiError::new(Code::UnknownOperation, "The form has no Action."))?;
    Ok(Call { target_prefix: None, operation, input: Value::Object(input) })
}

/// Decodes form escapes: `+` is a space and `%41` is `A`.
fn unescape(text: &str) -> Result<String, ApiError> {
    let malformed = || ApiError::new(Code::Serialization, "The form has a malformed escape.");
    // The decoder passes malformed escapes through unchanged, so they are rejected first.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(malformed());
    }
    percent_decode_str(&text.replace('+', " ")).decode_utf8().map(String::from).map_err(|_| malformed())
}

pub(super) fn success(operation: &str, output: &Value, namespace: XmlNamespace, id: &str) -> Response<Bytes> {
    let XmlNamespace(namespace) = namespace;
    let mut xml = format!("<{operation}Response xmlns=\"{namespace}\"><{operation}Result>");
    element_content(&mut xml, output);
    let _ = writeln!(
        xml,
        "</{operation}Result><ResponseMetadata><RequestId>{id}</RequestId></ResponseMetadata></{operation}Response>"
    );
    respond(StatusCode::OK, "text/xml", xml.into_bytes())
}

pub(super) fn failure(error: &ApiError, id: &str) -> Response<Bytes> {
    let kind = if error.code.is_fault() { "Receiver" } else { "Sender" };
    let (code, message) = (error.code.query_name(), escape(&error.message));
    let xml = format!(
        "<ErrorResponse><Error><Type>{kind}</Type><Code>{code}</Code><Message>{message}</Message></Error>\
         <RequestId>{id}</RequestId></ErrorResponse>\n"
    );
    respond(error.code.query_status(), "text/xml", xml.into_bytes())
}

fn element_content(xml: &mut String, value: &Value) {
    match value {
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) => xml.push_str(&value.to_string()),
        Value::String(text) => xml.push_str(&escape(text)),
        Value::Array(elements) => {
            for element in elements {
                xml.push_str("<member>");
                element_content(xml, element);
                xml.push_str("</member>");
            }
        }
        Value::Object(members) => {
            for (name, value) in members {
                let _ = write!(xml, "<{name}>");
                element_content(xml, value);
                let _ = write!(xml, "</{name}>");
            }
        }
    }
}

/// Escapes text for an XML element. Characters that XML 1.0 cannot represent become U+FFFD.
fn escape(text: &str) -> String {
    let is_forbidden =
        |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r') || matches!(c, '\u{fffe}' | '\u{ffff}');
    partial_escape(text.replace(is_forbidden, "\u{fffd}")).into_owned()
}
