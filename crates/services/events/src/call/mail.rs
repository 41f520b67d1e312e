//! Sends mail through the operator's relay.

use std::time::{Duration, SystemTime};

use barque_context::MasterContext;
use lettre::message::Mailbox;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};

use super::Failure;
use crate::sns::message::Message;

/// The time for one mail, from connecting to the relay's acceptance.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How the connection to a relay is protected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    /// The relay must offer STARTTLS.
    Starttls,
    /// The connection starts with TLS.
    Implicit,
    /// The connection is not encrypted.
    None,
}

/// The SMTP server that accepts the installation's mail.
#[derive(Clone)]
pub struct MailRelay {
    /// Its name or address, which its certificate must have.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The protection of the connection.
    pub tls: MailTls,
    /// The user name and the password, if it requires them.
    pub credentials: Option<(String, String)>,
    /// The sender of all mail.
    pub from: Mailbox,
}

impl std::fmt::Debug for MailRelay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MailRelay").field("host", &self.host).finish_non_exhaustive()
    }
}

/// Sets the relay of this master. Without one, mail waits in its queues.
pub fn configure_mail(master: &MasterContext, relay: Option<MailRelay>) {
    master.set_local(relay);
}

/// Sends one mail. Every refusal of the relay is retried, because the operator can correct the settings.
pub(super) async fn send(
    master: &MasterContext,
    sender_name: Option<String>,
    address: &str,
    message: &Message,
    text: String,
) -> Result<(), Failure> {
    let relay = master.local::<Option<MailRelay>>();
    let relay = (*relay).as_ref().ok_or_else(|| {
        Failure::transient(
            "No mail relay is set. Run `barque config set mail.relay=HOST:PORT mail.from=ADDRESS`.",
        )
    })?;

    let invalid =
        |error: &dyn std::error::Error| Failure::permanent(format!("The mail cannot be composed: {error}."));
    let mail = lettre::Message::builder()
        .from(Mailbox::new(sender_name.or_else(|| relay.from.name.clone()), relay.from.email.clone()))
        .to(Mailbox::new(None, address.parse().map_err(|error| invalid(&error))?))
        .subject(message.subject.as_deref().unwrap_or("Notification"))
        .date(SystemTime::UNIX_EPOCH + Duration::from_millis(message.published_at_ms))
        .message_id(Some(format!("<{}@{}>", message.id, relay.from.email.domain())))
        .header(ContentType::TEXT_PLAIN)
        .body(text)
        .map_err(|error| invalid(&error))?;

    let failed = |cause: &dyn std::fmt::Display| {
        Failure::transient(format!(
            "The mail relay {}:{} did not accept the mail: {cause}.",
            relay.host, relay.port
        ))
    };
    let transport = relay.transport().map_err(|error| failed(&error))?;
    let sent = tokio::time::timeout(TIMEOUT, transport.send(mail))
        .await
        .map_err(|_| failed(&"it did not respond"))?;
    sent.map(drop).map_err(|error| failed(&error))
}

impl MailRelay {
    fn transport(&self) -> Result<AsyncSmtpTransport<Tokio1Executor>, lettre::transport::smtp::Error> {
        let tls = match self.tls {
            MailTls::Starttls => Tls::Required(TlsParameters::new(self.host.clone())?),
            MailTls::Implicit => Tls::Wrapper(TlsParameters::new(self.host.clone())?),
            MailTls::None => Tls::None,
        };

        let mut builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&self.host)
            .port(self.port)
            .tls(tls)
            .hello_name(ClientId::Domain(self.from.email.domain().to_owned()));
        if let Some((user, password)) = self.credentials.clone() {
            builder = builder.credentials(Credentials::new(user, password));
        }
        Ok(builder.build())
    }
}
