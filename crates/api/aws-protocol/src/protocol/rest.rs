//! The restJson1 protocol: the method and the path select the operation, and the model binds each member to the
//! path, the query string, a header, the status or the body.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use super::query::{malformed, scalar, unescape};
use super::{Call, Encoded, Input, json, respond, shorten};
use crate::error::{Code, Error};
use crate::schema::{Kind, Location, Member, Route, Schema, ShapeId};
use crate::shape::Blob;
use crate::validate::path::Path;

pub(super) const CONTENT_TYPE: &str = "application/json";

/// A route that matches a request.
pub(super) struct Match<'a> {
    pub(super) operation: &'a str,
    /// The names of the labels, and their percent-encoded values.
    labels: Vec<(&'a str, &'a str)>,
    /// The constant query parameters of the route, as `NAME=VALUE`.
    constants: Vec<&'a str>,
}

/// Returns the most specific route that matches the request.
pub(super) fn route<'a>(schema: &'a Schema, parts: &'a Parts) -> Option<Match<'a>> {
    let matches = schema.routes().filter_map(|(operation, route)| try_match(operation, route, parts));
    matches.max_by_key(|found| (std::cmp::Reverse(found.labels.len()), found.constants.len()))
}

fn try_match<'a>(operation: &'a str, route: &'a Route, parts: &'a Parts) -> Option<Match<'a>> {
    if route.method != parts.method.as_str() {
        return None;
    }
    let (pattern, constants) = route.request_uri.split_once('?').unwrap_or((&route.request_uri, ""));
    // Older models end some paths with a slash.
    let segments = |path: &'a str| path.strip_suffix('/').unwrap_or(path).split('/');
    let mut actual = segments(parts.uri.path());
    let mut labels = Vec::new();
    for expected in segments(pattern) {
        let segment = actual.next()?;
        match expected.strip_prefix('{').and_then(|label| label.strip_suffix('}')) {
            // Signing removes these segments from a path, so a signature would not cover them.
            Some(_) if matches!(segment, "" | "." | "..") => return None,
            Some(label) => labels.push((label, segment)),
            None if segment == expected => {}
            None => return None,
        }
    }
    let constants: Vec<&str> = pairs(constants).collect();
    let is_present =
        |constant: &&str| pairs(parts.uri.query().unwrap_or_default()).any(|pair| pair == *constant);
    (actual.next().is_none() && constants.iter().all(is_present)).then_some(Match {
        operation,
        labels,
        constants,
    })
}

fn pairs(query: &str) -> impl Iterator<Item = &str> {
    query.split('&').filter(|pair| !pair.is_empty())
}

fn members(schema: &Schema, shape: Option<ShapeId>) -> &BTreeMap<String, Member> {
    static NONE: BTreeMap<String, Member> = BTreeMap::new();
    if let Some(Kind::Structure { members }) = shape.map(|shape| &schema.shape(shape).kind) {
        members
    } else {
        &NONE
    }
}

pub(super) fn decode(schema: &Schema, parts: &Parts, body: &[u8]) -> Result<Call, Error> {
    let found = route(schema, parts).ok_or_else(|| {
        let request = format!("{} {}", parts.method, parts.uri.path());
        let message =
            format!("The service '{}' has no operation {}.", schema.signing_name(), shorten(&request));
        Error::new(Code::UnknownOperation, message)
    })?;
    let mut document = Map::new();
    // An operation that is not served has no shapes. The service rejects it by name.
    if let Some(shape) = schema.operation(found.operation).and_then(|operation| operation.input) {
        let members = members(schema, Some(shape));
        document = from_body(schema, members, body)?;
        bind(schema, members, &found, parts, &mut document)?;
    }
    let input = Input(Encoded::Json(Value::Object(document)));
    Ok(Call { api: Some(schema.version().to_owned()), operation: found.operation.to_owned(), input })
}

fn from_body(
    schema: &Schema,
    members: &BTreeMap<String, Member>,
    body: &[u8],
) -> Result<Map<String, Value>, Error> {
    if let Some((name, member)) = members.iter().find(|(_, member)| member.location == Location::Payload) {
        if body.is_empty() {
            return Ok(Map::new());
        }
        let is_blob = matches!(schema.shape(member.shape).kind, Kind::Blob { .. });
        let payload = if is_blob { Blob(body.to_vec()).to_base64().into() } else { json::document(body)? };
        return Ok(Map::from_iter([(name.clone(), payload)]));
    }
    let Value::Object(document) = json::document(body)? else { return Ok(Map::new()) };
    match members
        .iter()
        .find(|(name, member)| member.location != Location::Body && document.contains_key(*name))
    {
        Some((name, _)) => Err(malformed(format!("The member '{name}' does not belong in the body."))),
        None => Ok(document),
    }
}

/// Adds the members in the path, the query string and the headers to `document`.
fn bind(
    schema: &Schema,
    members: &BTreeMap<String, Member>,
    found: &Match<'_>,
    parts: &Parts,
    document: &mut Map<String, Value>,
) -> Result<(), Error> {
    let mut parameters: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for pair in pairs(parts.uri.query().unwrap_or_default()).filter(|pair| !found.constants.contains(pair)) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        parameters.entry(unescape(name)?).or_default().push(unescape(value)?);
    }
    for (name, member) in members {
        let wire = member.xml_name.as_deref().unwrap_or(name);
        let path = Path::ROOT.name(name);
        let texts: Option<Vec<String>> = match member.location {
            Location::Uri => {
                let values = found.labels.iter().filter(|(label, _)| *label == wire);
                values
                    .map(|(_, value)| percent_decode_str(value).decode_utf8().ok().map(String::from))
                    .collect()
            }
            Location::Querystring => Some(parameters.remove(wire).unwrap_or_default()),
            Location::Header => parts
                .headers
                .get_all(wire)
                .iter()
                .map(|value| value.to_str().ok().map(String::from))
                .collect(),
            Location::Body | Location::Payload | Location::StatusCode => continue,
        };
        let texts = texts.ok_or_else(|| malformed(format!("The value at '{path}' is not valid text.")))?;
        let value = match (&schema.shape(member.shape).kind, texts.as_slice()) {
            (_, []) => continue,
            (Kind::List { member, .. }, _) => {
                texts.iter().map(|text| scalar(&schema.shape(*member).kind, text, &path)).collect()
            }
            (kind, [text]) => scalar(kind, text, &path),
            (_, _) => Err(malformed(format!("The parameter '{wire}' occurs more than once."))),
        };
        document.insert(name.clone(), value?);
    }
    // Some SDKs name the operation in `x-id`, and a presigned request has its signature in the query string.
    match parameters.keys().find(|name| *name != "x-id" && !name.starts_with("X-Amz-")) {
        Some(name) => Err(Error::invalid(format!(
            "The parameter '{}' is not supported by this server yet. Omit it.",
            shorten(name)
        ))),
        None => Ok(()),
    }
}

pub(super) fn success(schema: &Schema, operation: &str, output: &Value) -> Response<Bytes> {
    let operation = schema.operation(operation);
    let mut status = operation.and_then(|operation| operation.route.as_ref()?.response_code);
    let members = members(schema, operation.and_then(|operation| operation.output));
    let has_payload = members.values().any(|member| member.location == Location::Payload);
    let mut response = respond(StatusCode::OK, CONTENT_TYPE, Vec::new());
    let mut object = BTreeMap::new();
    let mut body = Vec::new();
    for (name, member) in members {
        let Some(value) = output.get(name).filter(|value| !value.is_null()) else { continue };
        match member.location {
            Location::Body | Location::Uri | Location::Querystring => drop(object.insert(name, value)),
            Location::Payload => {
                body = match value.as_str() {
                    Some(blob) => Blob::from_base64(blob).unwrap_or_default().0,
                    None => value.to_string().into_bytes(),
                };
            }
            Location::StatusCode => status = value.as_u64().and_then(|code| code.try_into().ok()).or(status),
            Location::Header => {
                let name = HeaderName::try_from(member.xml_name.as_deref().unwrap_or(name));
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                response.headers_mut().extend(name.ok().zip(HeaderValue::try_from(text).ok()));
            }
        }
    }
    let status = status.and_then(|code| StatusCode::from_u16(code).ok()).unwrap_or(StatusCode::OK);
    if status == StatusCode::NO_CONTENT {
        body.clear();
    } else if !has_payload {
        // Serializing values to memory cannot fail.
        body = serde_json::to_vec(&object).unwrap_or_default();
    }
    *response.status_mut() = status;
    *response.body_mut() = body.into();
    response
}

pub(super) fn failure(error: &Error) -> Response<Bytes> {
    let name = error.code.json_name();
    let mut body = json::failure(name, error);
    // The models spell this member in both ways, and typed clients read only the spelling of their shape.
    body["Message"] = error.message.as_str().into();
    let mut response = respond(error.code.query_status(), CONTENT_TYPE, body.to_string().into_bytes());
    if let Ok(name) = HeaderValue::from_str(name) {
        response.headers_mut().insert("x-amzn-errortype", name);
    }
    response
}
