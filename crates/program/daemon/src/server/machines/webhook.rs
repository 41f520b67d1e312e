//! Machine driver that calls a user-supplied webhook.

use super::payload::Payload;
use barque_controller::{FleetOrder, MachineProvisioner, ProviderError};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use hmac::{Hmac, Mac};
use sha2::{Digest, Sha256};
use std::fmt;
use std::time::Duration;

/// The webhook that scales a fleet could not be called, or rejected the request.
#[derive(Debug, thiserror::Error)]
pub(super) enum WebhookError {
    #[error("failed to create the HTTP client for [machines]: {0}")]
    Client(#[source] reqwest::Error),
    #[error("failed to serialize the webhook request: {0}")]
    Serialize(#[from] serde_json::Error),
    #[error("`secret` in [machines] is not a valid HMAC key")]
    Secret,
    #[error("failed to call webhook {url}: {source}")]
    Request { url: String, source: reqwest::Error },
    #[error("webhook {url} returned {status}: {body}")]
    Status { url: String, status: reqwest::StatusCode, body: String },
}

/// Timeout of one request. The service should request machines, not wait for them.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Attempts per order before it is deferred to the next round, and the initial retry backoff, which doubles.
const ATTEMPTS_MAX: u32 = 3;
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
/// Maximum number of response characters included in an error.
const RESPONSE_CHARS_MAX: usize = 200;

/// Sends each order as a POST request. Any 2xx status means that the order was accepted.
///
/// The size is absolute and the same order is sent repeatedly, so the service must be idempotent. Identical
/// orders carry the same `Idempotency-Key`. `Barque-Signature` is `sha256=` followed by the hexadecimal HMAC
/// of the body, keyed with the shared secret, which is never transmitted.
pub(super) struct Webhook {
    client: reqwest::Client,
    url: String,
    secret: String,
}

impl fmt::Debug for Webhook {
    /// Omits the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Webhook").field("url", &self.url).finish_non_exhaustive()
    }
}

impl MachineProvisioner for Webhook {
    fn reconcile<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        self.run(order).err_into().boxed()
    }
}

impl Webhook {
    pub(super) fn new(url: String, secret: String) -> Result<Self, WebhookError> {
        // The provider may already be installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder().timeout(REQUEST_TIMEOUT).build();
        let client = client.map_err(WebhookError::Client)?;
        Ok(Self { client, url, secret })
    }

    async fn run(&self, order: &FleetOrder) -> Result<(), WebhookError> {
        let body = serde_json::to_vec(&Payload::new(order))?;
        let signature = signature(&self.secret, &body)?;
        let key = hex::encode(&Sha256::digest(&body)[..16]);
        let mut outcome = Ok(());
        for attempt in 0..ATTEMPTS_MAX {
            if attempt > 0 {
                tokio::time::sleep(RETRY_BACKOFF * 2_u32.pow(attempt - 1)).await;
            }
            let call = self
                .client
                .post(&self.url)
                .header("Content-Type", "application/json")
                .header("Idempotency-Key", &key)
                .header("Barque-Signature", &signature)
                .body(body.clone());
            match call.send().await {
                Ok(response) if response.status().is_success() => return Ok(()),
                Ok(response) => {
                    let status = response.status();
                    let text: String =
                        response.text().await.unwrap_or_default().chars().take(RESPONSE_CHARS_MAX).collect();
                    outcome = Err(WebhookError::Status {
                        url: self.url.clone(),
                        status,
                        body: text.trim().to_owned(),
                    });
                    // Retrying a rejected request is pointless. The next round may send a different order.
                    if status.is_client_error() {
                        break;
                    }
                }
                Err(source) => outcome = Err(WebhookError::Request { url: self.url.clone(), source }),
            }
        }
        outcome
    }
}

fn signature(secret: &str, body: &[u8]) -> Result<String, WebhookError> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).map_err(|_| WebhookError::Secret)?;
    mac.update(body);
    Ok(format!("sha256={}", hex::encode(mac.finalize().into_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::Router;
    use axum::http::{HeaderMap, StatusCode};
    use axum::routing::post;
    use barque_model::Resources;
    use barque_model::fargate::Machine;
    use std::sync::{Arc, Mutex};

    type Received = Arc<Mutex<Vec<(HeaderMap, String)>>>;

    /// Starts a server that responds with `statuses` in order.
    async fn serve(statuses: Vec<StatusCode>) -> (Webhook, Received) {
        let received = Received::default();
        let recorder = Arc::clone(&received);
        let statuses = Arc::new(Mutex::new(statuses.into_iter()));
        let handler = move |headers: HeaderMap, body: String| {
            recorder.lock().unwrap().push((headers, body));
            let response = statuses.lock().unwrap().next().unwrap();
            async move { (response, "test body") }
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/fleets", listener.local_addr().unwrap());
        let app = Router::new().route("/fleets", post(handler));
        tokio::spawn(async move { axum::serve(listener, app).await });
        (Webhook::new(url, "hush".into()).unwrap(), received)
    }

    fn order() -> FleetOrder {
        FleetOrder {
            group: "workers".into(),
            cluster: "default".into(),
            size: 3,
            leaving: vec!["a".into()],
            machine: None,
            launching: None,
        }
    }

    #[tokio::test]
    async fn signs_request_and_retries_with_same_key() {
        let (webhook, received) = serve(vec![StatusCode::BAD_GATEWAY, StatusCode::ACCEPTED]).await;
        webhook.reconcile(&order()).await.unwrap();
        let received = received.lock().unwrap();
        let [(first, body), (second, retry_body)] = received.as_slice() else {
            panic!("{} calls", received.len())
        };
        assert_eq!(body, r#"{"group":"workers","cluster":"default","size":3,"leaving":["a"]}"#);
        assert_eq!(body, retry_body);
        assert_eq!(first["idempotency-key"], second["idempotency-key"]);
        // Computed from the body with `openssl dgst -sha256 -hmac hush`.
        let expected = "sha256=1e53c1e255d0caefdf1fa45c9176a82cca5a615103ff9ef8e8c0535d1f9bbf82";
        assert_eq!(first["barque-signature"], expected);
    }

    #[test]
    fn includes_machine_spec_for_fargate() {
        let size = Resources { cpu_units: 256, memory_mib: 512 };
        let machine = Some(Machine { size, zones: vec!["us-east-1a".into()] });
        let body = serde_json::to_string(&Payload::new(&FleetOrder { machine, ..order() })).unwrap();
        let machine = r#""machine":{"cpu_units":256,"memory_mib":512,"zones":["us-east-1a"]}}"#;
        assert!(body.ends_with(machine), "{body}");
    }

    #[tokio::test]
    async fn does_not_retry_client_errors() {
        let (webhook, received) = serve(vec![StatusCode::FORBIDDEN]).await;
        let error = webhook.reconcile(&order()).await.unwrap_err().to_string();
        assert!(error.ends_with("403 Forbidden: test body"), "{error}");
        assert_eq!(received.lock().unwrap().len(), 1);
    }
}
