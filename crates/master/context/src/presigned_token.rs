//! The bearer tokens of `aws eks get-token`: a prefix and a presigned `GetCallerIdentity` URL in base64url.

use crate::access::Requester;
use crate::{ErrorKind, MasterContext, OperationError};
use barque_model::webhook::TOKEN_PREFIX;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::collections::BTreeMap;

/// The signed header that binds a token to its audience. It is not part of the token; the verifier supplies it.
const CLUSTER_HEADER: &str = "x-k8s-aws-id";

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

impl MasterContext {
    /// Returns who signed a token for `audience`, which is the cluster name of `aws eks get-token`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with the cause if the token is malformed, invalid or older than 15 minutes.
    pub async fn verify_presigned_token(
        &self,
        token: &str,
        audience: &str,
    ) -> Result<Requester, OperationError> {
        let message = "The token is not a presigned GetCallerIdentity request.";
        let url = url(token).ok_or_else(|| OperationError::new(ErrorKind::AccessDenied, message))?;
        self.presigned_url_verifier()?.verify(&url, CLUSTER_HEADER, audience).await
    }
}

/// Returns the URL in a token, or `None` if the token is malformed. The signature is not checked.
///
/// Any host is accepted, because a client signs for AWS's unless its environment names another endpoint.
fn url(token: &str) -> Option<String> {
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
