//! Authenticates the requests for pages, and builds their [`Context`].

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use barque_identity::{CallerLimiter, CallerPermit, ConnectionSlot};
use barque_operations::access::Requester;
use barque_operations::{Consistency, ErrorKind, OperationError};
use barque_proto::control::v1::{GetStatusRequest, GetStatusResponse};
use barque_service_kit::Origin;
use futures::TryStreamExt;
use http::request::Parts;
use http::{HeaderMap, StatusCode, header};
use sha2::{Digest, Sha256};

use crate::api::{Api, ApiError};
use crate::context::{Context, Site};
use crate::security::{self, Peers};
use crate::ui::Page;
use crate::url::{Parameters, Url};
use crate::{Console, sign_in};

pub(crate) const CSRF_FIELD: &str = "csrf";
/// The header with which the script marks a live update.
const REFRESH_HEADER: &str = "barque-refresh";

/// Fits a task definition of ECS's maximum size, 64 KiB, even if every byte is percent-encoded.
pub(crate) const FORM_BYTES_MAX: usize = 256 << 10;
/// How much of an oversized form is read and discarded. Closing the connection instead would make a client that is
/// still writing fail without the response.
const DISCARDED_BYTES_MAX: usize = 8 << 20;
const FORM_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of a whole request, including its wait for a turn.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(45);
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Without a quorum only stale reads can succeed, and the others must not delay the page.
const NO_QUORUM_READ_TIMEOUT: Duration = Duration::from_millis(300);

/// A verified session.
pub(crate) struct Session {
    pub(crate) secret: String,
    pub(crate) requester: Requester,
}

/// Returns a hexadecimal digest of `secret` that is specific to `purpose`.
pub(crate) fn digest(purpose: &str, secret: &str) -> String {
    hex::encode(Sha256::digest(format!("{purpose}/{secret}")))
}

/// Counts a request against `limiter` for as long as the permit lives.
pub(crate) fn admit(limiter: &CallerLimiter, source: Option<IpAddr>) -> Result<CallerPermit, OperationError> {
    let message = "Too many requests are in progress. Try again in a few seconds.";
    limiter.try_acquire(source).ok_or_else(|| OperationError::new(ErrorKind::Throttled, message))
}

pub(crate) fn find_cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines =
        headers.get_all(header::COOKIE).iter().filter_map(|line| std::str::from_utf8(line.as_bytes()).ok());
    let mut cookies = lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
    cookies.find(|(own, _)| *own == name).map(|(_, value)| value)
}

impl Console {
    pub(crate) fn has_quorum(&self) -> bool {
        self.operations.replica().consensus().is_ready()
    }

    pub(crate) fn cookie<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        find_cookie(headers, &self.cookie_name)
    }

    /// Verifies the session cookie. Reads use the local state, so that the console works without a quorum.
    pub(crate) async fn session(&self, parts: &Parts) -> Result<Option<Session>, OperationError> {
        let Some(secret) = self.cookie(&parts.headers) else { return Ok(None) };
        let find = |consistency| barque_control::console::authenticate(&self.operations, secret, consistency);
        let Origin { source, is_tls } = parts.extensions.get().copied().unwrap_or_default();
        let mut found = find(Consistency::Stale).await?;
        // Another master may just have created or ended the session.
        if found.is_none() || !parts.method.is_safe() {
            let _permit = admit(if found.is_some() { &self.signed_in } else { &self.anonymous }, source)?;
            found = find(Consistency::Linearizable).await?;
        }
        let Some(requester) = found else { return Ok(None) };
        if let Some(slot) = parts.extensions.get::<ConnectionSlot>() {
            slot.mark_authenticated();
        }
        Ok(Some(Session { secret: secret.to_owned(), requester: Requester { source, is_tls, ..requester } }))
    }

    async fn context(&self, parts: &Parts, session: Session, form: Parameters) -> Context {
        let has_quorum = self.has_quorum();
        let timeout = match (parts.method.is_safe(), has_quorum) {
            (false, _) => barque_control::CALL_TIMEOUT,
            (true, true) => READ_TIMEOUT,
            (true, false) => NO_QUORUM_READ_TIMEOUT,
        };
        let (principal, _) = self.operations.identify(&session.requester.principal);
        let api = Api { routes: self.api.clone(), requester: session.requester, timeout };
        let status = api.masters().get_status(GetStatusRequest { stale: true }).await;
        let status = status.map(tonic::Response::into_inner).map_err(Into::into);
        let host = security::host(&parts.headers, &parts.uri);
        let site = Site {
            region: self.operations.scope().region.clone(),
            master: status
                .as_ref()
                .map_or("the master", |status: &GetStatusResponse| &status.answered_by)
                .to_owned(),
            peers: status.as_ref().map(|status| peers(status, host)).unwrap_or_default(),
            principal,
            has_quorum,
            status,
        };
        Context {
            api,
            url: Url::of_request(&parts.uri),
            stale: parts.method.is_safe() && (!has_quorum || parts.headers.contains_key(REFRESH_HEADER)),
            now_ms: self.operations.replica().wall_clock().0,
            site: Arc::new(site),
            form,
            csrf_token: digest(CSRF_FIELD, &session.secret),
        }
    }
}

/// Returns the names and addresses of the other masters. Those on this master's machine get the host name that the
/// browser uses, for which it has the cookie.
fn peers(status: &GetStatusResponse, request_host: &str) -> Vec<(String, String)> {
    let own = status.masters.iter().find(|master| master.name == status.answered_by);
    let own_host = own.and_then(|own| own.aws.rsplit_once(':')).map(|(host, _)| host);
    let request_host = request_host.rsplit_once(':').map_or(request_host, |(host, _)| host);
    let others = status.masters.iter().filter(|master| master.name != status.answered_by);
    others
        .filter_map(|master| {
            let (host, port) = master.aws.rsplit_once(':')?;
            let host = if Some(host) == own_host { request_host } else { host };
            Some((master.name.clone(), format!("{host}:{port}")))
        })
        .collect()
}

/// Why a request has no form.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FormError {
    #[error("The form is larger than {} KiB, so nothing was done. Go back and shorten it.", .0 >> 10)]
    TooLarge(usize),
    #[error("The form is incomplete or is not UTF-8.")]
    Unreadable,
}

/// Reads a form whose encoding has at most `bytes_max` bytes.
pub(crate) async fn read_form(body: Body, bytes_max: usize) -> Result<Parameters, FormError> {
    let read = tokio::time::timeout(FORM_TIMEOUT, read_body(body, bytes_max));
    let bytes = read.await.map_err(|_| FormError::Unreadable)??;
    std::str::from_utf8(&bytes).map(Parameters::parse).map_err(|_| FormError::Unreadable)
}

async fn read_body(body: Body, bytes_max: usize) -> Result<Vec<u8>, FormError> {
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    let mut size_bytes = 0;

    while size_bytes <= DISCARDED_BYTES_MAX
        && let Some(chunk) = chunks.try_next().await.map_err(|_| FormError::Unreadable)?
    {
        size_bytes += chunk.len();
        if size_bytes <= bytes_max {
            bytes.extend_from_slice(&chunk);
        }
    }

    (size_bytes <= bytes_max).then_some(bytes).ok_or(FormError::TooLarge(bytes_max))
}

/// The middleware of all pages.
pub(crate) async fn require(State(console): State<Console>, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let session = match console.session(&parts).await {
        Ok(Some(session)) => session,
        Ok(None) if console.cookie(&parts.headers).is_some() => {
            return sign_in::page(&console, StatusCode::UNAUTHORIZED, "Your session has ended.");
        }
        Ok(None) => return sign_in::page(&console, StatusCode::UNAUTHORIZED, ""),
        Err(error) => return sign_in::unavailable(&console, &error),
    };
    let permit = match admit(&console.signed_in, session.requester.source) {
        Ok(permit) => permit,
        Err(error) => return (StatusCode::TOO_MANY_REQUESTS, error.message).into_response(),
    };
    let read = match parts.method.is_safe() {
        true => None,
        false => permit.run(read_form(body, FORM_BYTES_MAX)).await,
    };
    let (form, oversized) = match read {
        Some(Ok(form)) => (form, None),
        Some(Err(error @ FormError::TooLarge(_))) => (Parameters::default(), Some(error)),
        Some(Err(FormError::Unreadable)) | None => (Parameters::default(), None),
    };

    // The time that a comparison of digests takes reveals nothing about the token.
    let has_token =
        Sha256::digest(form.get(CSRF_FIELD)) == Sha256::digest(digest(CSRF_FIELD, &session.secret));
    if !parts.method.is_safe() && !has_token && oversized.is_none() {
        let message =
            "The form is invalid or belongs to another session. Go back, reload it and try again.\n";
        return (StatusCode::FORBIDDEN, message).into_response();
    }

    let render = async {
        let _permit = console.renders.acquire().await;
        let context = console.context(&parts, session, form).await;
        if let Some(error) = oversized {
            let page = Page::new(&context, "The form is too large").refresh_ms(0);
            return (StatusCode::PAYLOAD_TOO_LARGE, page.error(ApiError::invalid(error.to_string())))
                .into_response();
        }

        let peers = Peers(context.site.peers.iter().map(|(_, address)| address.clone()).collect());
        parts.extensions.insert(context);
        let mut response = next.run(Request::from_parts(parts, Body::empty())).await;
        response.extensions_mut().insert(peers);
        response
    };
    let timed_out =
        (StatusCode::SERVICE_UNAVAILABLE, "The request timed out and may or may not have taken effect.\n");
    tokio::time::timeout(REQUEST_TIMEOUT, render).await.unwrap_or_else(|_| timed_out.into_response())
}
