//! The AWS wire protocols, which decode requests and encode responses.
//!
//! Decoding has two steps, because the request selects the schema that its input follows: [`Protocol::decode_request`]
//! finds the API and the operation, and [`Input::into_document`] interprets the rest.

pub mod event_stream;

mod cbor;
mod json;
mod query;
mod rest;
mod xml;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use serde_json::Value;

use crate::error::{Code, Error};
use crate::schema::Schema;
use crate::validate::path::truncate;

pub use json::document as parse_json;

/// Maximum number of values in a body. Each takes about 64 bytes in memory, however short it is in the body, and a
/// body is parsed before the call is authorized.
const VALUES_MAX: usize = 250_000;
/// The number of values that an object counts as, because its map and then its typed form take about a kilobyte.
const OBJECT_VALUES: usize = 16;

/// Names that come from the caller are truncated to this size in messages.
const NAME_BYTES_MAX: usize = 128;

/// A wire protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// awsJson1.0: `application/x-amz-json-1.0`.
    Json10,
    /// awsJson1.1: `application/x-amz-json-1.1`. restJson1 clients also understand its errors.
    Json11,
    /// awsQuery: form-encoded requests and XML responses.
    Query,
    /// ec2Query, which differs from awsQuery in parameter names, lists, the response envelope and error codes.
    Ec2Query,
    /// restXml. Only errors are implemented.
    RestXml,
    /// S3's variant of restXml. Only errors are implemented.
    S3,
    /// rpcv2Cbor: `smithy-protocol: rpc-v2-cbor`.
    Cbor,
    /// restJson1. A request does not reveal this protocol, so only the service's model does.
    RestJson,
}

/// A decoded request.
pub struct Call {
    /// Identifies the API among those with one signing name: the prefix of `X-Amz-Target`, or the form's
    /// `Version`.
    pub api: Option<String>,
    /// The operation name, such as `ListTasks`.
    pub operation: String,
    /// The input.
    pub input: Input,
}

/// An input that has not been interpreted with a schema yet.
pub struct Input(Encoded);

enum Encoded {
    Json(Value),
    Form(query::Node),
}

impl Input {
    /// Converts the input of `operation` to a document. Members that are not in the model are kept, so that
    /// validation can name them.
    ///
    /// # Errors
    ///
    /// Returns a serialization error if a form parameter does not have the structure or type of its member.
    pub fn into_document(self, schema: &Schema, operation: &str) -> Result<Value, Error> {
        match self.0 {
            Encoded::Json(document) => Ok(document),
            Encoded::Form(form) => {
                query::document(schema, schema.operation(operation).and_then(|found| found.input), form)
            }
        }
    }
}

impl Protocol {
    /// Detects the protocol from the content type and the signing name. Returns `None` if neither identifies
    /// one.
    #[must_use]
    pub fn detect(headers: &HeaderMap) -> Option<Self> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // The signing name is the fourth part of the credential scope.
        match text(header::AUTHORIZATION).split('/').nth(3) {
            Some("ec2") => return Some(Self::Ec2Query),
            Some("s3") => return Some(Self::S3),
            Some("route53" | "cloudfront") => return Some(Self::RestXml),
            _ => {}
        }
        if headers.get("smithy-protocol").is_some_and(|protocol| protocol == "rpc-v2-cbor") {
            return Some(Self::Cbor);
        }
        let essence = text(header::CONTENT_TYPE).split(';').next().unwrap_or_default().trim();
        let known = [
            ("application/x-amz-json-1.1", Self::Json11),
            ("application/x-amz-json-1.0", Self::Json10),
            ("application/x-www-form-urlencoded", Self::Query),
        ];
        known.iter().find(|(name, _)| essence.eq_ignore_ascii_case(name)).map(|(_, protocol)| *protocol)
    }

    /// Returns whether a service with this schema can be called in this protocol.
    #[must_use]
    pub fn serves(self, schema: &Schema) -> bool {
        match self {
            Self::Json10 | Self::Json11 => schema.has_protocol("json"),
            Self::Query => schema.has_protocol("query"),
            Self::Ec2Query => schema.is_ec2_query(),
            Self::Cbor => schema.has_protocol("smithy-rpc-v2-cbor"),
            Self::RestJson => schema.has_protocol("rest-json"),
            Self::RestXml | Self::S3 => false,
        }
    }

    /// Returns whether requests are forms, whose parameters may also be in the query string.
    #[must_use]
    pub fn is_form(self) -> bool {
        matches!(self, Self::Query | Self::Ec2Query)
    }

    /// Returns the value of [`Call::api`] that selects a service with this schema.
    #[must_use]
    pub fn api(self, schema: &Schema) -> &str {
        match self {
            Self::Json10 | Self::Json11 | Self::Cbor => schema.target_prefix(),
            Self::Query | Self::Ec2Query | Self::RestXml | Self::S3 | Self::RestJson => schema.version(),
        }
    }

    /// Returns the operation that the head of a request names. A form names it in the body.
    #[must_use]
    pub fn operation<'a>(self, schema: &'a Schema, parts: &'a Parts) -> Option<&'a str> {
        match self {
            Self::Json10 | Self::Json11 => json::target(&parts.headers).map(|(_, name)| name),
            Self::Cbor => cbor::target(parts).map(|(_, name)| name),
            Self::RestJson => rest::route(schema, parts).map(|found| found.operation),
            Self::Query | Self::Ec2Query | Self::RestXml | Self::S3 => None,
        }
    }

    /// Decodes the operation and its input. Only restJson1 uses `schema`, for its routes and bindings.
    ///
    /// # Errors
    ///
    /// Returns an error if the request names no operation or is malformed.
    pub fn decode_request(self, schema: &Schema, parts: &Parts, body: &[u8]) -> Result<Call, Error> {
        match self {
            Self::Cbor => cbor::decode(parts, body),
            Self::RestJson => rest::decode(schema, parts, body),
            Self::Json10 | Self::Json11 | Self::Query | Self::Ec2Query | Self::RestXml | Self::S3 => {
                self.decode(&parts.headers, body)
            }
        }
    }

    /// Like [`Self::decode_request`], for the protocols that do not use the path.
    ///
    /// # Errors
    ///
    /// Returns an error if the request names no operation or the body is malformed.
    pub fn decode(self, headers: &HeaderMap, body: &[u8]) -> Result<Call, Error> {
        match self {
            Self::Json10 | Self::Json11 => json::decode(headers, body),
            Self::Query | Self::Ec2Query => query::decode(body),
            Self::RestXml | Self::S3 | Self::Cbor | Self::RestJson => {
                Err(Error::new(Code::UnknownOperation, "This protocol is not supported."))
            }
        }
    }

    /// Encodes the output of a successful operation. `id` is the request ID.
    #[must_use]
    pub fn success(self, schema: &Schema, operation: &str, output: &Value, id: &str) -> Response<Bytes> {
        match self {
            Self::Json10 | Self::Json11 => json::success(self.content_type(), output),
            Self::Query => xml::success(schema, operation, output, id),
            Self::Ec2Query => xml::ec2_success(schema, operation, output, id),
            Self::RestJson => rest::success(schema, operation, output),
            Self::Cbor => {
                let shape = schema.operation(operation).and_then(|operation| operation.output);
                let body = shape.map(|shape| cbor::encode(Some((schema, shape)), output));
                cbor_response(StatusCode::OK, body)
            }
            Self::RestXml | Self::S3 => {
                self.failure(&Error::new(Code::Internal, "This protocol is not supported."), id)
            }
        }
    }

    /// Returns the response of an awsJson call whose output is already encoded.
    #[must_use]
    pub fn json_success(self, output: Vec<u8>) -> Response<Bytes> {
        respond(StatusCode::OK, self.content_type(), output)
    }

    /// Encodes an error. `id` is the request ID.
    #[must_use]
    pub fn failure(self, error: &Error, id: &str) -> Response<Bytes> {
        self.failure_as(error.code.json_name(), error, id)
    }

    /// Encodes an error of a request to the service with this schema.
    ///
    /// A service that has moved from awsQuery to other protocols still has awsQuery's error codes. In those
    /// protocols, the body names the error's shape, and a client that asks for it receives the code in a header.
    #[must_use]
    pub fn service_failure(self, schema: &Schema, parts: &Parts, error: &Error, id: &str) -> Response<Bytes> {
        if self.is_form() || !self.serves(schema) || !Self::Query.serves(schema) {
            return self.failure(error, id);
        }
        let code = error.code.query_name();
        let shape = schema.error_shape(self.operation(schema, parts).unwrap_or_default(), code);
        let name =
            format!("com.amazonaws.{}#{}", schema.action_prefix(), shape.unwrap_or(error.code.json_name()));
        let mut response = self.failure_as(&name, error, id);
        let blame = if error.code.is_fault() { "Receiver" } else { "Sender" };
        if parts.headers.get("x-amzn-query-mode").is_some_and(|mode| mode == "true")
            && let Ok(value) = HeaderValue::try_from(format!("{code};{blame}"))
        {
            response.headers_mut().insert("x-amzn-query-error", value);
        }
        response
    }

    /// Encodes an error. `name` is its type in awsJson and rpcv2Cbor.
    fn failure_as(self, name: &str, error: &Error, id: &str) -> Response<Bytes> {
        let code = error.code;
        let (status, body) = match self {
            Self::Json10 | Self::Json11 => {
                (code.json_status(), json::failure(name, error).to_string().into_bytes())
            }
            Self::Cbor => {
                return cbor_response(
                    code.json_status(),
                    Some(cbor::encode(None, &json::failure(name, error))),
                );
            }
            Self::RestJson => return rest::failure(error),
            Self::Query | Self::RestXml => (code.query_status(), xml::query_failure(error, id)),
            Self::Ec2Query => (code.query_status(), xml::ec2_failure(error, id)),
            Self::S3 => (code.query_status(), xml::s3_failure(error, id)),
        };
        respond(status, self.content_type(), body)
    }

    fn content_type(self) -> &'static str {
        match self {
            Self::Json10 => "application/x-amz-json-1.0",
            Self::Json11 => "application/x-amz-json-1.1",
            Self::Query | Self::Ec2Query | Self::RestXml | Self::S3 => "text/xml",
            Self::Cbor => "application/cbor",
            Self::RestJson => rest::CONTENT_TYPE,
        }
    }
}

/// Names the operation of a request in any protocol, for error messages. An operation of a REST protocol is
/// named by its method and path, because only the service's model could translate them.
#[must_use]
pub fn operation_name(parts: &Parts, body: &[u8]) -> String {
    let path = parts.uri.path();
    let name = match Protocol::detect(&parts.headers) {
        Some(Protocol::Json10 | Protocol::Json11) => {
            json::target(&parts.headers).map(|(_, name)| name.to_owned())
        }
        Some(Protocol::Query | Protocol::Ec2Query) => {
            // The request may be unauthenticated, so the form is not decoded.
            let action = body.split(|byte| *byte == b'&').find_map(|pair| pair.strip_prefix(b"Action="));
            action.map(|name| String::from_utf8_lossy(name).into_owned())
        }
        Some(Protocol::Cbor) => cbor::target(parts).map(|(_, name)| name.to_owned()),
        Some(Protocol::RestXml | Protocol::S3 | Protocol::RestJson) | None => None,
    };
    shorten(&name.unwrap_or_else(|| format!("{} {path}", parts.method))).to_owned()
}

/// Truncates a name that comes from the caller, for use in a message.
#[must_use]
pub fn shorten(name: &str) -> &str {
    truncate(name, NAME_BYTES_MAX)
}

/// Builds an rpcv2Cbor response. That of an operation without output has neither a body nor a content type.
fn cbor_response(status: StatusCode, body: Option<Vec<u8>>) -> Response<Bytes> {
    let mut response =
        body.map(|body| respond(status, Protocol::Cbor.content_type(), body)).unwrap_or_default();
    response.headers_mut().insert("smithy-protocol", HeaderValue::from_static("rpc-v2-cbor"));
    response
}

fn respond(status: StatusCode, content_type: &'static str, body: Vec<u8>) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
