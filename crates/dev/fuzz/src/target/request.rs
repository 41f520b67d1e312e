//! Sends HTTP requests written as text: method and path on the first line, then headers.

use axum::Router;
use http::Request;
use http_body_util::BodyExt;
use tokio::runtime::Runtime;
use tower::ServiceExt;

/// Returns the response status and body, or `None` if the request is malformed. An event stream counts as `{}`.
pub(super) fn send(runtime: &Runtime, router: &Router, head: &str, body: &[u8]) -> Option<(u16, String)> {
    let mut lines = head.lines();
    let mut first = lines.next()?.split(' ');
    let mut request = Request::builder().method(first.next()?).uri(first.next()?);
    for (name, value) in lines.filter_map(|line| line.split_once(": ")) {
        request = request.header(name, value);
    }
    let request = request.body(axum::body::Body::from(body.to_vec())).ok()?;
    runtime.block_on(async {
        let response = router.clone().oneshot(request).await.expect("routers are infallible");
        let status = response.status().as_u16();

        // An event stream, such as a live tail, does not end on its own.
        if response
            .headers()
            .get("content-type")
            .is_some_and(|kind| kind == "application/vnd.amazon.eventstream")
        {
            return Some((status, "{}".to_owned()));
        }

        let body = response.into_body().collect().await.expect("the body should be in memory").to_bytes();
        Some((status, String::from_utf8(body.to_vec()).expect("responses should be UTF-8")))
    })
}
