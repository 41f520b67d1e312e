//! Verifies AWS Signature Version 4.
//!
//! `scratchstack-aws-signature` builds the canonical request and compares signatures. This module reads the
//! credential scope to select the service, looks up the key, and maps failures to AWS's error names and
//! messages.
//!
//! **Invariants:** The signature is in the `Authorization` header or in the query string, never in both. It is
//! valid for 15 minutes, which `X-Amz-Expires` can only shorten.
//! `host` and every `x-amz-*` header must be signed, so that the operation cannot be swapped. The payload
//! hash is computed from the received body and never read from a header, so an unsigned payload fails
//! verification.

use std::borrow::Cow;
use std::future::ready;
use std::sync::{Arc, LazyLock};
use std::time::{SystemTime, UNIX_EPOCH};

use barque_aws_protocol::{Code, Error};
use barque_service_kit::Origin;
use bytes::Bytes;
use chrono::{DateTime, TimeDelta, Utc};
use futures::FutureExt as _;
use http::{Request, Uri, header, request};
use scratchstack_aws_signature::auth::SigV4Authenticator;
use scratchstack_aws_signature::canonical::CanonicalRequest;
use scratchstack_aws_signature::{
    GetSigningKeyRequest, GetSigningKeyResponse, SignatureError, SignatureOptions, SignedHeaderRequirements,
};

use crate::connection::origin;
use crate::credentials::{Credentials, Signer};
use crate::query_string::parameter;
use crate::signing_key::{KeyScope, SigningKeys};

/// How far the time of a signature may differ from the clock.
const VALIDITY: TimeDelta = TimeDelta::minutes(15);
/// The services that have a global endpoint on AWS, for which clients sign with [`GLOBAL_REGION`].
const GLOBAL_SERVICES: [&str; 2] = ["iam", "sts"];
const GLOBAL_REGION: &str = "us-east-1";

/// A request's credential scope, such as `AKID/20261123/us-east-1/ecs/aws4_request`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) service: String,
    access_key_id: String,
    region: String,
    /// The whole scope of a presigned request.
    presigned: Option<String>,
}

/// Parses the credential scope without verifying it. Returns `None` for an unsigned request.
pub(crate) fn scope(parts: &request::Parts) -> Result<Option<Scope>, Error> {
    let presigned = parameter(parts, "X-Amz-Credential").map(String::from);
    let credential = match (parts.headers.get(header::AUTHORIZATION), &presigned) {
        (None, None) => return Ok(None),
        (None, Some(credential)) => credential,
        (Some(_), Some(_)) => return Err(Error::new(Code::InvalidSignature, TWO_SIGNATURES)),
        (Some(authorization), None) => authorization
            .to_str()
            .map_err(|_| incomplete("The Authorization header is not printable text."))?
            .split([' ', ','])
            .find_map(|part| part.trim().strip_prefix("Credential="))
            .ok_or_else(|| incomplete("Authorization header requires 'Credential' parameter."))?,
    };
    let elements: Vec<String> = credential.split('/').take(6).map(String::from).collect();
    let Ok([access_key_id, _, region, service, _]) = <[String; 5]>::try_from(elements) else {
        return Err(incomplete(
            "Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service/term.",
        ));
    };
    Ok(Some(Scope { service, access_key_id, region, presigned }))
}

/// Verifies a request's signature at time `now` for an endpoint that serves `region`, and returns the signer.
pub(crate) async fn verify(
    parts: &request::Parts,
    body: &Bytes,
    scope: &Scope,
    region: &str,
    credentials: &Arc<dyn Credentials>,
    now: SystemTime,
) -> Result<Signer, Error> {
    let (signer, age) = verify_signature(parts, body, scope, region, credentials, now).await?;
    check_expiry(parts, age)?;
    Ok(signer)
}

/// Like [`verify`], but ignores `X-Amz-Expires` and also returns the age of the signature.
pub(crate) async fn verify_signature(
    parts: &request::Parts,
    body: &Bytes,
    scope: &Scope,
    region: &str,
    credentials: &Arc<dyn Credentials>,
    now: SystemTime,
) -> Result<(Signer, TimeDelta), Error> {
    let is_global = scope.region == GLOBAL_REGION && GLOBAL_SERVICES.contains(&scope.service.as_str());
    if scope.region != region && !is_global {
        return Err(wrong_region(&scope.region, region));
    }
    let id = &scope.access_key_id;
    let head = signed_head(parts);
    let now = to_datetime(now);
    let header = |name| head.headers.get(name).map(|value| value.to_str().unwrap_or_default().to_owned());
    let token = match scope.presigned {
        Some(_) => parameter(parts, "X-Amz-Security-Token").map(String::from),
        None => header(SESSION_TOKEN),
    };
    let key = match &token {
        Some(token) => credentials.find_session(id, token),
        None => credentials.find(id).await.map_err(|error| {
            tracing::warn!(%error, "failed to look up the access key of a request");
            Error::new(Code::Internal, error.to_string())
        })?,
    };
    let caller = key.as_ref().map(|key| key.caller.clone());
    let session_token = token.clone();
    let key = key.map(|key| Key { id: id.clone(), secret: key.secret, token });
    let mut signing_key = tower::service_fn(move |request| ready(signing_key(&request, key.as_ref())));
    let host = header(header::HOST.as_str()).unwrap_or_default();
    let Origin { source, is_tls: is_encrypted } = origin(&parts.extensions);
    let is_tls = is_encrypted || header("x-forwarded-proto").is_some_and(|scheme| scheme == "https");
    let authenticator = authenticator(head, body.clone(), scope).map_err(to_api_error)?;
    // The library awaits only the key, which is already available, so its future completes on the first poll.
    authenticator
        .validate_signature(&scope.region, &scope.service, now, VALIDITY, &mut signing_key)
        .now_or_never()
        .ok_or_else(|| Error::new(Code::Internal, "The signature could not be verified."))?
        .map_err(to_api_error)?;
    let caller = caller.ok_or_else(unknown_key)?;
    let signer =
        Signer { caller, access_key_id: id.clone(), session_token, host, is_tls, source, is_encrypted };
    Ok((signer, now - authenticator.request_timestamp()))
}

fn authenticator(
    head: request::Parts,
    body: Bytes,
    scope: &Scope,
) -> Result<SigV4Authenticator, SignatureError> {
    let (canonical, ..) = CanonicalRequest::from_request_parts(head, body, SignatureOptions::default())?;
    let mut parameters = canonical.get_auth_parameters(&SIGNED_HEADERS)?;
    // The library leaves the slashes of a scope in the query string percent-encoded.
    if let Some(credential) = &scope.presigned {
        parameters.builder.credential(credential.clone());
    }
    canonical.get_authenticator_from_auth_parameters(parameters)
}

/// Checks the age of a signature against `X-Amz-Expires`.
fn check_expiry(parts: &request::Parts, age: TimeDelta) -> Result<(), Error> {
    let Some(expires) = parameter(parts, "X-Amz-Expires") else { return Ok(()) };
    let expires_s: u32 =
        expires.parse().map_err(|_| incomplete("X-Amz-Expires must be a number of seconds."))?;
    if age.num_seconds() <= i64::from(expires_s) {
        return Ok(());
    }
    let message = format!("Signature expired: the request was valid for {expires_s} seconds.");
    Err(Error::new(Code::InvalidSignature, message))
}

fn incomplete(message: &str) -> Error {
    Error::new(Code::IncompleteSignature, message)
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
fn signed_head(parts: &request::Parts) -> request::Parts {
    let mut request = Request::new(());
    *request.method_mut() = parts.method.clone();
    *request.uri_mut() = signed_uri(&parts.uri);
    *request.headers_mut() = parts.headers.clone();
    let host = parts.uri.authority().and_then(|host| host.as_str().parse().ok());
    if let Some(host) = host.filter(|_| !parts.headers.contains_key(header::HOST)) {
        request.headers_mut().insert(header::HOST, host);
    }
    request.into_parts().0
}

/// Returns the URI to verify. Clients percent-encode the path a second time for the signature. The library only
/// normalizes existing escapes, and reads `+` as a space.
fn signed_uri(uri: &Uri) -> Uri {
    if !uri.path().contains(['%', '+']) {
        return uri.clone();
    }
    let path = uri.path().replace('%', "%25").replace('+', "%2B");
    let target = uri.query().map_or_else(|| path.clone(), |query| format!("{path}?{query}"));
    // A URI that has become too long is verified as it is.
    target.parse().unwrap_or_else(|_| uri.clone())
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Returns AWS's error, followed by the two ways to resolve it. Other regions are not served, because every ARN
/// contains the region.
fn wrong_region(signed: &str, served: &str) -> Error {
    let signed = barque_aws_protocol::validate::path::truncate(signed, REGION_BYTES_MAX);
    let message = format!(
        "Credential should be scoped to a valid region, not '{signed}'. This endpoint serves '{served}': set \
         the client's region to it (AWS_REGION={served}), or start a new installation with \
         `barque init --region {signed}` or `barque dev --region {signed} --data-dir DIR`."
    );
    Error::new(Code::InvalidSignature, message)
}

fn unknown_key() -> Error {
    Error::new(Code::UnrecognizedClient, UNKNOWN_KEY)
}

/// The credentials that were looked up for a request.
struct Key {
    id: String,
    secret: String,
    /// The session token, without which temporary credentials are invalid.
    token: Option<String>,
}

static SIGNING_KEYS: LazyLock<SigningKeys> = LazyLock::new(SigningKeys::default);

/// Returns the signing key for `request` if `key` matches its access key ID and session token.
fn signing_key(request: &GetSigningKeyRequest, key: Option<&Key>) -> Result<GetSigningKeyResponse, BoxError> {
    let secret = key
        .filter(|key| key.id == request.access_key() && key.token.as_deref() == request.session_token())
        .map(|key| &key.secret)
        .ok_or_else(|| SignatureError::InvalidClientTokenId(UNKNOWN_KEY.to_owned()))?;
    let signing_key = SIGNING_KEYS.get(KeyScope {
        secret: secret.clone(),
        date: request.request_date(),
        region: request.region().to_owned(),
        service: request.service().to_owned(),
    })?;
    Ok(GetSigningKeyResponse::builder().signing_key(signing_key).build()?)
}

/// Maximum length of a client's region in an error message.
const REGION_BYTES_MAX: usize = 64;
const SESSION_TOKEN: &str = "x-amz-security-token";
const TWO_SIGNATURES: &str = "The request carries more than one signature.";
const UNKNOWN_KEY: &str = "The security token included in the request is invalid.";

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum is non-exhaustive")]
fn to_api_error(error: SignatureError) -> Error {
    let message = match error.to_string() {
        message if message.is_empty() => TWO_SIGNATURES.to_owned(),
        message => message,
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
        _ => return Error::new(Code::Internal, "The signature could not be verified."),
    };
    Error::new(code, message)
}

fn to_datetime(now: SystemTime) -> DateTime<Utc> {
    let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs())
        .ok()
        .and_then(|seconds| DateTime::from_timestamp(seconds, since.subsec_nanos()))
        .unwrap_or_default()
}
