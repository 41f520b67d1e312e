//! The query string, which carries the signature of a presigned request and the parameters of an awsQuery call.

use std::borrow::Cow;

use bytes::Bytes;
use http::request::Parts;
use percent_encoding::percent_decode_str;

use crate::protocol::Protocol;

/// The prefix of the parameters that belong to the signature.
const SIGNATURE_PREFIX: &str = "X-Amz-";

/// Returns the first value of a parameter, decoded.
pub(crate) fn parameter<'a>(parts: &'a Parts, name: &str) -> Option<Cow<'a, str>> {
    // Escaping a name does not change the signature, so it must not hide the parameter.
    let mut pairs = pairs(parts).filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, _)| percent_decode_str(key).eq(name.bytes()))?;
    Some(percent_decode_str(value).decode_utf8_lossy())
}

/// Detects the protocol of a request. An awsQuery call without a body has no content type.
pub(crate) fn protocol(parts: &Parts) -> Option<Protocol> {
    Protocol::detect(&parts.headers).or_else(|| parameter(parts, "Action").map(|_| Protocol::Query))
}

/// Returns the encoded input of a call. For a form, it includes the parameters in the query string.
pub(crate) fn input(protocol: Option<Protocol>, parts: &Parts, body: Bytes) -> Bytes {
    if !protocol.is_some_and(Protocol::is_form) || parts.uri.query().is_none() {
        return body;
    }
    let own = pairs(parts).filter(|pair| !pair.starts_with(SIGNATURE_PREFIX)).map(str::as_bytes);
    own.chain([body.as_ref()]).collect::<Vec<_>>().join(&b'&').into()
}

fn pairs(parts: &Parts) -> impl Iterator<Item = &str> {
    parts.uri.query().unwrap_or_default().split('&')
}
