//! The AWS wire protocols, which decode requests and encode responses.
//!
//! Decoding has two steps, because the request selects the schema that its input follows: [`Protocol::decode`]
//! finds the API and the operation, and [`Input::into_document`] interprets the rest.

mod cbor;
mod json;
mod query;
mod xml;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use serde_json::Value;

use crate::error::{Code, Error};
use crate::schema::Schema;
use crate::validate::path::truncate;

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
    /// rpcv2Cbor. Only errors are implemented.
    Cbor,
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
            Self::RestXml | Self::S3 | Self::Cbor => false,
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
            Self::Query | Self::Ec2Query | Self::RestXml | Self::S3 => schema.version(),
        }
    }

    /// Decodes the operation and its input.
    ///
    /// # Errors
    ///
    /// Returns an error if the request names no operation or the body is malformed.
    pub fn decode(self, headers: &HeaderMap, body: &[u8]) -> Result<Call, Error> {
        match self {
            Self::Json10 | Self::Json11 => json::decode(headers, body),
            Self::Query | Self::Ec2Query => query::decode(body),
            Self::RestXml | Self::S3 | Self::Cbor => {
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
            Self::RestXml | Self::S3 | Self::Cbor => {
                self.failure(&Error::new(Code::Internal, "This protocol is not supported."), id)
            }
        }
    }

    /// Encodes an error. `id` is the request ID.
    #[must_use]
    pub fn failure(self, error: &Error, id: &str) -> Response<Bytes> {
        let code = error.code;
        let (status, body) = match self {
            Self::Json10 | Self::Json11 => (code.json_status(), json::failure(error)),
            Self::Cbor => (code.json_status(), cbor::failure(error)),
            Self::Query | Self::RestXml => (code.query_status(), xml::query_failure(error, id)),
            Self::Ec2Query => (code.query_status(), xml::ec2_failure(error, id)),
            Self::S3 => (code.query_status(), xml::s3_failure(error, id)),
        };
        let mut response = respond(status, self.content_type(), body);
        if self == Self::Cbor {
            response.headers_mut().insert("smithy-protocol", HeaderValue::from_static("rpc-v2-cbor"));
        }
        response
    }

    fn content_type(self) -> &'static str {
        match self {
            Self::Json10 => "application/x-amz-json-1.0",
            Self::Json11 => "application/x-amz-json-1.1",
            Self::Query | Self::Ec2Query | Self::RestXml | Self::S3 => "text/xml",
            Self::Cbor => "application/cbor",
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
        Some(Protocol::Cbor) => path.rsplit_once("/operation/").map(|(_, name)| name.to_owned()),
        Some(Protocol::RestXml | Protocol::S3) | None => None,
    };
    shorten(&name.unwrap_or_else(|| format!("{} {path}", parts.method))).to_owned()
}

/// Truncates a name that comes from the caller, for use in a message.
#[must_use]
pub fn shorten(name: &str) -> &str {
    truncate(name, NAME_BYTES_MAX)
}

fn respond(status: StatusCode, content_type: &'static str, body: Vec<u8>) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
