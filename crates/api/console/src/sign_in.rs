//! Sign-in links, signing in and signing out.

use askama::Template;
use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Redirect, Response};
use barque_control::console;
use barque_gateway::Signed;
use barque_operations::OperationError;
use barque_proto::control::v1::GetSigninTokenRequest;
use barque_service_kit::Origin;
use http::{HeaderMap, StatusCode, header};

use crate::api::{Api, ApiError};
use crate::ui::Html;
use crate::{Console, security, session};

/// Lower than the limit of other forms, because anyone can post this one.
const FORM_BYTES_MAX: usize = 16 << 10;

const KEY_COMMAND: &str = r#"curl -X POST "$AWS_ENDPOINT_URL/ui/link" \
  --aws-sigv4 "aws:amz:$AWS_REGION:signin" \
  --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY""#;

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignIn<'a> {
    message: &'a str,
    has_provider: bool,
}

pub(crate) fn page(console: &Console, status: StatusCode, message: &str) -> Response {
    let page = SignIn { message, has_provider: console.provider.is_configured() };
    (status, axum::response::Html(Html::render(&page).to_string())).into_response()
}

pub(crate) fn unavailable(console: &Console, error: &OperationError) -> Response {
    page(
        console,
        StatusCode::SERVICE_UNAVAILABLE,
        &format!("Failed to access the session: {}", error.message),
    )
}

pub(crate) async fn form(State(console): State<Console>) -> Response {
    page(&console, StatusCode::OK, "")
}

pub(crate) async fn sign_in(
    State(console): State<Console>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let permit = match session::admit(&console.anonymous, origin.source) {
        Ok(permit) => permit,
        Err(error) => return page(&console, StatusCode::TOO_MANY_REQUESTS, &error.message),
    };
    let form = permit.run(session::read_form(body, FORM_BYTES_MAX)).await;
    let form = form.and_then(Result::ok).unwrap_or_default();
    start_session(&console, form.get("link"), security::is_tls(origin, &headers)).await
}

/// Redeems a sign-in link or its token, and responds with the session's cookie.
pub(crate) async fn start_session(console: &Console, link: &str, is_tls: bool) -> Response {
    let token = link.trim().rsplit('#').next().unwrap_or_default();
    let (secret, expires_at) = match console::sign_in(&console.operations, token).await {
        Ok(Some(session)) => session,
        Ok(None) => {
            return page(
                console,
                StatusCode::UNAUTHORIZED,
                "This link has already been used, or has expired.",
            );
        }
        Err(error) => return unavailable(console, &error),
    };
    let max_age_s = expires_at.0.saturating_sub(console.operations.replica().wall_clock().0) / 1000;
    let cookie = cookie(&console.cookie_name, &secret, max_age_s, is_tls);
    ([(header::SET_COOKIE, cookie)], Redirect::to("/ui/")).into_response()
}

pub(crate) async fn sign_out(State(console): State<Console>, headers: HeaderMap) -> Response {
    match console::sign_out(&console.operations, console.cookie(&headers).unwrap_or_default()).await {
        Ok(()) => {
            ([(header::SET_COOKIE, cookie(&console.cookie_name, "", 0, false))], Redirect::to("/ui/sign-in"))
                .into_response()
        }
        Err(error) => unavailable(&console, &error),
    }
}

pub(crate) fn cookie(name: &str, secret: &str, max_age_s: u64, is_tls: bool) -> String {
    let secure = if is_tls { "; Secure" } else { "" };
    format!("{name}={secret}; Path=/ui; Max-Age={max_age_s}; HttpOnly; SameSite=Lax{secure}")
}

/// Responds with a sign-in link for the signer of the request, as plain text.
pub(crate) async fn create_link(
    State(console): State<Console>,
    Extension(signed): Extension<Signed>,
) -> Response {
    let api = Api { routes: console.api, requester: signed.requester, timeout: barque_control::CALL_TIMEOUT };
    match api.console().get_signin_token(GetSigninTokenRequest {}).await.map_err(ApiError::from) {
        Ok(token) => format!("{}{}\n", signed.endpoint, token.into_inner().path).into_response(),
        Err(error) => (error.http_status(), format!("{error}\n")).into_response(),
    }
}
