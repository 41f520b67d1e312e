//! The embedded stylesheet, script and icon.

use std::sync::LazyLock;

use axum::extract::{Path, RawQuery};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::{StatusCode, header};
use sha2::{Digest, Sha256};

const STYLES: &str = concat!(
    include_str!("../assets/console.css"),
    include_str!("../assets/topology.css"),
    include_str!("../assets/pages.css"),
);
const SCRIPT: &str = include_str!("../assets/console.js");
const ICON: &str = include_str!("../assets/icon.svg");

/// A digest of the assets. It is the query string of their URLs, so browsers can cache them.
pub(crate) static VERSION: LazyLock<String> =
    LazyLock::new(|| hex::encode(&Sha256::digest([STYLES, SCRIPT, ICON].concat())[..6]));

/// The script's digest, in the form of Subresource Integrity and of the content security policy.
pub(crate) static SCRIPT_INTEGRITY: LazyLock<String> =
    LazyLock::new(|| format!("sha256-{}", BASE64_STANDARD.encode(Sha256::digest(SCRIPT))));

pub(crate) async fn serve(Path(name): Path<String>, RawQuery(version): RawQuery) -> Response {
    let (content_type, body) = match name.as_str() {
        "console.css" => ("text/css; charset=utf-8", STYLES),
        "console.js" => ("text/javascript; charset=utf-8", SCRIPT),
        "icon.svg" => ("image/svg+xml", ICON),
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    // During an upgrade, a load balancer can send the request for another release's assets here.
    let caching =
        if version.as_ref() == Some(&*VERSION) { "max-age=31536000, immutable" } else { "no-store" };
    ([(header::CONTENT_TYPE, content_type), (header::CACHE_CONTROL, caching)], body).into_response()
}
