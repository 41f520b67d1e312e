//! The AWS wire protocols, which decode requests and encode responses.
//!
//! Each protocol turns a request into a [`Call`] whose input is a document (a JSON value that follows the
//! service's schema), and a document into a response. Services handle only documents, so adding a protocol
//! takes one file here.

mod json;
mod query;

use bytes::Bytes;
use http::{HeaderMap, Response, header};
use serde_json::Value;

use crate::error::ApiError;

/// A wire protocol that this endpoint supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// awsJson1.0: `application/x-amz-json-1.0`.
    Json10,
    /// awsJson1.1: `application/x-amz-json-1.1`.
    Json11,
    /// awsQuery: form-encoded requests and XML responses.
    Query,
}

/// A decoded request.
#[derive(Debug, PartialEq)]
pub(crate) struct Call {
    /// The service prefix of `X-Amz-Target`, in the protocols that have one.
    pub(crate) target_prefix: Option<String>,
    /// The operation name, such as `ListTasks`.
    pub(crate) operation: String,
    /// The input document.
    pub(crate) input: Value,
}

/// A service's XML namespace in the query protocol.
#[derive(Debug, Clone, Copy)]
pub(crate) struct XmlNamespace(pub(crate) &'static str);

impl Protocol {
    /// Detects the protocol from the content type. Returns `None` if it is not an AWS protocol.
    pub(crate) fn detect(headers: &HeaderMap) -> Option<Self> {
        let content_type = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
        let essence = content_type.split(';').next().unwrap_or_default().trim();
        let known = [
            ("application/x-amz-json-1.1", Self::Json11),
            ("application/x-amz-json-1.0", Self::Json10),
            ("application/x-www-form-urlencoded", Self::Query),
        ];
        known.iter().find(|(name, _)| essence.eq_ignore_ascii_case(name)).map(|(_, protocol)| *protocol)
    }

    /// Decodes the operation and its input.
    pub(crate) fn decode(self, headers: &HeaderMap, body: &[u8]) -> Result<Call, ApiError> {
        match self {
            Self::Json10 | Self::Json11 => json::decode(headers, body),
            Self::Query => query::decode(body),
        }
    }

    /// Encodes the output of a successful operation.
    pub(crate) fn success(
        self,
        operation: &str,
        output: &Value,
        namespace: XmlNamespace,
        id: &str,
    ) -> Response<Bytes> {
        match self {
            Self::Json10 | Self::Json11 => json::success(self.content_type(), output),
            Self::Query => query::success(operation, output, namespace, id),
        }
    }

    /// Encodes an error.
    pub(crate) fn failure(self, error: &ApiError, id: &str) -> Response<Bytes> {
        match self {
            Self::Json10 | Self::Json11 => json::failure(self.content_type(), error),
            Self::Query => query::failure(error, id),
        }
    }

    fn content_type(self) -> &'static str {
        match self {
            Self::Json10 => "application/x-amz-json-1.0",
            Self::Json11 => "application/x-amz-json-1.1",
            Self::Query => "text/xml",
        }
    }
}

fn respond(status: http::StatusCode, content_type: &'static str, body: Vec<u8>) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, http::HeaderValue::from_static(content_type));
    response
}
