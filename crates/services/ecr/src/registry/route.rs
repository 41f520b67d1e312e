//! Maps a method and a path to an operation.

use axum::http::Method;
use percent_encoding::percent_decode_str;

/// An operation of the distribution protocol. The names are label values of the API metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// `GET /v2/`, with which clients check their credentials.
    Ping,
    /// `GET /v2/_catalog`.
    ListRepositories,
    /// `GET /v2/NAME/tags/list`.
    ListTags,
    /// `GET /v2/NAME/referrers/DIGEST`.
    ListReferrers,
    /// `HEAD /v2/NAME/manifests/REFERENCE`.
    HeadManifest,
    /// `GET /v2/NAME/manifests/REFERENCE`.
    GetManifest,
    /// `PUT /v2/NAME/manifests/REFERENCE`.
    PutManifest,
    /// `DELETE /v2/NAME/manifests/REFERENCE`.
    DeleteManifest,
    /// `HEAD /v2/NAME/blobs/DIGEST`.
    HeadBlob,
    /// `GET /v2/NAME/blobs/DIGEST`.
    GetBlob,
    /// `DELETE /v2/NAME/blobs/DIGEST`.
    DeleteBlob,
    /// `POST /v2/NAME/blobs/uploads/`.
    StartUpload,
    /// `GET /v2/NAME/blobs/uploads/UUID`.
    GetUpload,
    /// `PATCH /v2/NAME/blobs/uploads/UUID`.
    AppendUpload,
    /// `PUT /v2/NAME/blobs/uploads/UUID`.
    CompleteUpload,
    /// `DELETE /v2/NAME/blobs/uploads/UUID`.
    CancelUpload,
}

/// An operation and its arguments from the path, which are not validated yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// The operation.
    pub operation: Operation,
    /// The repository's name, or `*` if the operation has none.
    pub name: String,
    /// The last segment of the path: a tag, a digest or the UUID of an upload.
    pub reference: String,
}

impl Route {
    /// Returns the route of a request, or `None` if the protocol has no such operation.
    #[must_use]
    pub fn parse(method: &Method, path: &str) -> Option<Self> {
        let path = percent_decode_str(path).decode_utf8().ok()?;
        let route = |operation, name: &str, reference: &str| {
            Some(Self { operation, name: name.to_owned(), reference: reference.to_owned() })
        };
        match (method.as_str(), &*path) {
            ("GET" | "HEAD", "/v2" | "/v2/") => return route(Operation::Ping, "*", ""),
            ("GET", "/v2/_catalog") => return route(Operation::ListRepositories, "*", ""),
            _ => {}
        }
        // A name may contain slashes and words such as `blobs`, so the path is split from the right.
        let (rest, last) = path.strip_prefix("/v2/")?.rsplit_once('/')?;
        let (name, collection) = rest.rsplit_once('/')?;
        let operation = match (method.as_str(), collection, last) {
            ("GET", "tags", "list") => Operation::ListTags,
            ("GET", "referrers", _) => Operation::ListReferrers,
            ("HEAD", "manifests", _) => Operation::HeadManifest,
            ("GET", "manifests", _) => Operation::GetManifest,
            ("PUT", "manifests", _) => Operation::PutManifest,
            ("DELETE", "manifests", _) => Operation::DeleteManifest,
            ("HEAD", "blobs", _) => Operation::HeadBlob,
            ("GET", "blobs", _) => Operation::GetBlob,
            ("DELETE", "blobs", _) => Operation::DeleteBlob,
            ("POST", "blobs", "uploads") | ("POST", "uploads", "") => Operation::StartUpload,
            ("GET", "uploads", _) => Operation::GetUpload,
            ("PATCH", "uploads", _) => Operation::AppendUpload,
            ("PUT", "uploads", _) => Operation::CompleteUpload,
            ("DELETE", "uploads", _) => Operation::CancelUpload,
            _ => return None,
        };
        route(operation, if collection == "uploads" { name.strip_suffix("/blobs")? } else { name }, last)
    }
}
