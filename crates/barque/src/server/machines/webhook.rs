//! Machines by a service of the owner.

use barque_controller::{FleetOrder, Machines, ProviderError};
use barque_model::fargate::Machine;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use hmac::{Hmac, Mac};
use serde::Serialize;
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

/// How long one call may take. The service should ask for machines, not wait for them.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);
/// Calls for one order before it is left for the next round, and the pause after the first; it doubles.
const TRIES: u32 = 3;
const PAUSE: Duration = Duration::from_millis(200);
/// Answers are shown in the log up to so many characters.
const ANSWER_MAX: usize = 200;

/// Sends each order as a POST. Every answer of 200 to 299 says that it is being done.
///
/// The number is absolute and the same order comes again and again: what is so already needs nothing. Whoever wants to skip
/// repeats finds the same `Idempotency-Key` on them. `Barque-Signature` is `sha256=` with the hexadecimal HMAC of the body
/// under the shared secret, which itself never travels.
pub(super) struct Webhook {
    client: reqwest::Client,
    url: String,
    secret: String,
}

/// The body.
#[derive(Serialize)]
struct Wish<'a> {
    /// Name of the instance group.
    group: &'a str,
    /// The cluster that its machines join.
    cluster: &'a str,
    /// How many machines there should be, without those that leave.
    size: u32,
    /// Names of machines that are drained and idle: to be stopped.
    leaving: &'a [String],
    /// What each machine must be like; only for tasks of launch type `FARGATE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<Shape<'a>>,
}

/// A machine for one task.
#[derive(Serialize)]
struct Shape<'a> {
    /// What it must offer; 1024 are one core.
    cpu_units: u32,
    /// The same of its memory.
    memory_mib: u32,
    /// The availability zones that it may be in; absent for any.
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    zones: &'a [String],
}

impl<'a> Wish<'a> {
    fn of(FleetOrder { group, cluster, size, leaving, machine }: &'a FleetOrder) -> Self {
        let shape = |machine: &'a Machine| Shape {
            cpu_units: machine.size.cpu_units,
            memory_mib: machine.size.memory_mib,
            zones: &machine.zones,
        };
        Self { group, cluster, size: *size, leaving, machine: machine.as_ref().map(shape) }
    }
}

impl fmt::Debug for Webhook {
    /// Without the secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Webhook").field("url", &self.url).finish_non_exhaustive()
    }
}

impl Machines for Webhook {
    fn bring<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        self.run(order).err_into().boxed()
    }
}

impl Webhook {
    pub(super) fn new(url: String, secret: String) -> Result<Self, WebhookError> {
        // Another part of this program may have chosen it already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder().timeout(CALL_TIME_MAX).build();
        let client = client.map_err(WebhookError::Client)?;
        Ok(Self { client, url, secret })
    }

    async fn run(&self, order: &FleetOrder) -> Result<(), WebhookError> {
        let body = serde_json::to_vec(&Wish::of(order))?;
        let signature = signature(&self.secret, &body)?;
        let key = hex::encode(&Sha256::digest(&body)[..16]);
        let mut outcome = Ok(());
        for round in 0..TRIES {
            if round > 0 {
                tokio::time::sleep(PAUSE * 2_u32.pow(round - 1)).await;
            }
            let call = self
                .client
                .post(&self.url)
                .header("Content-Type", "application/json")
                .header("Idempotency-Key", &key)
                .header("Barque-Signature", &signature)
                .body(body.clone());
            match call.send().await {
                Ok(answer) if answer.status().is_success() => return Ok(()),
                Ok(answer) => {
                    let status = answer.status();
                    let text: String =
                        answer.text().await.unwrap_or_default().chars().take(ANSWER_MAX).collect();
                    outcome = Err(WebhookError::Status {
                        url: self.url.clone(),
                        status,
                        body: text.trim().to_owned(),
                    });
                    // What it refuses it will refuse again: the next round may have another wish.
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
    use std::sync::{Arc, Mutex};

    type Heard = Arc<Mutex<Vec<(HeaderMap, String)>>>;

    /// A service that gives these answers, one after the other.
    async fn serve(answers: Vec<StatusCode>) -> (Webhook, Heard) {
        let heard = Heard::default();
        let (hears, answers) = (Arc::clone(&heard), Arc::new(Mutex::new(answers.into_iter())));
        let handler = move |headers: HeaderMap, body: String| {
            hears.lock().unwrap().push((headers, body));
            let answer = answers.lock().unwrap().next().unwrap();
            async move { (answer, "so it is") }
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/fleets", listener.local_addr().unwrap());
        let app = Router::new().route("/fleets", post(handler));
        tokio::spawn(async move { axum::serve(listener, app).await });
        (Webhook::new(url, "hush".into()).unwrap(), heard)
    }

    fn order() -> FleetOrder {
        FleetOrder {
            group: "workers".into(),
            cluster: "default".into(),
            size: 3,
            leaving: vec!["a".into()],
            machine: None,
        }
    }

    #[tokio::test]
    async fn a_wish_is_signed_and_tried_again_as_the_same() {
        let (webhook, heard) = serve(vec![StatusCode::BAD_GATEWAY, StatusCode::ACCEPTED]).await;
        webhook.bring(&order()).await.unwrap();
        let heard = heard.lock().unwrap();
        let [(first, body), (second, again)] = heard.as_slice() else { panic!("{} calls", heard.len()) };
        assert_eq!(body, r#"{"group":"workers","cluster":"default","size":3,"leaving":["a"]}"#);
        assert_eq!(body, again);
        assert_eq!(first["idempotency-key"], second["idempotency-key"]);
        // As `openssl dgst -sha256 -hmac hush` says it of the body.
        let expected = "sha256=1e53c1e255d0caefdf1fa45c9176a82cca5a615103ff9ef8e8c0535d1f9bbf82";
        assert_eq!(first["barque-signature"], expected);
    }

    #[test]
    fn machines_for_one_task_are_described() {
        let size = Resources { cpu_units: 256, memory_mib: 512 };
        let machine = Some(Machine { size, zones: vec!["us-east-1a".into()] });
        let body = serde_json::to_string(&Wish::of(&FleetOrder { machine, ..order() })).unwrap();
        let machine = r#""machine":{"cpu_units":256,"memory_mib":512,"zones":["us-east-1a"]}}"#;
        assert!(body.ends_with(machine), "{body}");
    }

    #[tokio::test]
    async fn what_is_refused_is_not_repeated() {
        let (webhook, heard) = serve(vec![StatusCode::FORBIDDEN]).await;
        let error = webhook.bring(&order()).await.unwrap_err().to_string();
        assert!(error.ends_with("403 Forbidden: so it is"), "{error}");
        assert_eq!(heard.lock().unwrap().len(), 1);
    }
}
