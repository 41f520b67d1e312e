//! The bearer tokens of `aws eks get-token`: a prefix and a presigned `GetCallerIdentity` URL in base64url.

use barque_model::webhook::TOKEN_PREFIX;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::collections::BTreeMap;

/// The signed header that binds a token to a cluster. It is not part of the token; the verifier supplies it.
pub(super) const CLUSTER_HEADER: &str = "x-k8s-aws-id";

/// The parameters that a token may have, each at most once.
const PARAMETERS: [&str; 9] = [
    "Action",
    "Version",
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Security-Token",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
];

/// Returns the URL in a token, or `None` if the token is malformed. The signature is not checked.
///
/// Any host is accepted, because a client signs for AWS's unless its environment names another endpoint.
pub(super) fn url(token: &str) -> Option<String> {
    let encoded = token.strip_prefix(TOKEN_PREFIX)?.trim_end_matches('=');
    let url = String::from_utf8(URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?;
    let mut parameters = BTreeMap::new();
    for pair in url.split_once('?')?.1.split('&') {
        let (name, value) = pair.split_once('=').filter(|(name, _)| PARAMETERS.contains(name))?;
        if parameters.insert(name, value).is_some() {
            return None;
        }
    }
    (parameters.get("Action") == Some(&"GetCallerIdentity") && !url.contains('#')).then_some(url)
}
