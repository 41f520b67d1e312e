//! What a certificate says of its owner.

use crate::authority::BACKDATED;
use crate::credentials::validity;
use crate::error::IdentityError;
use rustls::pki_types::UnixTime;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// How an identity begins in a certificate.
const SCHEME: &str = "barque://";
/// For how long after its end the certificate of an agent still gets it a new one: a machine that was off for some weeks comes back by
/// itself. Who was revoked does not.
const RENEWABLE: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Longest name.
const NAME_LENGTH_MAX: usize = 128;

/// What the owner of a certificate is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A member of the masters.
    Master,
    /// The agent of one container instance.
    Agent,
    /// A person or a program that uses the native API.
    Operator,
}

impl Role {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Master, Self::Agent, Self::Operator];

    /// As in a certificate.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Agent => "agent",
            Self::Operator => "operator",
        }
    }

    /// For sentences.
    #[must_use]
    pub(crate) const fn with_article(self) -> &'static str {
        match self {
            Self::Master => "a master",
            Self::Agent => "an agent",
            Self::Operator => "an operator",
        }
    }
}

/// A role and a name: of a master, of an instance (its id), of a person.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    role: Role,
    name: String,
}

impl Identity {
    /// An identity.
    ///
    /// # Errors
    /// If the name is empty, too long or has other characters than letters, digits and `.-_@`.
    pub fn new(role: Role, name: &str) -> Result<Self, IdentityError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte);
        if name.is_empty() || name.len() > NAME_LENGTH_MAX || !name.bytes().all(is_plain) {
            let message = format!("'{name}' is no name: up to {NAME_LENGTH_MAX} letters, digits and .-_@");
            return Err(IdentityError::Malformed(message));
        }
        Ok(Self { role, name: name.to_owned() })
    }

    /// What it is.
    #[must_use]
    pub const fn role(&self) -> Role {
        self.role
    }

    /// Who it is.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// As it stands in a certificate.
    pub(crate) fn uri(&self) -> String {
        format!("{SCHEME}{self}")
    }

    /// The identity in a certificate.
    fn in_certificate(certificate: &X509Certificate<'_>) -> Result<Self, IdentityError> {
        let names = certificate.subject_alternative_name().ok().flatten();
        let uris = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| {
            if let GeneralName::URI(uri) = name { uri.strip_prefix(SCHEME) } else { None }
        });
        let mut identities = uris.filter_map(|uri| uri.parse().ok());
        identities.next().ok_or_else(|| {
            IdentityError::Malformed("the certificate names no master, agent or operator".to_owned())
        })
    }
}

impl FromStr for Identity {
    type Err = IdentityError;

    /// Reads what [`Display`](fmt::Display) prints: `operator/ann`.
    fn from_str(text: &str) -> Result<Self, IdentityError> {
        let known = text.split_once('/').and_then(|(role, name)| {
            Some((Role::ALL.into_iter().find(|known| known.as_str() == role)?, name))
        });
        let (role, name) = known.ok_or_else(|| {
            IdentityError::Malformed(format!(
                "'{text}' is nobody: write operator/NAME, agent/ID or master/NAME"
            ))
        })?;
        Self::new(role, name)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.role.as_str(), self.name)
    }
}

/// Whose a certificate is, and since when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(crate) identity: Identity,
    /// When it was made, to the second.
    pub(crate) issued_at: SystemTime,
    /// From when until when it is good.
    pub(crate) good: Range<SystemTime>,
}

impl Owner {
    /// The owner of a certificate. Whether the certificate is to be trusted is asked elsewhere.
    ///
    /// # Errors
    /// If it is no certificate, or one of somebody else's.
    pub(crate) fn of(certificate: &[u8]) -> Result<Self, IdentityError> {
        let good = validity(certificate)?;
        let (_, parsed) = X509Certificate::from_der(certificate)
            .map_err(|error| IdentityError::malformed("certificate", &error))?;
        let identity = Identity::in_certificate(&parsed)?;
        Ok(Self { identity, issued_at: good.start + BACKDATED, good })
    }

    pub(crate) fn is_good_at(&self, now: SystemTime) -> bool {
        self.good.contains(&now)
    }

    /// Until when the certificate gets its owner a new one.
    pub(crate) fn renewable_until(&self) -> SystemTime {
        self.good.end + if self.identity.role == Role::Agent { RENEWABLE } else { Duration::ZERO }
    }

    /// The time for which the certificate has to be good: now, or when it was made, if that is enough for a new one.
    pub(crate) fn checked_at(&self, now: UnixTime) -> UnixTime {
        let time = UNIX_EPOCH + Duration::from_secs(now.as_secs());
        let is_renewable = self.identity.role == Role::Agent && time < self.renewable_until();
        if self.is_good_at(time) || !is_renewable {
            return now;
        }
        UnixTime::since_unix_epoch(self.good.start.duration_since(UNIX_EPOCH).unwrap_or_default())
    }
}
