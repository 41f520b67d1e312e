//! The client of the provider: discovery, the token endpoint and the checks of an ID token (OpenID Connect Core 3.1).

use super::{ClaimValues, InvalidIssuer, OidcConfig, claim, session_name};
use crate::server::ServerConfig;
use barque_console::{Attempt, Identity, IdentityProvider};
use barque_operations::role_session::WebIdentity;
use barque_operations::{ErrorKind, OperationError, Operations};
use barque_outbound::{AddressPolicy, Client, Proxies, system_roots, tls_config};
use barque_sts::{Claims, KeySet, Token, TokenError};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::header::{CONTENT_TYPE, HeaderMap};
use reqwest::{Method, Response};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use url::{Url, form_urlencoded};

/// How long the discovery document is used. Anyone can begin a sign-in, and must not cause a request each time.
const DISCOVERY_TTL: Duration = Duration::from_secs(600);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const DOCUMENT_BYTES_MAX: usize = 256 * 1024;

#[derive(Debug, thiserror::Error)]
enum SignInError {
    #[error("Single sign-on is not configured.")]
    NotConfigured,
    #[error("The identity provider rejected the authorization code or the client ({0:.100}). Try again.")]
    Rejected(String),
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error("You are signed in as {0}, but no rule in the setting oidc.roles gives you a role.")]
    NoRole(String),
    #[error(transparent)]
    Issuer(#[from] InvalidIssuer),
    #[error("failed to load the system's CA certificates")]
    Roots(#[from] tokio::task::JoinError),
    #[error("failed to configure TLS")]
    Tls(#[from] rustls::Error),
    #[error("a request failed")]
    Request(#[from] barque_outbound::Error),
    #[error("a response is malformed")]
    Malformed(#[from] serde_json::Error),
    #[error("the discovery document has an invalid URL")]
    Url(#[from] url::ParseError),
    #[error("the discovery document names the issuer {0}; set oidc.issuer to exactly that")]
    WrongIssuer(String),
}

impl From<SignInError> for OperationError {
    fn from(error: SignInError) -> Self {
        use SignInError::{NoRole, NotConfigured, Rejected, Token};
        if matches!(error, NotConfigured | Rejected(_) | Token(_) | NoRole(_)) {
            return Self::new(ErrorKind::AccessDenied, error.to_string());
        }

        // The cause describes the master's network, so an unauthenticated caller does not get it.
        tracing::warn!(
            error = &error as &dyn std::error::Error,
            "failed to use the console's identity provider"
        );
        Self::new(ErrorKind::Server, "Failed to reach the identity provider. The master's log has the cause.")
    }
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    id_token: Option<String>,
    error: String,
}

/// A provider whose endpoints are known.
struct Discovered {
    config: OidcConfig,
    outbound_networks: Vec<String>,
    client: Client,
    endpoints: Discovery,
    expires_at: Instant,
}

/// The provider that the current settings name.
pub(crate) struct Provider {
    operations: Operations,
    settings: watch::Receiver<ServerConfig>,
    /// The lock is held during a fetch, so that there is at most one.
    discovered: Mutex<Option<Arc<Discovered>>>,
}

impl Provider {
    pub(crate) fn new(operations: Operations, settings: watch::Receiver<ServerConfig>) -> Self {
        Self { operations, settings, discovered: Mutex::default() }
    }

    async fn discover(&self) -> Result<Arc<Discovered>, SignInError> {
        let mut cached = self.discovered.lock().await;
        let ServerConfig { oidc, outbound_networks, .. } = self.settings.borrow().clone();
        let config = oidc.ok_or(SignInError::NotConfigured)?;

        let is_current = |it: &Arc<Discovered>| {
            it.config == config && it.outbound_networks == outbound_networks && Instant::now() < it.expires_at
        };
        if let Some(current) = cached.clone().filter(is_current) {
            return Ok(current);
        }

        let tls = tls_config(tokio::task::spawn_blocking(system_roots).await?)?;
        let policy = AddressPolicy::clone(&self.operations.local());
        let client = Client::new(policy, &Proxies::from_env(), |builder| {
            builder.tls_backend_preconfigured(tls).timeout(REQUEST_TIMEOUT)
        });
        let client = client?.requiring_tls();

        let endpoints: Discovery = get(&client, config.discovery_url()?).await?;
        if endpoints.issuer != config.issuer {
            return Err(SignInError::WrongIssuer(endpoints.issuer));
        }

        let expires_at = Instant::now() + DISCOVERY_TTL;
        let discovered = Discovered { config, outbound_networks, client, endpoints, expires_at };
        Ok(Arc::clone(cached.insert(Arc::new(discovered))))
    }
}

#[async_trait::async_trait]
impl IdentityProvider for Provider {
    fn is_configured(&self) -> bool {
        self.settings.borrow().oidc.is_some()
    }

    async fn authorization_url(&self, attempt: &Attempt) -> Result<String, OperationError> {
        let provider = self.discover().await?;
        let scopes =
            provider.config.scopes.as_ref().map_or_else(|| "email profile".into(), |scopes| scopes.join(" "));

        let mut url = Url::parse(&provider.endpoints.authorization_endpoint).map_err(SignInError::from)?;
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &provider.config.client_id)
            .append_pair("redirect_uri", &attempt.redirect_uri)
            .append_pair("scope", format!("openid {scopes}").trim_end())
            .append_pair("state", &attempt.state)
            .append_pair("nonce", &attempt.nonce)
            .append_pair("code_challenge", &URL_SAFE_NO_PAD.encode(Sha256::digest(&attempt.code_verifier)))
            .append_pair("code_challenge_method", "S256");
        Ok(url.into())
    }

    async fn redeem(&self, attempt: &Attempt, code: &str) -> Result<Identity, OperationError> {
        let provider = self.discover().await?;
        let config = &provider.config;
        let id_token = provider.exchange(attempt, code).await?;

        // Only a valid code leads here, so the keys need no cache, and a withdrawn key is never accepted.
        let url = Url::parse(&provider.endpoints.jwks_uri).map_err(SignInError::from)?;
        let keys = get(&provider.client, url).await?;
        let now_ms = self.operations.replica().wall_clock().0;
        let claims = verify(&id_token, &keys, config, &attempt.nonce, now_ms).map_err(SignInError::from)?;

        let session_name = session_name(&claims);
        let role = config.role(&claims).ok_or_else(|| SignInError::NoRole(session_name.clone()))?.to_owned();
        tracing::info!(subject = ?claim(&claims, "sub"), session_name, role, "the identity provider authenticated a person");

        // IAM names a provider by its URL without the scheme.
        let issuer =
            config.issuer.split_once("://").map_or("", |(_, name)| name).trim_end_matches('/').to_owned();
        Ok(Identity { role, session_name, web_identity: WebIdentity { issuer, claims } })
    }
}

impl Discovered {
    /// Returns the ID token for an authorization code.
    async fn exchange(&self, attempt: &Attempt, code: &str) -> Result<String, SignInError> {
        let OidcConfig { client_id, client_secret, .. } = &self.config;
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", "authorization_code")
            .append_pair("code", code)
            .append_pair("redirect_uri", &attempt.redirect_uri)
            .append_pair("code_verifier", &attempt.code_verifier)
            .extend_pairs(client_secret.is_none().then_some(("client_id", client_id)))
            .finish();

        let mut request =
            self.client.request(Method::POST, Url::parse(&self.endpoints.token_endpoint)?).await?;
        if let Some(secret) = client_secret {
            // RFC 6749 has both parts form-encoded before they become Basic credentials.
            let encode = |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes()));
            request = request.basic_auth(encode(client_id), Some(encode(secret)));
        }
        let response =
            request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form).send().await;

        let TokenResponse { id_token, error } =
            parse(response.map_err(barque_outbound::Error::from)?).await?;
        id_token.ok_or(SignInError::Rejected(error))
    }
}

/// Returns the claims of an ID token if the provider has issued it for this client and this attempt.
fn verify(
    text: &str,
    keys: &KeySet,
    config: &OidcConfig,
    nonce: &str,
    now_ms: u64,
) -> Result<ClaimValues, TokenError> {
    let token = Token::parse(text)?;
    token.verify(keys)?;

    let claims = Claims::parse(token.payload())?;
    claims.check_time(now_ms)?;
    if claims.issuer() != config.issuer {
        return Err(TokenError::Claim("iss"));
    }

    // `condition_values` keeps the token's audiences as `oaud`.
    let mut values = claims.condition_values(&config.client_id);

    // It also ignores the case of names, which would let a claim that people control stand in for that of a rule.
    let names: BTreeMap<String, IgnoredAny> = serde_json::from_slice(token.payload()).unwrap_or_default();
    for rule in &config.roles {
        if !names.keys().filter(|name| name.eq_ignore_ascii_case(&rule.claim)).eq([&rule.claim]) {
            values.remove(&rule.claim.to_ascii_lowercase());
        }
    }

    let is_client = |party: &String| *party == config.client_id;
    if !claim(&values, "oaud").iter().any(is_client) || !claim(&values, "azp").iter().all(is_client) {
        return Err(TokenError::Claim("aud"));
    }
    if claim(&values, "nonce") != [nonce] {
        return Err(TokenError::Claim("nonce"));
    }
    Ok(values)
}

async fn get<T: DeserializeOwned>(client: &Client, url: Url) -> Result<T, SignInError> {
    let response = client.get(url, HeaderMap::new()).await?;
    parse(response.error_for_status().map_err(barque_outbound::Error::from)?).await
}

async fn parse<T: DeserializeOwned>(response: Response) -> Result<T, SignInError> {
    Ok(serde_json::from_slice(&barque_outbound::read(response, DOCUMENT_BYTES_MAX).await?)?)
}
