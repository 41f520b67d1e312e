//! The validation of a request's head.

use crate::body::RequestBody;
use crate::error::aws_status;
use crate::server::framing::{RawHead, is_refused};
use http::header::{CONTENT_TYPE, HOST, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, Uri, Version};
use http_body::Body as _;
use std::borrow::Cow;

/// The limit of the request line and of each header.
const LINE_BYTES_MAX: usize = 16 << 10;
const HEAD_BYTES_MAX: usize = 64 << 10;
const FORWARDED_ADDRESSES_MAX: usize = 30;

/// A request whose head has been parsed.
pub(crate) struct Request {
    pub(crate) head: Parts,
    pub(crate) raw: Option<Box<RawHead>>,
    pub(crate) host: Host,
    pub(crate) body: RequestBody,
    /// The value of `X-Amzn-Trace-Id`, or empty.
    pub(crate) trace_id: Vec<u8>,
    /// Why another parser could see a different end of the request, in the terms of AWS's access logs.
    pub(crate) ambiguity: Option<&'static str>,
    /// Whether a target may have received the head.
    pub(crate) is_sent: bool,
    has_body: bool,
}

impl Request {
    pub(crate) fn new(head: Parts, host: Host, body: RequestBody) -> Self {
        let has_body = !body.is_end_stream();
        Self { head, raw: None, host, body, trace_id: Vec::new(), ambiguity: None, is_sent: false, has_body }
    }

    /// Checks the head, sets `ambiguity`, and returns the head's size in bytes.
    pub(crate) fn validate(&mut self) -> Result<usize, StatusCode> {
        let Parts { method, headers, version, .. } = &self.head;
        if method == Method::TRACE {
            return Err(StatusCode::METHOD_NOT_ALLOWED);
        }
        let target = self.target();
        let mut size = method.as_str().len() + target.len() + "  HTTP/1.1\r\n\r\n".len();
        let is_valid_target = target.starts_with(['/', '?']) || (target == "*" && method == Method::OPTIONS);
        if method == Method::CONNECT || !is_valid_target || size > LINE_BYTES_MAX {
            return Err(StatusCode::BAD_REQUEST);
        }
        let mut encodings = 0;
        let mut addresses = 0;
        let mut ambiguity = None;
        for (name, value) in headers {
            let line_size = name.as_str().len() + value.len() + ": \r\n".len();
            size += line_size;
            if line_size > LINE_BYTES_MAX || size > HEAD_BYTES_MAX {
                return Err(StatusCode::BAD_REQUEST);
            }
            match name.as_str() {
                "transfer-encoding" if value.as_bytes().eq_ignore_ascii_case(b"chunked") => encodings += 1,
                "transfer-encoding" => return Err(StatusCode::BAD_REQUEST),
                "transfer_encoding" | "content_length" => ambiguity = Some("SuspiciousHeader"),
                "x-forwarded-for" => addresses += list_items(value.as_bytes()).count(),
                _ => {}
            }
        }
        if encodings > 1 {
            return Err(StatusCode::BAD_REQUEST);
        }
        if addresses > FORWARDED_ADDRESSES_MAX {
            return Err(aws_status(463));
        }
        if self.raw.as_ref().is_some_and(|raw| raw.has_both_framing_headers) {
            ambiguity = Some("BothTeClPresent");
        } else if self.has_body
            // An HTTP/2 client may end a request without content in a separate, empty frame.
            && (*version != Version::HTTP_2 || self.body.size_hint().exact() != Some(0))
            && matches!(*method, Method::GET | Method::HEAD)
        {
            ambiguity = Some(if headers.contains_key(TRANSFER_ENCODING) {
                "UndefinedTransferEncodingSemantics"
            } else {
                "UndefinedContentLengthSemantics"
            });
        }
        self.ambiguity = ambiguity;
        Ok(size)
    }

    /// Returns the path and query as the client sent them, even if they are not a valid URI.
    pub(crate) fn raw_target(&self) -> &[u8] {
        let raw = self.raw.as_ref().and_then(|raw| raw.target.split(|byte| *byte == b'#').next());
        raw.filter(|target| target.starts_with(b"/")).unwrap_or(self.target().as_bytes())
    }

    /// Returns the path and query. After an authority, the path can be empty.
    pub(crate) fn target(&self) -> &str {
        self.head.uri.path_and_query().map_or("", |target| target.as_str())
    }

    /// Returns whether sending the request twice has the same effect as sending it once.
    pub(crate) fn is_replayable(&self) -> bool {
        !self.has_body && self.head.method.is_idempotent()
    }

    /// Returns whether the request opens a WebSocket. Other upgrades are not forwarded: a tunnel such as `h2c` would
    /// carry requests past the rules.
    pub(crate) fn is_websocket(&self) -> bool {
        self.head
            .headers
            .get(UPGRADE)
            .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"websocket"))
            && self.head.version == Version::HTTP_11
            && self.head.method == Method::GET
            && !self.has_body
    }

    pub(crate) fn is_grpc(&self) -> bool {
        let suffix = |value: &HeaderValue| {
            matches!(value.as_bytes().strip_prefix(b"application/grpc"), Some([] | [b'+' | b';', ..]))
        };
        self.head.version == Version::HTTP_2 && self.head.headers.get(CONTENT_TYPE).is_some_and(suffix)
    }
}

/// Replaces the placeholders in a URI, with percent-encoded bytes if it would otherwise be invalid. Returns whether the
/// result is valid.
pub(crate) fn restore_uri(head: &mut Parts, raw: &RawHead) -> bool {
    if raw.target.is_empty() {
        return true;
    }

    let encode =
        |byte: &u8| if is_refused(*byte) { format!("%{byte:02X}") } else { char::from(*byte).into() };
    let encoded = || Uri::try_from(raw.target.iter().map(encode).collect::<String>());
    Uri::try_from(raw.target.as_slice()).or_else(|_| encoded()).map(|uri| head.uri = uri).is_ok()
}

/// Returns the items of a comma-separated header value.
pub(crate) fn list_items(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii)
}

/// The host that a request names. Rules and targets see the same one.
#[derive(Default)]
pub(crate) struct Host {
    text: String,
    name_length: usize,
}

impl Host {
    /// Returns the URI's authority or the `Host` header. It is empty for an HTTP/1.0 request with neither, and `None`
    /// if it is missing, repeated or malformed.
    pub(crate) fn of(head: &Parts) -> Option<Self> {
        let mut headers = head.headers.get_all(HOST).iter();
        match (head.uri.authority(), headers.next(), headers.next()) {
            (_, _, Some(_)) => None,
            (Some(authority), _, _) => Self::parse(authority.as_str()),
            (None, Some(header), _) => Self::parse(header.to_str().ok()?),
            (None, None, _) => (head.version == Version::HTTP_10).then(Self::default),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (name_length, is_valid) = if let Some(literal) = text.strip_prefix('[') {
            let (address, _) = literal.split_once(']')?;
            (address.len() + 2, address.parse::<std::net::Ipv6Addr>().is_ok())
        } else {
            let length =
                text.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(byte)).count();
            (length, length > 0)
        };
        let is_valid_port = match &text.as_bytes()[name_length..] {
            [] => true,
            [b':', digits @ ..] => digits.iter().all(u8::is_ascii_digit),
            _ => false,
        };
        (is_valid && is_valid_port).then(|| Self { text: text.to_owned(), name_length })
    }

    /// Returns the name and the port, if any, as the client sent them.
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn name(&self) -> &str {
        &self.text[..self.name_length]
    }

    /// Returns the name in lower case, without a trailing dot.
    pub(crate) fn canonical_name(&self) -> Cow<'_, str> {
        let name = self.name().trim_end_matches('.');
        if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
            name.to_ascii_lowercase().into()
        } else {
            name.into()
        }
    }
}
