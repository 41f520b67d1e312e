//! Validation and encoding of policy documents.

use barque_policy::{Document, PolicyKind};
use barque_service_kit::Error;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::shapes::code;

/// Everything but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Parses a submitted document. Fails with `LimitExceeded` or `MalformedPolicyDocument`.
pub(crate) fn parse(kind: PolicyKind, text: &str) -> Result<Document, Error> {
    Document::parse_as(kind, text).map_err(|error| {
        let code = if error.is_too_large() { code::LIMIT_EXCEEDED } else { code::MALFORMED_POLICY_DOCUMENT };
        Error::new(code, error.to_string())
    })
}

/// Percent-encodes a document for a response. The SDKs decode it.
pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}
