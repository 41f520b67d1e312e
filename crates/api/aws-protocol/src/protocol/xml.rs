//! Encodes awsQuery and ec2Query responses, and the errors of all XML protocols.

use std::fmt::Write as _;

use bytes::Bytes;
use http::{Response, StatusCode};
use quick_xml::escape::partial_escape;
use serde_json::Value;

use super::respond;
use crate::error::Error;
use crate::schema::{Kind, Schema, ShapeId};

pub(super) fn success(schema: &Schema, operation: &str, output: &Value, id: &str) -> Response<Bytes> {
    let mut xml = format!("<{operation}Response xmlns=\"{}\">", schema.xml_namespace());
    if let Some(shape) = schema.operation(operation).and_then(|operation| operation.output) {
        element(&mut xml, schema, &format!("{operation}Result"), shape, output);
    }
    let id = escape(id);
    let _ = writeln!(
        xml,
        "<ResponseMetadata><RequestId>{id}</RequestId></ResponseMetadata></{operation}Response>"
    );
    respond(StatusCode::OK, "text/xml", xml.into_bytes())
}

pub(super) fn ec2_success(schema: &Schema, operation: &str, output: &Value, id: &str) -> Response<Bytes> {
    let namespace = schema.xml_namespace();
    let id = escape(id);
    let mut xml = format!("<{operation}Response xmlns=\"{namespace}\"><requestId>{id}</requestId>");
    match schema.operation(operation).and_then(|operation| operation.output) {
        Some(shape) => content(&mut xml, schema, shape, output),
        None => xml.push_str("<return>true</return>"),
    }
    let _ = writeln!(xml, "</{operation}Response>");
    respond(StatusCode::OK, "text/xml", xml.into_bytes())
}

fn element(xml: &mut String, schema: &Schema, name: &str, shape: ShapeId, value: &Value) {
    let _ = write!(xml, "<{name}>");
    content(xml, schema, shape, value);
    let _ = write!(xml, "</{name}>");
}

fn content(xml: &mut String, schema: &Schema, shape: ShapeId, value: &Value) {
    match (&schema.shape(shape).kind, value) {
        (Kind::Structure { members }, Value::Object(object)) => {
            for (name, member) in members {
                let Some(value) = object.get(name).filter(|value| !value.is_null()) else { continue };
                let write = if member.is_flattened { entries } else { element };
                write(xml, schema, schema.xml_name(name, member), member.shape, value);
            }
        }
        (Kind::List { xml_name, .. }, _) => {
            entries(xml, schema, xml_name.as_deref().unwrap_or("member"), shape, value);
        }
        (Kind::Map { .. }, _) => entries(xml, schema, "entry", shape, value),
        (Kind::Timestamp, Value::Number(seconds)) => {
            // The cast saturates, and `from_millisecond` rejects values that are out of range.
            let ms = (seconds.as_f64().unwrap_or_default() * 1000.0).round() as i64;
            let _ = write!(xml, "{}", jiff::Timestamp::from_millisecond(ms).unwrap_or_default());
        }
        (_, Value::String(text)) => xml.push_str(&escape(text)),
        (_, Value::Bool(_) | Value::Number(_)) => xml.push_str(&value.to_string()),
        (_, Value::Null | Value::Array(_) | Value::Object(_)) => {}
    }
}

/// Writes one element called `name` for each entry of a list or map.
fn entries(xml: &mut String, schema: &Schema, name: &str, shape: ShapeId, value: &Value) {
    match (&schema.shape(shape).kind, value) {
        (Kind::List { member, .. }, Value::Array(elements)) => {
            elements.iter().for_each(|value| element(xml, schema, name, *member, value));
        }
        (Kind::Map { value: inner, xml_names: (key_name, value_name), .. }, Value::Object(object)) => {
            for (key, value) in object {
                let _ = write!(xml, "<{name}><{key_name}>{}</{key_name}>", escape(key));
                element(xml, schema, value_name, *inner, value);
                let _ = write!(xml, "</{name}>");
            }
        }
        _ => {}
    }
}

pub(super) fn query_failure(error: &Error, id: &str) -> Vec<u8> {
    let kind = if error.code.is_fault() { "Receiver" } else { "Sender" };
    let fields = fields(error.code.query_name(), error);
    let id = escape(id);
    format!("<ErrorResponse><Error><Type>{kind}</Type>{fields}</Error><RequestId>{id}</RequestId></ErrorResponse>\n")
        .into_bytes()
}

pub(super) fn ec2_failure(error: &Error, id: &str) -> Vec<u8> {
    let fields = fields(error.code.ec2_name(), error);
    let id = escape(id);
    format!("<Response><Errors><Error>{fields}</Error></Errors><RequestID>{id}</RequestID></Response>\n")
        .into_bytes()
}

pub(super) fn s3_failure(error: &Error, id: &str) -> Vec<u8> {
    let fields = fields(error.code.query_name(), error);
    let id = escape(id);
    format!("<Error>{fields}<RequestId>{id}</RequestId></Error>\n").into_bytes()
}

fn fields(code: &str, error: &Error) -> String {
    format!("<Code>{code}</Code><Message>{}</Message>", escape(&error.message))
}

/// Escapes text for an XML element. Characters that XML 1.0 cannot represent become U+FFFD. A carriage return
/// becomes a reference, because parsers turn a literal one into a line feed.
fn escape(text: &str) -> String {
    let is_forbidden =
        |c: char| c < ' ' && !matches!(c, '\t' | '\n' | '\r') || matches!(c, '\u{fffe}' | '\u{ffff}');
    partial_escape(text.replace(is_forbidden, "\u{fffd}")).replace('\r', "&#13;")
}
