//! The settings for sending mail.

use barque_services::{MailRelay, MailTls};
use serde::{Deserialize, Serialize};

/// The port on which relays expect TLS from the start.
const IMPLICIT_TLS_PORT: u16 = 465;

/// The `[mail]` table of the master configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MailConfig {
    /// The SMTP server for SNS's email subscriptions, as `HOST:PORT`.
    pub relay: String,
    /// The sender, as `ADDRESS` or `NAME <ADDRESS>`.
    pub from: String,
    /// The user name, if the relay requires one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The password of `username`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// `starttls`, `implicit` or `none`. If unset, it is `implicit` on port 465 and `starttls` on other ports. The
    /// host's CA certificates verify the relay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<MailTls>,
}

/// The `[mail]` table is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidMailConfig {
    #[error("mail.relay must have the form HOST:PORT, such as smtp.example.com:587")]
    Relay,
    #[error("mail.from must be a mail address, such as barque@example.com")]
    From,
    #[error("mail.username and mail.password must be set together")]
    IncompleteCredentials,
    #[error(
        "mail.password would be sent in clear text: unset mail.tls, or use a relay that needs no password"
    )]
    PasswordWithoutTls,
}

impl MailConfig {
    pub(crate) fn relay(&self) -> Result<MailRelay, InvalidMailConfig> {
        let authority: axum::http::uri::Authority =
            self.relay.parse().map_err(|_| InvalidMailConfig::Relay)?;
        let port = authority.port_u16().ok_or(InvalidMailConfig::Relay)?;
        let tls =
            self.tls.unwrap_or(if port == IMPLICIT_TLS_PORT { MailTls::Implicit } else { MailTls::Starttls });

        if self.username.is_some() != self.password.is_some() {
            return Err(InvalidMailConfig::IncompleteCredentials);
        }
        if self.password.is_some() && tls == MailTls::None {
            return Err(InvalidMailConfig::PasswordWithoutTls);
        }

        Ok(MailRelay {
            host: authority.host().trim_matches(['[', ']']).to_owned(),
            port,
            tls,
            credentials: self.username.clone().zip(self.password.clone()),
            from: self.from.parse().map_err(|_| InvalidMailConfig::From)?,
        })
    }
}
