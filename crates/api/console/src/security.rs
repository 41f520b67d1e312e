//! The origin check and the security headers of every route.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use barque_service_kit::Origin;
use http::{HeaderMap, HeaderValue, StatusCode, Uri, header};

use crate::assets::SCRIPT_INTEGRITY;

/// A page repeats its query in each of its links, which can be hundreds.
const URL_BYTES_MAX: usize = 8 << 10;

const HEADERS: [(&str, &str); 6] = [
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

/// A response extension with the `HOST:PORT` of the other masters, which the script may probe.
#[derive(Clone)]
pub(crate) struct Peers(pub(crate) Vec<String>);

pub(crate) async fn protect(request: Request, next: Next) -> Response {
    let url_bytes = request.uri().path_and_query().map_or(0, |url| url.as_str().len());
    let mut response = if url_bytes > URL_BYTES_MAX {
        (StatusCode::URI_TOO_LONG, "The URL is too long.\n").into_response()
    } else if request.method().is_safe() || is_same_origin(request.headers(), request.uri()) {
        next.run(request).await
    } else {
        (StatusCode::FORBIDDEN, "The console rejects requests from other origins.\n").into_response()
    };
    let peers = response.extensions_mut().remove::<Peers>().map(|peers| peers.0).unwrap_or_default();
    let headers = response.headers_mut();
    for (name, value) in HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    let policy = HeaderValue::from_str(&content_security_policy(&peers));
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        policy.unwrap_or(HeaderValue::from_static("default-src 'none'")),
    );
    response
}

/// Allows the one script by its digest, because this origin also serves the API and the image registry.
fn content_security_policy(peers: &[String]) -> String {
    let is_plain =
        |peer: &&String| peer.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte));
    let peers: String = peers.iter().filter(is_plain).flat_map(|peer| [" ", peer, "/readyz"]).collect();
    format!(
        "default-src 'none'; script-src '{}'; style-src 'self'; img-src 'self'; connect-src 'self'{peers}; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
        *SCRIPT_INTEGRITY
    )
}

/// Returns the host and port under which the client reached this master.
pub(crate) fn host<'a>(headers: &'a HeaderMap, uri: &'a Uri) -> &'a str {
    let header = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    header.or_else(|| Some(uri.authority()?.as_str())).unwrap_or_default()
}

/// Returns whether the browser uses HTTPS. A load balancer in front of the master may terminate TLS.
pub(crate) fn is_tls(origin: Origin, headers: &HeaderMap) -> bool {
    let names_https = |name| headers.get(name).is_some_and(|value| value.as_bytes().starts_with(b"https"));
    origin.is_tls || names_https("origin") || names_https("x-forwarded-proto")
}

/// `SameSite` is not sufficient, because other ports of this host, such as load balancers, are the same site.
/// Browsers send `Sec-Fetch-Site` only to HTTPS and loopback origins.
fn is_same_origin(headers: &HeaderMap, uri: &Uri) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin";
    }
    let origin = headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok()?.split_once("://"));
    origin.is_some_and(|(_, origin)| origin == host(headers, uri))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::routing::get;
    use tower::ServiceExt as _;

    use super::*;

    #[tokio::test]
    async fn rejects_long_urls() {
        let router =
            axum::Router::new().route("/", get(async || ())).layer(axum::middleware::from_fn(protect));
        for (length, status) in [(1000, StatusCode::OK), (URL_BYTES_MAX, StatusCode::URI_TOO_LONG)] {
            let request = http::Request::get(format!("/?q={}", "a".repeat(length))).body(Body::empty());
            assert_eq!(router.clone().oneshot(request.unwrap()).await.unwrap().status(), status);
        }
    }
}
