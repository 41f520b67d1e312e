//! Tickets, which allow the bearer to run one command in one container within one minute.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use barque_aws_protocol::Code;
use barque_gateway::{AccessKey, Caller, Clock, Credentials};
use hmac::{Hmac, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;

use crate::error::ApiError;

/// Ticket lifetime. The AWS CLI presents a ticket within a second, and its plugin retries for a few seconds.
pub(super) const TICKET_LIFETIME: Duration = Duration::from_secs(60);

/// Maximum size of a session ID. IDs are stored for the ticket lifetime, and any key holder can forge a
/// ticket.
const SESSION_BYTES_MAX: usize = 64;

/// Domain separator that distinguishes ticket signatures from other uses of the same secret.
const PURPOSE: &[u8] = b"barque data channel ticket 1\n";

/// A command that a caller may run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// The ID of the session that the ticket opens.
    pub(crate) session: String,
    pub(crate) cluster: String,
    pub(crate) task: String,
    pub(crate) container: String,
    /// The command and its arguments.
    pub(crate) command: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct Sealed {
    ticket: Ticket,
    access_key_id: String,
    /// The session token of temporary credentials. It contains the secret, which only masters can decrypt.
    session_token: Option<String>,
    expires_at_ms: u64,
}

/// A verified ticket and the caller that it was issued to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Opened {
    pub(super) ticket: Ticket,
    pub(super) caller: Caller,
    pub(super) access_key_id: String,
}

/// Issues and verifies tickets. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Tickets {
    credentials: Arc<dyn Credentials>,
    clock: Clock,
}

impl Tickets {
    pub(crate) fn new(credentials: Arc<dyn Credentials>, clock: Clock) -> Self {
        Self { credentials, clock }
    }

    /// Encodes the ticket and signs it with the caller's secret key.
    pub(crate) async fn seal(
        &self,
        ticket: Ticket,
        access_key_id: &str,
        session_token: Option<&str>,
    ) -> Result<String, ApiError> {
        let internal_error =
            |cause: &str| ApiError::new(Code::Internal, format!("Failed to open the session: {cause}."));
        let key = self.key(access_key_id, session_token).await;
        let signature = key
            .as_ref()
            .and_then(signature)
            .ok_or_else(|| internal_error("the access key no longer exists"))?;
        let expires_at_ms =
            self.now_ms().saturating_add(TICKET_LIFETIME.as_millis().try_into().unwrap_or(u64::MAX));
        let access_key_id = access_key_id.to_owned();
        let session_token = session_token.map(str::to_owned);
        let sealed = Sealed { ticket, access_key_id, session_token, expires_at_ms };
        let body =
            serde_json::to_vec(&sealed).map_err(|_| internal_error("the ticket could not be serialized"))?;
        let signature = signature.chain_update(&body).finalize().into_bytes();
        Ok(format!("{}.{}", hex::encode(&body), hex::encode(signature)))
    }

    /// Decodes a ticket if its signature is valid and it has not expired. Any master may have issued it.
    pub(super) async fn open(&self, text: &str) -> Option<Opened> {
        let (body, signature) = text.split_once('.')?;
        let body = hex::decode(body).ok()?;
        let signature = hex::decode(signature).ok()?;
        let Sealed { ticket, access_key_id, session_token, expires_at_ms } =
            serde_json::from_slice(&body).ok()?;
        let key = self.key(&access_key_id, session_token.as_deref()).await?;
        self::signature(&key)?.chain_update(&body).verify_slice(&signature).ok()?;
        let is_valid = self.now_ms() < expires_at_ms && ticket.session.len() <= SESSION_BYTES_MAX;
        is_valid.then_some(Opened { ticket, caller: key.caller, access_key_id })
    }

    async fn key(&self, access_key_id: &str, session_token: Option<&str>) -> Option<AccessKey> {
        match session_token {
            Some(token) => self.credentials.find_session(access_key_id, token),
            None => self.credentials.find(access_key_id).await.ok()?,
        }
    }

    fn now_ms(&self) -> u64 {
        let since = (self.clock)().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Returns an HMAC that is keyed and primed with the domain separator.
fn signature(key: &AccessKey) -> Option<Hmac<Sha256>> {
    let signature = Hmac::<Sha256>::new_from_slice(key.secret.as_bytes()).ok()?;
    Some(signature.chain_update(PURPOSE))
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;
    use barque_gateway::StaticKey;
    use barque_test_support::aws::{ACCOUNT, KEY, SECRET, recorded_at};

    #[tokio::test]
    async fn rejects_forged_oversized_and_expired_tickets() {
        let credentials = Arc::new(StaticKey::new(KEY, SECRET, ACCOUNT).unwrap());
        let now = Arc::new(Mutex::new(recorded_at()));
        let clock = Arc::clone(&now);
        let tickets = Tickets::new(credentials, Arc::new(move || *clock.lock()));
        let ticket = Ticket {
            session: "s".into(),
            cluster: "default".into(),
            task: "t".into(),
            container: "app".into(),
            command: vec!["sh".into()],
        };
        let text = tickets.seal(ticket.clone(), KEY, None).await.unwrap();
        assert_eq!(tickets.open(&text).await.map(|opened| opened.ticket), Some(ticket.clone()));

        let (body, signature) = text.split_once('.').unwrap();
        let other = hex::encode(String::from_utf8(hex::decode(body).unwrap()).unwrap().replace("app", "db"));
        for forged in [format!("{other}.{signature}"), format!("{body}."), body.to_owned(), String::new()] {
            assert_eq!(tickets.open(&forged).await, None, "{forged}");
        }
        let long = Ticket { session: "s".repeat(SESSION_BYTES_MAX + 1), ..ticket.clone() };
        assert_eq!(tickets.open(&tickets.seal(long, KEY, None).await.unwrap()).await, None);
        assert!(tickets.seal(ticket, "AKIANOBODY", None).await.is_err());

        *now.lock() += TICKET_LIFETIME;
        assert_eq!(tickets.open(&text).await, None, "the ticket has expired");
    }
}
