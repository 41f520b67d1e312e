//! Verifies AWS Signature Version 4.
//!
//! `scratchstack-aws-signature` builds the canonical request and compares signatures. This module reads the
//! credential scope to select the service, looks up the key, and maps failures to AWS's error names and
//! messages.
//!
//! **Invariants:** Only the `Authorization` header is used; a signature in the query string is not accepted.
//! `host` and every `x-amz-*` header must be signed, so that the operation cannot be swapped. The payload
//! hash is computed from the received body and never read from a header, so an unsigned payload fails
//! verification.

use std::borrow::Cow;
use std::future::ready;
use std::str::FromStr as _;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use barque_identity::{Caller as TlsCaller, Peer};
use bytes::Bytes;
use chrono::{DateTime, Utc};
use futures::FutureExt as _;
use http::{HeaderMap, Request, header, request};
use scratchstack_aws_signature::{
    GetSigningKeyRequest, GetSigningKeyResponse, KSecretKey, SignatureError, SignatureOptions,
    SignedHeaderRequirements, sigv4_validate_request,
};

use crate::connection::OverTls;
use crate::credentials::{Credentials, SECRET_ACCESS_KEY_LENGTH, Signer};
use crate::error::{ApiError, Code};

/// A request's credential scope, such as `AKID/20261123/us-east-1/ecs/aws4_request`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Scope<'a> {
    pub(crate) access_key_id: &'a str,
    pub(crate) region: &'a str,
    pub(crate) service: &'a str,
}

/// Parses the credential scope without verifying it.
pub(crate) fn scope(headers: &HeaderMap) -> Result<Scope<'_>, ApiError> {
    let Some(authorization) = headers.get(header::AUTHORIZATION) else {
        return Err(ApiError::new(Code::MissingAuthenticationToken, "Missing Authentication Token"));
    };
    let incomplete = |message: &str| ApiError::new(Code::IncompleteSignature, message);
    let text =
        authorization.to_str().map_err(|_| incomplete("The Authorization header is not printable text."))?;
    let credential = text
        .split([' ', ','])
        .find_map(|part| part.trim().strip_prefix("Credential="))
        .ok_or_else(|| incomplete("Authorization header requires 'Credential' parameter."))?;
    let parts: Vec<&str> = credential.split('/').collect();
    let [access_key_id, _, region, service, _] = parts.as_slice() else {
        return Err(incomplete(
            "Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service/term.",
        ));
    };
    Ok(Scope { access_key_id, region, service })
}

/// Verifies a request's signature for `service` in `region` at time `now`, and returns the signer.
pub(crate) async fn verify(
    parts: &request::Parts,
    body: &Bytes,
    region: &str,
    service: &str,
    credentials: &Arc<dyn Credentials>,
    now: SystemTime,
) -> Result<Signer, ApiError> {
    let Scope { access_key_id: id, region: signed_region, .. } = scope(&parts.headers)?;
    if signed_region != region {
        return Err(wrong_region(signed_region, region));
    }
    let token = parts.headers.get(SESSION_TOKEN).map(|token| token.to_str().unwrap_or_default().to_owned());
    let key = match &token {
        Some(token) => credentials.find_session(id, token),
        None => credentials.find(id).await.map_err(|error| {
            tracing::warn!(%error, "failed to look up the access key of a request");
            ApiError::new(Code::Internal, error.to_string())
        })?,
    };
    let caller = key.as_ref().map(|key| key.caller.clone());
    let session_token = token.clone();
    let key = key.map(|key| Key { id: id.to_owned(), secret: key.secret, token });
    let mut signing_key = tower::service_fn(move |request| ready(signing_key(&request, key.as_ref())));
    let (signed, now) = (signed_request(parts, body.clone()), to_datetime(now));
    let header = |name| signed.headers().get(name).and_then(|value| value.to_str().ok());
    let host = header(header::HOST.as_str()).unwrap_or_default().to_owned();
    let peer = parts.extensions.get::<Peer>();
    // Agents proxy their containers' requests over their own authenticated TLS connections.
    let is_from_agent = peer.is_some_and(|peer| matches!(peer.caller, TlsCaller::Authenticated(_)));
    let is_encrypted = is_from_agent || parts.extensions.get::<OverTls>().is_some();
    let is_tls = is_encrypted || header("x-forwarded-proto") == Some("https");
    let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
    let options = SignatureOptions::default();
    // The library awaits only the key, which is already available, so its future completes on the first poll.
    sigv4_validate_request(signed, region, service, &mut signing_key, now, &SIGNED_HEADERS, options)
        .now_or_never()
        .ok_or_else(|| ApiError::new(Code::Internal, "The signature could not be verified."))?
        .map_err(to_api_error)?;
    let caller = caller.ok_or_else(unknown_key)?;
    Ok(Signer { caller, access_key_id: id.to_owned(), session_token, host, is_tls, source, is_encrypted })
}

/// Requires all `x-amz-*` headers to be signed. The library itself requires `host`.
static SIGNED_HEADERS: AwsHeaders = AwsHeaders;

struct AwsHeaders;

impl SignedHeaderRequirements for AwsHeaders {
    fn always_present(&self) -> &[Cow<'_, str>] {
        &[]
    }

    fn if_in_request(&self) -> &[Cow<'_, str>] {
        &[]
    }

    fn prefixes(&self) -> &[Cow<'_, str>] {
        const PREFIXES: &[Cow<'static, str>] = &[Cow::Borrowed("x-amz-")];
        PREFIXES
    }
}

/// Builds the request to verify. HTTP/2 carries the host only in the URI, so it is copied to a header.
fn signed_request(parts: &request::Parts, body: Bytes) -> Request<Bytes> {
    let mut request = Request::new(body);
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = parts.uri.clone();
    *request.headers_mut() = parts.headers.clone();
    let host = parts.uri.authority().and_then(|host| host.as_str().parse().ok());
    if let Some(host) = host.filter(|_| !parts.headers.contains_key(header::HOST)) {
        request.headers_mut().insert(header::HOST, host);
    }
    request
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Returns AWS's error, followed by the two ways to resolve it. Other regions are not served, because every ARN
/// contains the region.
fn wrong_region(signed: &str, served: &str) -> ApiError {
    let signed = crate::validate::path::truncate(signed, REGION_BYTES_MAX);
    let message = format!(
        "Credential should be scoped to a valid region, not '{signed}'. This endpoint serves '{served}': set \
         the client's region to it (AWS_REGION={served}), or start a new installation with \
         `barque dev --region {signed} --data-dir DIR`."
    );
    ApiError::new(Code::InvalidSignature, message)
}

fn unknown_key() -> ApiError {
    ApiError::new(Code::UnrecognizedClient, UNKNOWN_KEY)
}

/// The credentials that were looked up for a request.
struct Key {
    id: String,
    secret: String,
    /// The session token, without which temporary credentials are invalid.
    token: Option<String>,
}

/// Derives the signing key for `request` if `key` matches its access key ID and session token.
fn signing_key(request: &GetSigningKeyRequest, key: Option<&Key>) -> Result<GetSigningKeyResponse, BoxError> {
    let secret = key
        .filter(|key| key.id == request.access_key() && key.token.as_deref() == request.session_token())
        .map(|key| &key.secret)
        .ok_or_else(|| SignatureError::InvalidClientTokenId(UNKNOWN_KEY.to_owned()))?;
    let secret = KSecretKey::<{ 4 + SECRET_ACCESS_KEY_LENGTH }>::from_str(secret)?;
    let signing_key = secret.to_ksigning(request.request_date(), request.region(), request.service());
    Ok(GetSigningKeyResponse::builder().signing_key(signing_key).build()?)
}

/// Maximum length of a client's region in an error message.
const REGION_BYTES_MAX: usize = 64;
const SESSION_TOKEN: &str = "x-amz-security-token";
const UNKNOWN_KEY: &str = "The security token included in the request is invalid.";

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum is non-exhaustive")]
fn to_api_error(error: BoxError) -> ApiError {
    let message = match error.to_string() {
        message if message.is_empty() => "The request carries more than one signature.".to_owned(),
        message => message,
    };
    let Some(error) = error.downcast_ref::<SignatureError>() else {
        return ApiError::new(Code::Internal, "The signature could not be verified.");
    };
    let code = match error {
        SignatureError::MissingAuthenticationToken(_) => Code::MissingAuthenticationToken,
        SignatureError::InvalidClientTokenId(_) | SignatureError::ExpiredToken(_) => Code::UnrecognizedClient,
        SignatureError::IncompleteSignature(_) => Code::IncompleteSignature,
        SignatureError::SignatureDoesNotMatch(_)
        | SignatureError::InvalidURIPath(_)
        | SignatureError::MalformedQueryString(_)
        | SignatureError::InvalidBodyEncoding(_)
        | SignatureError::InvalidContentType(_)
        | SignatureError::InvalidRequestMethod(_) => Code::InvalidSignature,
        // Treat any other variant, including future ones, as a server fault.
        _ => return ApiError::new(Code::Internal, "The signature could not be verified."),
    };
    ApiError::new(code, message)
}

fn to_datetime(now: SystemTime) -> DateTime<Utc> {
    let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs())
        .ok()
        .and_then(|seconds| DateTime::from_timestamp(seconds, since.subsec_nanos()))
        .unwrap_or_default()
}
