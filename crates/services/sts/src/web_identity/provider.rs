//! Fetches the keys of OpenID Connect providers through discovery, and caches them.
//!
//! Anyone can present a token, so the work that a token causes is bounded: a master has at most one fetch in
//! progress per provider, and pauses between fetches whatever their result.

use barque_outbound::{AddressPolicy, Client, Proxies, system_roots};
use barque_service_kit::Error;
use parking_lot::Mutex;
use reqwest::Url;
use reqwest::header::HeaderMap;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

use super::tls;
use crate::jwt::{KeySet, Token};
use crate::shapes::code;

/// How long keys are used, and thus how long a key that the provider has withdrawn is still accepted.
const KEYS_TTL: Duration = Duration::from_secs(600);
/// Minimum time between two fetches from one provider.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for fetching both documents.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const DOCUMENT_BYTES_MAX: usize = 256 * 1024;
/// Number of entries at which the cache is cleared. It is twice the quota of providers.
const ENTRIES_MAX: usize = 200;

#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("failed to load the system's CA certificates")]
    Roots(#[from] tokio::task::JoinError),
    #[error("failed to configure TLS")]
    Tls(#[from] rustls::Error),
    #[error("the request failed")]
    Request(#[from] barque_outbound::Error),
    #[error("the URL of a document is invalid")]
    InvalidUrl,
    #[error("a document is malformed")]
    Malformed(#[from] serde_json::Error),
    #[error("the discovery document names another issuer")]
    WrongIssuer,
    #[error("the provider did not respond in time")]
    Timeout,
}

/// The name of a provider and its thumbprints. Keys that were fetched under other thumbprints are not reused.
type Source = (String, Vec<String>);

#[derive(Default)]
pub(super) struct KeyCache(Mutex<HashMap<Source, Arc<Entry>>>);

#[derive(Default)]
struct Entry {
    /// The keys, and when they were fetched.
    keys: Mutex<Option<(Arc<KeySet>, Instant)>>,
    /// When the last fetch ended. The lock is held during a fetch.
    last_fetch: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl KeyCache {
    /// Returns the keys of a registered provider. They are fetched again if they lack the key of `token`.
    pub(super) async fn get(
        &self,
        name: &str,
        thumbprints: &[String],
        token: &Token<'_>,
        policy: &AddressPolicy,
    ) -> Result<Arc<KeySet>, Error> {
        let entry = self.entry((name.to_owned(), thumbprints.to_vec()));
        if let Some(keys) = entry.current().filter(|keys| token.has_key_in(keys)) {
            return Ok(keys);
        }
        let mut last_fetch = entry.last_fetch.lock().await;
        if last_fetch.is_none_or(|at| at.elapsed() >= FETCH_INTERVAL) {
            let fetched = tokio::time::timeout(FETCH_TIMEOUT, fetch(name, thumbprints, policy)).await;
            match fetched.unwrap_or(Err(FetchError::Timeout)) {
                Ok(keys) => *entry.keys.lock() = Some((Arc::new(keys), Instant::now())),
                Err(error) => {
                    let error: &dyn std::error::Error = &error;
                    tracing::warn!(
                        provider = name,
                        error,
                        "failed to fetch the keys of an OpenID Connect provider"
                    );
                }
            }
            *last_fetch = Some(Instant::now());
        }
        // The cause describes the master's network, so it is not sent to an unauthenticated caller.
        let message =
            "Couldn't retrieve verification key from your identity provider. The master's log has the cause.";
        entry.current().ok_or_else(|| Error::new(code::IDP_COMMUNICATION_ERROR, message))
    }

    fn entry(&self, source: Source) -> Arc<Entry> {
        let mut entries = self.0.lock();
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        Arc::clone(entries.entry(source).or_default())
    }
}

impl Entry {
    fn current(&self) -> Option<Arc<KeySet>> {
        self.keys.lock().clone().filter(|(_, at)| at.elapsed() < KEYS_TTL).map(|(keys, _)| keys)
    }
}

async fn fetch(name: &str, thumbprints: &[String], policy: &AddressPolicy) -> Result<KeySet, FetchError> {
    let roots = tokio::task::spawn_blocking(system_roots).await?;
    let tls = tls::config(roots, thumbprints.to_vec())?;
    let client = Client::new(policy.clone(), &Proxies::from_env(), |builder| {
        builder.tls_backend_preconfigured(tls).https_only(true)
    })?;

    let issuer = format!("https://{}", name.trim_end_matches('/'));
    let discovery: Discovery =
        document(&client, &format!("{issuer}/.well-known/openid-configuration")).await?;
    if discovery.issuer.trim_end_matches('/') != issuer {
        return Err(FetchError::WrongIssuer);
    }
    document(&client, &discovery.jwks_uri).await
}

async fn document<T: DeserializeOwned>(client: &Client, url: &str) -> Result<T, FetchError> {
    let url = Url::parse(url).map_err(|_| FetchError::InvalidUrl)?;
    let response = client.get(url, HeaderMap::new()).await?;
    let response = response.error_for_status().map_err(barque_outbound::Error::from)?;

    let body = barque_outbound::read(response, DOCUMENT_BYTES_MAX).await?;
    Ok(serde_json::from_slice(&body)?)
}
