//! A client of the upstream registry of a pull-through cache rule.

use axum::http::{HeaderMap, StatusCode, header};
use barque_context::MasterContext;
use barque_context::access::{Principal, Requester};
use barque_identity::root_cause;
use barque_outbound::{AddressPolicy, Client, Proxies, Repository};
use barque_service_kit::Services;
use bytes::Bytes;
use futures::{Stream, stream};
use reqwest::{Response, Url};
use serde::Deserialize;
use serde_json::json;
use std::io;
use std::time::Duration;

use super::failure::Failure;
use super::transfer::{collect, with_minimum_rate};
use crate::manifest::{self, Manifest};
use crate::name::Digest;
use crate::stored::PullThroughRule;

/// Timeout until the headers of a response, including authentication. It is short, because a client may be waiting
/// for a cached image.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The content of a rule's secret.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credentials {
    username: String,
    access_token: String,
}

/// A repository in an upstream registry.
pub(super) struct Upstream {
    repository: Repository,
    origin: String,
    name: String,
}

impl Upstream {
    pub(super) async fn new(
        master: &MasterContext,
        services: &Services,
        (rule, name): (PullThroughRule, String),
    ) -> Result<Self, Failure> {
        let origin = rule.upstream_origin();
        let url = Url::parse(&origin).map_err(|error| failed(&origin, &error))?;

        // Neither a redirect nor a challenge may downgrade TLS. Plain HTTP is allowed only on loopback.
        let policy = AddressPolicy::clone(&master.local());
        let is_tls = url.scheme() == "https";
        let client = Client::new(policy, &Proxies::from_env(), |builder| builder.https_only(is_tls));
        let client = client.map_err(|error| failed(&origin, &root_cause(&error)))?.requiring_tls();

        let credentials = match rule.credential_arn.as_str() {
            "" => None,
            arn => Some(credentials(master, services, arn).await.map_err(|cause| failed(&origin, &cause))?),
        };
        let login = credentials.as_ref().map(|login| (login.username.as_str(), login.access_token.as_str()));
        Ok(Self { repository: Repository::new(client, url, &name, login), origin, name })
    }

    /// Fetches a manifest. If `reference` is a digest, the content is verified.
    pub(super) async fn manifest(&self, reference: &str) -> Result<Manifest, Failure> {
        let response = self.get(&format!("manifests/{reference}"), "MANIFEST_UNKNOWN").await?;
        let media_type = response.headers().get(header::CONTENT_TYPE).cloned();
        let bytes =
            collect(content(response), manifest::BYTES_MAX).await.map_err(|error| self.failed(&error))?;
        let media_type = media_type.as_ref().and_then(|value| value.to_str().ok());
        let manifest = Manifest::parse(bytes, media_type).map_err(|error| self.failed(&error))?;
        if let Ok(expected) = Digest::parse(reference) {
            expected.verify(manifest.digest.as_str()).map_err(|error| self.failed(&error))?;
        }
        Ok(manifest)
    }

    /// Streams a blob, which the caller verifies.
    pub(super) async fn blob(
        &self,
        digest: &Digest,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + Send + use<>, Failure> {
        Ok(content(self.get(&format!("blobs/{digest}"), "BLOB_UNKNOWN").await?))
    }

    pub(super) fn failed(&self, cause: &dyn std::fmt::Display) -> Failure {
        failed(&self.origin, cause)
    }

    async fn get(&self, path: &str, unknown: &'static str) -> Result<Response, Failure> {
        let response =
            tokio::time::timeout(RESPONSE_TIMEOUT, self.repository.get(path, HeaderMap::new())).await;
        let response = response.map_err(|_| self.failed(&"the request timed out"))?;
        let response = response.map_err(|error| self.failed(&root_cause(&error)))?;
        let Self { origin, name, .. } = self;
        let status = response.status();
        match status {
            StatusCode::OK => Ok(response),
            // Registries do not distinguish a private repository from a missing one.
            StatusCode::NOT_FOUND | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                let message =
                    format!("The upstream registry {origin} responded with {status} for {name}/{path}.");
                Err(Failure::new(StatusCode::NOT_FOUND, unknown, message))
            }
            _ => Err(self.failed(&format!("it responded with {status}"))),
        }
    }
}

/// Reads a rule's secret on behalf of the registry. The rule's creator had to be allowed to read it.
async fn credentials(master: &MasterContext, services: &Services, arn: &str) -> io::Result<Credentials> {
    let requester = Requester { principal: Principal::Root, access_key_id: None, source: None, is_tls: true };
    let output =
        services.invoke(master, &requester, "secretsmanager:GetSecretValue", json!({"SecretId": arn}));
    let output = Box::pin(output)
        .await
        .map_err(|error| io::Error::other(format!("failed to read the secret {arn}: {error}")))?;
    // serde's message could quote the secret.
    serde_json::from_str(output["SecretString"].as_str().unwrap_or_default())
        .map_err(|_| io::Error::other(format!("the secret {arn} must be JSON with username and accessToken")))
}

fn content(response: Response) -> impl Stream<Item = io::Result<Bytes>> + Send {
    with_minimum_rate(stream::try_unfold(response, |mut response| async move {
        // The URL of a redirect may contain a signature.
        let chunk = response.chunk().await.map_err(|error| io::Error::other(error.without_url()))?;
        Ok(chunk.map(|chunk| (chunk, response)))
    }))
}

fn failed(origin: &str, cause: &dyn std::fmt::Display) -> Failure {
    let message = format!("Failed to pull from the upstream registry {origin}: {cause}");
    Failure::new(StatusCode::BAD_GATEWAY, "UNAVAILABLE", message)
}
