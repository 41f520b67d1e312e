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
use crate::{Console, session};

const KEY_COMMAND: &str = r#"curl -X POST "$AWS_ENDPOINT_URL/ui/link" \
  --aws-sigv4 "aws:amz:$AWS_REGION:signin" \
  --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY""#;

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignIn<'a> {
    message: &'a str,
}

pub(crate) fn page(status: StatusCode, message: &str) -> Response {
    (status, axum::response::Html(Html::render(&SignIn { message }).to_string())).into_response()
}

pub(crate) fn unavailable(error: &OperationError) -> Response {
    page(StatusCode::SERVICE_UNAVAILABLE, &format!("Failed to access the session: {}", error.message))
}

pub(crate) async fn form() -> Response {
    page(StatusCode::OK, "")
}

pub(crate) async fn sign_in(
    State(console): State<Console>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let permit = match session::admit(&console.anonymous, origin.source) {
        Ok(permit) => permit,
        Err(error) => return page(StatusCode::TOO_MANY_REQUESTS, &error.message),
    };
    let form = permit.run(session::read_form(body)).await.flatten().unwrap_or_default();
    let token = form.get("link").trim().rsplit('#').next().unwrap_or_default();
    let (secret, expires_at) = match console::sign_in(&console.operations, token).await {
        Ok(Some(session)) => session,
        Ok(None) => {
            return page(StatusCode::UNAUTHORIZED, "This link has already been used, or has expired.");
        }
        Err(error) => return unavailable(&error),
    };
    let max_age_s = expires_at.0.saturating_sub(console.operations.replica().wall_clock().0) / 1000;
    // A load balancer in front of the master may terminate TLS.
    let is_tls =
        origin.is_tls || headers.get(header::ORIGIN).is_some_and(|url| url.as_bytes().starts_with(b"https:"));
    let cookie = cookie(&console, &secret, max_age_s) + if is_tls { "; Secure" } else { "" };
    ([(header::SET_COOKIE, cookie)], Redirect::to("/ui/")).into_response()
}

pub(crate) async fn sign_out(State(console): State<Console>, headers: HeaderMap) -> Response {
    match console::sign_out(&console.operations, console.cookie(&headers).unwrap_or_default()).await {
        Ok(()) => {
            ([(header::SET_COOKIE, cookie(&console, "", 0))], Redirect::to("/ui/sign-in")).into_response()
        }
        Err(error) => unavailable(&error),
    }
}

fn cookie(console: &Console, secret: &str, max_age_s: u64) -> String {
    format!("{}={secret}; Path=/ui; Max-Age={max_age_s}; HttpOnly; SameSite=Lax", console.cookie_name)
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
