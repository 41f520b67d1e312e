//! A client that sends requests directly to the registry's routes.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request};
use barque_operations::access::Principal;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tower::ServiceExt;

use crate::master::Master;

pub(crate) const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(crate) const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
/// The configuration of all test images.
pub(crate) const CONFIG: &[u8] = b"{}";

pub(crate) struct Client {
    pub(crate) routes: Router,
    /// The value of the `Authorization` header.
    pub(crate) authorization: String,
}

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    /// Returns a header, or an empty string if it is absent.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("the header is text"))
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// Returns the status and the error code, such as `404 BLOB_UNKNOWN` or `201`.
    pub(crate) fn outcome(&self) -> String {
        let code = self.json()["errors"][0]["code"].as_str().map(|code| format!(" {code}"));
        format!("{}{}", self.status, code.unwrap_or_default())
    }
}

pub(crate) fn digest(content: &[u8]) -> String {
    format!("sha256:{:x}", Sha256::digest(content))
}

pub(crate) fn descriptor(media_type: &str, content: &[u8]) -> Value {
    json!({"mediaType": media_type, "digest": digest(content), "size": content.len()})
}

/// Returns the manifest of an image with [`CONFIG`] and one layer.
pub(crate) fn manifest(layer: &[u8]) -> Value {
    json!({
        "schemaVersion": 2,
        "mediaType": OCI_MANIFEST,
        "config": descriptor("application/vnd.oci.image.config.v1+json", CONFIG),
        "layers": [descriptor("application/vnd.oci.image.layer.v1.tar", layer)],
    })
}

pub(crate) fn index(child: &Value) -> Value {
    let child = descriptor(OCI_MANIFEST, child.to_string().as_bytes());
    json!({"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [child]})
}

impl Client {
    pub(crate) async fn root(master: &Master) -> Self {
        Self::log_in(master, &Principal::Root).await
    }

    pub(crate) async fn log_in(master: &Master, principal: &Principal) -> Self {
        let output = master.call_as(principal, "ecr:GetAuthorizationToken", json!({})).await;
        let output = output.expect("the principal may log in");
        let token = output["authorizationData"][0]["authorizationToken"].as_str().expect("there is a token");
        Self {
            routes: barque_services::routes(&master.operations, &master.services),
            authorization: format!("Basic {token}"),
        }
    }

    /// Sends a request. `path` is relative to `/v2/` unless it begins with a slash.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Reply {
        let uri = if path.starts_with('/') { path.to_owned() } else { format!("/v2/{path}") };
        let request = Request::builder().method(method).uri(uri).header("authorization", &self.authorization);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(body.into()).expect("the request is valid");
        let Ok(response) = self.routes.clone().oneshot(request).await;
        let (parts, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.expect("the body is complete").to_vec();
        Reply { status: parts.status.as_u16(), headers: parts.headers, body }
    }

    /// Sends a request without headers and content.
    pub(crate) async fn call(&self, method: &str, path: &str) -> Reply {
        self.send(method, path, &[], ()).await
    }

    /// Starts an upload and returns its URL.
    pub(crate) async fn start_upload(&self, repository: &str) -> String {
        let reply = self.call("POST", &format!("{repository}/blobs/uploads/")).await;
        assert_eq!(reply.outcome(), "202");
        reply.header("location").to_owned()
    }

    /// Pushes a blob and returns its digest.
    pub(crate) async fn push_blob(&self, repository: &str, content: &[u8]) -> String {
        let path = format!("{repository}/blobs/uploads/?digest={}", digest(content));
        assert_eq!(self.send("POST", &path, &[], content.to_vec()).await.outcome(), "201");
        digest(content)
    }

    pub(crate) async fn put_manifest(&self, repository: &str, reference: &str, manifest: &Value) -> Reply {
        let headers = [("content-type", manifest["mediaType"].as_str().unwrap_or_default())];
        self.send("PUT", &format!("{repository}/manifests/{reference}"), &headers, manifest.to_string()).await
    }

    /// Pushes [`manifest`] with its blobs, and returns its digest.
    pub(crate) async fn push_image(&self, repository: &str, tag: &str, layer: &[u8]) -> String {
        self.push_blob(repository, CONFIG).await;
        self.push_blob(repository, layer).await;
        let reply = self.put_manifest(repository, tag, &manifest(layer)).await;
        assert_eq!(reply.outcome(), "201");
        reply.header("docker-content-digest").to_owned()
    }
}
