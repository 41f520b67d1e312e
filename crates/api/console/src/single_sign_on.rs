//! Sign-in through an OpenID Connect provider, with the authorization code flow.
//!
//! The masters store nothing about an attempt. Its `state`, nonce and PKCE verifier derive from one secret in a cookie,
//! so any master can finish it, but only for the browser that began it.

use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use barque_operations::access::{Principal, Requester};
use barque_operations::role_session::{SessionRequest, WebIdentity};
use barque_operations::{Consistency, ErrorKind, OperationError};
use barque_proto::control::v1::GetSigninTokenRequest;
use barque_service_kit::Origin;
use http::{HeaderMap, HeaderValue, StatusCode, Uri, header};

use crate::api::{Api, ApiError};
use crate::url::Parameters;
use crate::{Console, security, session, sign_in};

pub(crate) const START_PATH: &str = "/ui/sign-in/oidc";
pub(crate) const CALLBACK_PATH: &str = "/ui/sign-in/oidc/callback";
/// The time that a person has to sign in at the provider.
const ATTEMPT_LIFETIME_S: u64 = 600;

/// The parameters of one attempt to sign in. The secrets are 64 hexadecimal digits each.
pub struct Attempt {
    /// The URL to which the provider sends the browser back.
    pub redirect_uri: String,
    /// The value that binds the provider's response to the browser.
    pub state: String,
    /// The value that binds the ID token to the attempt.
    pub nonce: String,
    /// The PKCE verifier (RFC 7636), which binds the authorization code to the attempt.
    pub code_verifier: String,
}

/// A person whom the provider has authenticated.
pub struct Identity {
    /// The name of the role that the settings give the person.
    pub role: String,
    /// The name of the role session, under which the audit trail records the person's calls.
    pub session_name: String,
    /// The verified claims, which the role's trust policy can test.
    pub web_identity: WebIdentity,
}

/// The installation's OpenID Connect provider.
#[tonic::async_trait]
pub trait IdentityProvider: Send + Sync {
    /// Returns whether a provider is configured now.
    fn is_configured(&self) -> bool;

    /// Returns the provider's URL at which the browser signs in.
    ///
    /// # Errors
    ///
    /// Returns an error if no provider is configured, or if it cannot be reached.
    async fn authorization_url(&self, attempt: &Attempt) -> Result<String, OperationError>;

    /// Exchanges an authorization code for an ID token, verifies it and selects a role.
    ///
    /// # Errors
    ///
    /// Returns `AccessDenied` if the code or the token is invalid, or if the person has no role.
    async fn redeem(&self, attempt: &Attempt, code: &str) -> Result<Identity, OperationError>;
}

impl Attempt {
    fn new(secret: &str, is_tls: bool, host: &str) -> Self {
        let scheme = if is_tls { "https" } else { "http" };
        Self {
            // The provider accepts only the URLs that are registered with it, so a forged host leads nowhere.
            redirect_uri: format!("{scheme}://{host}{CALLBACK_PATH}"),
            state: session::digest("state", secret),
            nonce: session::digest("nonce", secret),
            code_verifier: session::digest("code-verifier", secret),
        }
    }
}

/// Sends the browser to the provider.
pub(crate) async fn start(
    State(console): State<Console>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
    uri: Uri,
) -> Response {
    let secret = hex::encode(rand::random::<[u8; 32]>());
    let is_tls = security::is_tls(origin, &headers);
    let attempt = Attempt::new(&secret, is_tls, security::host(&headers, &uri));

    match limited(&console, origin, console.provider.authorization_url(&attempt)).await {
        Ok(url) => {
            let cookie = sign_in::cookie(&cookie_name(&console), &secret, ATTEMPT_LIFETIME_S, is_tls);
            ([(header::SET_COOKIE, cookie)], Redirect::to(&url)).into_response()
        }
        Err(error) => refusal(&console, &error),
    }
}

/// Receives the browser back from the provider, and starts a session of the person's role.
pub(crate) async fn finish(
    State(console): State<Console>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
    uri: Uri,
) -> Response {
    let query = Parameters::parse(uri.query().unwrap_or_default());
    let is_tls = security::is_tls(origin, &headers);
    let secret = session::find_cookie(&headers, &cookie_name(&console)).filter(|secret| !secret.is_empty());
    let attempt = secret.map(|secret| Attempt::new(secret, is_tls, security::host(&headers, &uri)));

    // The time that a comparison of digests takes reveals nothing about the state.
    let is_own =
        |attempt: &Attempt| session::digest("", &attempt.state) == session::digest("", query.get("state"));
    let Some(attempt) = attempt.filter(is_own) else {
        let message = "This sign-in has expired, or was begun in another browser. Try again.";
        return sign_in::page(&console, StatusCode::UNAUTHORIZED, message);
    };

    let token = limited(&console, origin, signin_token(&console, origin, &attempt, &query)).await;
    let mut response = match token {
        Ok(token) => sign_in::start_session(&console, &token, is_tls).await,
        Err(error) => refusal(&console, &error),
    };

    if let Ok(expired) = HeaderValue::try_from(sign_in::cookie(&cookie_name(&console), "", 0, is_tls)) {
        response.headers_mut().append(header::SET_COOKIE, expired);
    }
    response
}

/// Assumes the person's role, and requests a sign-in token as that role.
async fn signin_token(
    console: &Console,
    Origin { source, is_tls }: Origin,
    attempt: &Attempt,
    query: &Parameters,
) -> Result<String, OperationError> {
    let denied = |message: String| OperationError::new(ErrorKind::AccessDenied, message);
    if query.get("code").is_empty() {
        return Err(denied(format!(
            "The identity provider refused the sign-in: {:.200}",
            query.get("error")
        )));
    }
    let Identity { role: name, session_name, web_identity } =
        console.provider.redeem(attempt, query.get("code")).await?;

    let operations = &console.operations;
    operations.ready(Consistency::Linearizable).await?;
    let role = operations.replica().with_state(|state| operations.find_role(state, &name))?;
    let role = role.ok_or_else(|| {
        denied(format!("Your role {name} does not exist. Ask an administrator to create it."))
    })?;

    let request = SessionRequest {
        role_arn: role.identity.arn.clone(),
        name: session_name,
        duration_s: Some(role.max_session_duration_s),
        web_identity: Some(web_identity),
        ..SessionRequest::default()
    };
    let anonymous =
        Requester { principal: Principal::Anonymous(source), access_key_id: None, source, is_tls };
    let session = operations.assume_role(&anonymous, request).await.map_err(|error| {
        let message = format!("Failed to assume the role {name}: {}. Check its trust policy.", error.message);
        OperationError::new(error.kind, message)
    })?;

    let requester = Requester { source, is_tls, ..session.into() };
    let api = Api { routes: console.api.clone(), requester, timeout: barque_control::CALL_TIMEOUT };
    let token = api.console().get_signin_token(GetSigninTokenRequest {}).await;
    Ok(token.map_err(|status| denied(ApiError::from(status).message))?.into_inner().path)
}

/// Runs `work` within the limit of requests without a session, because anyone can cause it.
async fn limited<T>(
    console: &Console,
    origin: Origin,
    work: impl Future<Output = Result<T, OperationError>>,
) -> Result<T, OperationError> {
    let permit = session::admit(&console.anonymous, origin.source)?;
    let evicted =
        || OperationError::new(ErrorKind::Throttled, "Too many requests are in progress. Try again.");
    permit.run(work).await.ok_or_else(evicted)?
}

fn refusal(console: &Console, error: &OperationError) -> Response {
    let is_denied = error.kind == ErrorKind::AccessDenied;
    sign_in::page(
        console,
        if is_denied { StatusCode::FORBIDDEN } else { StatusCode::SERVICE_UNAVAILABLE },
        &error.message,
    )
}

fn cookie_name(console: &Console) -> String {
    format!("{}-oidc", console.cookie_name)
}
