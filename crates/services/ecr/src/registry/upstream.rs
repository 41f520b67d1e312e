//! A client of the upstream registry of a pull-through cache rule.
//!
//! `oci-client` is not used, because it buffers manifests, tokens and errors of any size in the master's memory.

use axum::http::{StatusCode, header};
use barque_context::MasterContext;
use barque_context::access::{Principal, Requester};
use barque_identity::{is_loopback, root_cause};
use barque_outbound::AddressPolicy;
use barque_service_kit::Services;
use bytes::Bytes;
use futures::{Stream, stream};
use reqwest::{Client, RequestBuilder, Response, Url};
use serde::Deserialize;
use serde_json::{Value, json};
use std::io;
use std::time::Duration;

use super::failure::Failure;
use super::transfer::{collect, with_minimum_rate};
use crate::manifest::{self, DOCKER_LIST, DOCKER_MANIFEST, Manifest, OCI_INDEX, OCI_MANIFEST};
use crate::name::Digest;
use crate::stored::PullThroughRule;

/// Timeout until the headers of a response, including authentication. It is short, because a client may be waiting
/// for a cached image.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum size of a token service's response.
const TOKEN_BYTES_MAX: usize = 64 << 10;
const REDIRECTS_MAX: usize = 10;
/// An upstream registry may be on a private network or on loopback.
const ADDRESSES: AddressPolicy = AddressPolicy::Unrestricted;

/// The content of a rule's secret.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credentials {
    username: String,
    access_token: String,
}

/// A repository in an upstream registry.
pub(super) struct Upstream {
    client: Client,
    origin: String,
    name: String,
    credentials: Option<Credentials>,
}

impl Upstream {
    pub(super) async fn new(
        master: &MasterContext,
        services: &Services,
        (rule, name): (PullThroughRule, String),
    ) -> Result<Self, Failure> {
        let origin = rule.upstream_origin();
        let builder = ADDRESSES.client_builder().user_agent(concat!("barque/", env!("CARGO_PKG_VERSION")));
        // Neither a redirect nor a challenge may downgrade TLS. Plain HTTP is allowed only on loopback.
        let builder =
            if origin.starts_with("https://") { builder.https_only(true) } else { builder.no_proxy() };
        let client = builder.build().map_err(|error| failed(&origin, &root_cause(&error)))?;
        let credentials = match rule.credential_arn.as_str() {
            "" => None,
            arn => Some(credentials(master, services, arn).await.map_err(|cause| failed(&origin, &cause))?),
        };
        Ok(Self { client, origin, name, credentials })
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
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, self.send(path)).await;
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

    /// Sends a request, and repeats it with the credentials that the registry asks for.
    async fn send(&self, path: &str) -> io::Result<Response> {
        let url =
            Url::parse(&format!("{}/v2/{}/{path}", self.origin, self.name)).map_err(io::Error::other)?;
        let accepted = [OCI_INDEX, OCI_MANIFEST, DOCKER_LIST, DOCKER_MANIFEST].join(", ");
        let request = || self.client.get(url.clone()).header(header::ACCEPT, &accepted);
        let response = self.execute(request()).await?;
        // A host that the registry redirects to must not be able to ask for the credentials.
        if response.status() != StatusCode::UNAUTHORIZED || response.url().origin() != url.origin() {
            return Ok(response);
        }
        let request = match self.token_url(&response) {
            Some(url) => request().bearer_auth(self.token(url).await?),
            None => self.with_credentials(request()),
        };
        self.execute(request).await
    }

    /// Sends a request and follows its redirects. `reqwest` would restore the credentials when another origin
    /// redirects to itself.
    async fn execute(&self, request: RequestBuilder) -> io::Result<Response> {
        let mut request = request.build().map_err(io::Error::other)?;
        for _ in 0..=REDIRECTS_MAX {
            let url = request.url();
            let host = request.url().host_str().unwrap_or_default();
            if url.scheme() != "https" && !is_loopback(&format!("{host}:0")) {
                return Err(io::Error::other(format!("it referred to {host} without TLS")));
            }
            ADDRESSES.check(url).map_err(io::Error::other)?;

            let sent = request.try_clone().ok_or_else(|| io::Error::other("the request has a body"))?;
            let response = self.client.execute(sent).await.map_err(io::Error::other)?;
            let location =
                response.headers().get(header::LOCATION).filter(|_| response.status().is_redirection());
            let Some(next) = location.and_then(|location| url.join(location.to_str().ok()?).ok()) else {
                return Ok(response);
            };
            if next.origin() != url.origin() {
                request.headers_mut().remove(header::AUTHORIZATION);
            }
            *request.url_mut() = next;
        }
        Err(io::Error::other(format!("it redirected more than {REDIRECTS_MAX} times")))
    }

    /// Returns the URL of the token service if the response has a Bearer challenge.
    fn token_url(&self, response: &Response) -> Option<Url> {
        let values = response.headers().get_all(header::WWW_AUTHENTICATE).into_iter();
        let mut challenges =
            values.filter_map(|value| http_auth::parse_challenges(value.to_str().ok()?).ok()).flatten();
        let bearer = challenges.find(|challenge| challenge.scheme.eq_ignore_ascii_case("bearer"))?;
        let parameter = |name: &str| {
            let (_, value) = bearer.params.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
            Some(value.to_unescaped())
        };
        let scope = parameter("scope").unwrap_or_else(|| format!("repository:{}:pull", self.name));
        let query =
            parameter("service").map(|service| ("service", service)).into_iter().chain([("scope", scope)]);
        Url::parse_with_params(&parameter("realm")?, query).ok()
    }

    async fn token(&self, url: Url) -> io::Result<String> {
        let response = self.execute(self.with_credentials(self.client.get(url))).await?;
        let status = response.status();
        let bytes = collect(content(response), TOKEN_BYTES_MAX).await?;
        let document: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        let token = document["token"].as_str().or(document["access_token"].as_str());
        let missing = || io::Error::other(format!("its token service responded with {status} and no token"));
        token.map(str::to_owned).ok_or_else(missing)
    }

    fn with_credentials(&self, request: RequestBuilder) -> RequestBuilder {
        let Some(Credentials { username, access_token }) = &self.credentials else { return request };
        request.basic_auth(username, Some(access_token))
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
