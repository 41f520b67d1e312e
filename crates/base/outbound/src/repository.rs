//! Reads from a repository of an OCI registry, with the authentication that the registry asks for.

use base64::prelude::{BASE64_STANDARD, Engine};
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use reqwest::{Response, StatusCode, Url};
use serde_json::Value;

use crate::{Client, Error, read};

const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
/// Maximum size of a token service's response.
const TOKEN_BYTES_MAX: usize = 64 << 10;

/// A repository in a registry, and one user's session with it.
pub struct Repository {
    client: Client,
    registry: Url,
    name: String,
    /// The user's credentials in the Basic scheme.
    basic: Option<HeaderValue>,
    /// The response to the latest challenge.
    authorization: Mutex<Option<HeaderValue>>,
}

impl Repository {
    /// Returns the repository `name` of `registry`, without contacting it. `login` is a user and a password.
    #[must_use]
    pub fn new(client: Client, registry: Url, name: &str, login: Option<(&str, &str)>) -> Self {
        let encoded = login.map(|(user, password)| BASE64_STANDARD.encode(format!("{user}:{password}")));
        let basic = encoded.and_then(|encoded| credential("Basic", &encoded));
        Self { client, registry, name: name.to_owned(), basic, authorization: Mutex::default() }
    }

    /// Requests `manifests/REFERENCE` or `blobs/DIGEST`. The response may have any status.
    ///
    /// # Errors
    ///
    /// Returns an error if an address is not allowed, a request fails, or the token service grants no token.
    pub async fn get(&self, path: &str, mut headers: HeaderMap) -> Result<Response, Error> {
        let mut url = self.registry.clone();
        url.set_path(&format!("/v2/{}/{path}", self.name));
        if path.starts_with("manifests/") {
            headers.insert(ACCEPT, HeaderValue::from_static(MANIFEST_TYPES));
        }
        headers.extend(self.authorization.lock().clone().map(|value| (AUTHORIZATION, value)));

        let response = self.client.get(url.clone(), headers.clone()).await?;
        // A host that the registry redirects to must not be able to ask for the credentials.
        if response.status() != StatusCode::UNAUTHORIZED || response.url().origin() != url.origin() {
            return Ok(response);
        }

        let authorization = match (self.token_url(&response), &self.basic) {
            (Some(url), _) => self.token(url).await?,
            (None, Some(basic)) => basic.clone(),
            (None, None) => return Ok(response),
        };
        *self.authorization.lock() = Some(authorization.clone());
        headers.insert(AUTHORIZATION, authorization);
        self.client.get(url, headers).await
    }

    /// Returns the URL of the token service if the response has a Bearer challenge.
    fn token_url(&self, response: &Response) -> Option<Url> {
        let values = response.headers().get_all(WWW_AUTHENTICATE).into_iter();
        let mut challenges =
            values.filter_map(|value| http_auth::parse_challenges(value.to_str().ok()?).ok()).flatten();
        let bearer = challenges.find(|challenge| challenge.scheme.eq_ignore_ascii_case("bearer"))?;
        let parameter = |name: &str| {
            let (_, value) = bearer.params.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
            Some(value.to_unescaped())
        };

        let scope = parameter("scope").unwrap_or_else(|| format!("repository:{}:pull", self.name));
        let service = parameter("service").map(|service| ("service", service));
        Url::parse_with_params(&parameter("realm")?, service.into_iter().chain([("scope", scope)])).ok()
    }

    async fn token(&self, url: Url) -> Result<HeaderValue, Error> {
        let headers = self.basic.iter().map(|basic| (AUTHORIZATION, basic.clone())).collect();
        let response = self.client.get(url, headers).await?;
        let status = response.status();
        if !status.is_success() {
            return Err(Error::NoToken(status));
        }

        let body = read(response, TOKEN_BYTES_MAX).await?;
        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        let token = document["token"].as_str().or(document["access_token"].as_str());
        token.and_then(|token| credential("Bearer", token)).ok_or(Error::NoToken(status))
    }
}

fn credential(scheme: &str, secret: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(format!("{scheme} {secret}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}
