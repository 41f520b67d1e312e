//! Records Kubernetes events.

use super::Client;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// Kubernetes limits the message of an event to 1 KiB.
const MESSAGE_BYTES_MAX: usize = 1000;

/// What happened to an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) is_warning: bool,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

impl Event {
    pub(crate) fn normal(reason: &'static str, message: impl Into<String>) -> Self {
        let mut message: String = message.into();
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        Self { is_warning: false, reason, message }
    }

    pub(crate) fn warning(reason: &'static str, message: impl Into<String>) -> Self {
        Self { is_warning: true, ..Self::normal(reason, message) }
    }
}

impl Client {
    /// Records an event for the `ObjectReference` `object`. Its name derives from its content, so a controller can repeat
    /// it in every round, and it appears once until Kubernetes expires it.
    pub(crate) async fn record(&self, object: &Value, event: &Event) {
        let Event { is_warning, reason, message } = event;
        let digest = Sha256::digest(format!("{object} {reason} {message}"));
        let time = self.timestamp();

        let body = json!({
            "metadata": {"name": format!("barque.{:.32}", format!("{digest:x}"))},
            "involvedObject": object,
            "source": {"component": "barque"},
            "type": if *is_warning { "Warning" } else { "Normal" },
            "reason": reason,
            "message": message,
            "count": 1,
            "firstTimestamp": time,
            "lastTimestamp": time,
        });

        // The event may exist, and a namespace that is being deleted accepts none.
        let namespace = object["namespace"].as_str().unwrap_or("default");
        if let Err(error) = self.post(&format!("/api/v1/namespaces/{namespace}/events"), &body).await {
            tracing::trace!(%error, %object, "did not record an event");
        }
    }

    /// Returns the current time in the format of Kubernetes.
    pub(crate) fn timestamp(&self) -> String {
        let now_s = self.master.replica().now().0 / 1000;
        jiff::Timestamp::from_second(now_s.cast_signed()).unwrap_or_default().to_string()
    }
}
