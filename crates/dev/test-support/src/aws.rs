//! Signs AWS requests, and sends them to a router.

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use http_body_util::BodyExt as _;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tower::ServiceExt as _;

/// The example key from AWS's documentation.
pub const KEY: &str = "AKIAIOSFODNN7EXAMPLE";

/// The secret of [`KEY`].
pub const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

/// The account of [`KEY`].
pub const ACCOUNT: &str = "123456789012";

/// The prefix of `X-Amz-Target` for ECS.
pub const ECS_TARGET: &str = "AmazonEC2ContainerServiceV20141113";

/// 2026-11-23T12:00:00Z, when the recorded requests were signed.
pub fn recorded_at() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_795_435_200)
}

/// Builds a call of `operation`, signed with the example key at [`recorded_at`].
pub fn signed(operation: &str, body: impl Into<Vec<u8>>) -> Request<Body> {
    signed_as("application/x-amz-json-1.1", &format!("{ECS_TARGET}.{operation}"), body.into())
}

/// Builds a signed request with any content type and target.
pub fn signed_as(content_type: &str, target: &str, body: Vec<u8>) -> Request<Body> {
    signed_with((KEY, SECRET), content_type, target, body)
}

/// Builds a request signed with any key, given as ID and secret.
pub fn signed_with(key: (&str, &str), content_type: &str, target: &str, body: Vec<u8>) -> Request<Body> {
    signed_in_session(key, None, (content_type, target), body)
}

/// Builds a signed request with an optional session token.
pub fn signed_in_session(
    key: (&str, &str),
    token: Option<&str>,
    headers: (&str, &str),
    body: Vec<u8>,
) -> Request<Body> {
    signed_for("ecs", key, token, headers, body)
}

/// Builds a request for any signing name. `content_type` and `target` are the values of those headers.
pub fn signed_for(
    service: &str,
    (id, secret): (&str, &str),
    token: Option<&str>,
    (content_type, target): (&str, &str),
    body: Vec<u8>,
) -> Request<Body> {
    let host = "127.0.0.1:7030";
    let date = "20261123T120000Z";
    let mut names = "content-type;host;x-amz-date;x-amz-target";
    let mut session = String::new();
    if let Some(token) = token {
        names = "content-type;host;x-amz-date;x-amz-security-token;x-amz-target";
        session = format!("x-amz-security-token:{token}\n");
    }
    let canonical = format!(
        "POST\n/\n\ncontent-type:{content_type}\nhost:{host}\nx-amz-date:{date}\n{session}x-amz-target:{target}\n\n{names}\n{}",
        hex::encode(Sha256::digest(&body))
    );
    let scope = format!("20261123/us-east-1/{service}/aws4_request");
    let to_sign =
        format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{}", hex::encode(Sha256::digest(canonical.as_bytes())));
    let mut key = format!("AWS4{secret}").into_bytes();
    for part in scope.split('/') {
        key = hmac(&key, part.as_bytes());
    }
    let signature = hex::encode(hmac(&key, to_sign.as_bytes()));
    let request = Request::post("/").header("content-type", content_type);
    let request =
        token.into_iter().fold(request, |request, token| request.header("x-amz-security-token", token));
    request
        .header("host", host)
        .header("x-amz-date", date)
        .header("x-amz-target", target)
        .header(
            "authorization",
            format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}"),
        )
        .body(Body::from(body))
        .expect("the parts are well formed")
}

/// Computes HMAC-SHA256 (RFC 2104) for keys of at most one block, which covers signing keys.
fn hmac(key: &[u8], message: &[u8]) -> Vec<u8> {
    let pad =
        |byte: u8| -> Vec<u8> { (0..64).map(|at| key.get(at).copied().unwrap_or_default() ^ byte).collect() };
    let inner = Sha256::digest([pad(0x36).as_slice(), message].concat());
    Sha256::digest([pad(0x5c).as_slice(), inner.as_slice()].concat()).to_vec()
}

/// Sends `request` and returns the status, whether the response had a request ID, and the body with that ID
/// masked.
pub async fn send(router: Router, request: Request<Body>) -> (u16, bool, String) {
    let response = router.oneshot(request).await.expect("the router cannot fail");
    let (parts, body) = response.into_parts();
    let body = body.collect().await.expect("the body is in memory").to_bytes();
    let id = parts.headers.get("x-amzn-requestid").and_then(|id| id.to_str().ok()).unwrap_or_default();
    let body = String::from_utf8_lossy(&body).replace(if id.is_empty() { "\0" } else { id }, "[request id]");
    (parts.status.as_u16(), id.len() == 36, body)
}

/// Sends `request` and formats the status and body as one line, for snapshots.
pub async fn send_formatted(router: Router, request: Request<Body>) -> String {
    let (status, id, body) = send(router, request).await;
    assert!(id, "response has no request ID: {body}");
    format!("{status} {body}")
}

/// Formats a document with one member per line, for snapshots.
pub fn lines(document: &Value) -> String {
    let members = document.as_object().expect("the document is an object").iter();
    members.map(|(name, value)| format!("{name}: {value}\n")).collect()
}
