//! The identity encoded in a certificate.

use crate::authority::CLOCK_SKEW_MAX;
use crate::credentials::validity;
use crate::error::IdentityError;
use rustls::pki_types::UnixTime;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// URI scheme of an identity in a certificate.
const SCHEME: &str = "barque://";
/// How long after expiry an agent's certificate can still be renewed, so that a host that was off for a few
/// weeks rejoins automatically. Revoked certificates cannot be renewed.
const RENEWAL_GRACE_PERIOD: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Starts the name of an operator that acts as the root user. Neither IAM nor [`Identity::new`] allows a colon.
const ROOT_PREFIX: &str = "root:";
/// Maximum length of a name, in bytes.
const NAME_LENGTH_MAX: usize = 128;

/// The role of a certificate's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A master.
    Master,
    /// The agent of one container instance.
    Agent,
    /// A person or tool that uses the native API.
    Operator,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Master, Self::Agent, Self::Operator];

    /// Returns the role's name as it appears in certificates.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Agent => "agent",
            Self::Operator => "operator",
        }
    }

    /// Returns the role's name with an indefinite article, for messages.
    #[must_use]
    pub(crate) const fn with_article(self) -> &'static str {
        match self {
            Self::Master => "a master",
            Self::Agent => "an agent",
            Self::Operator => "an operator",
        }
    }
}

/// A role and a name: a master's name, an instance ID or an operator's name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    role: Role,
    name: String,
}

impl Identity {
    /// Creates an identity.
    ///
    /// # Errors
    ///
    /// Returns an error if the name is empty, too long, or contains characters other than letters, digits and
    /// `.-_@`.
    pub fn new(role: Role, name: &str) -> Result<Self, IdentityError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte);
        if name.is_empty() || name.len() > NAME_LENGTH_MAX || !name.bytes().all(is_plain) {
            let message =
                format!("invalid name '{name}': use up to {NAME_LENGTH_MAX} letters, digits and .-_@");
            return Err(IdentityError::Malformed(message));
        }
        Ok(Self { role, name: name.to_owned() })
    }

    /// Creates the identity `operator/root:NAME`, which needs no policy.
    ///
    /// # Errors
    ///
    /// Same as [`Identity::new`].
    pub fn root(name: &str) -> Result<Self, IdentityError> {
        let Self { role, name } = Self::new(Role::Operator, name)?;
        Ok(Self { role, name: format!("{ROOT_PREFIX}{name}") })
    }

    /// Returns the argument of [`Identity::root`] if `name` is that of such an operator.
    #[must_use]
    pub fn root_holder(name: &str) -> Option<&str> {
        name.strip_prefix(ROOT_PREFIX)
    }

    /// Returns the role.
    #[must_use]
    pub const fn role(&self) -> Role {
        self.role
    }

    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the URI that represents this identity in a certificate.
    pub(crate) fn uri(&self) -> String {
        format!("{SCHEME}{self}")
    }

    /// Extracts the identity from a certificate.
    fn from_certificate(certificate: &X509Certificate<'_>) -> Result<Self, IdentityError> {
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

    /// Parses the [`Display`](fmt::Display) format, such as `operator/ann`.
    fn from_str(text: &str) -> Result<Self, IdentityError> {
        let known = text.split_once('/').and_then(|(role, name)| {
            Some((Role::ALL.into_iter().find(|known| known.as_str() == role)?, name))
        });
        let (role, name) = known.ok_or_else(|| {
            IdentityError::Malformed(format!(
                "invalid identity '{text}': expected operator/NAME, agent/ID or master/NAME"
            ))
        })?;
        match name.strip_prefix(ROOT_PREFIX) {
            Some(name) if role == Role::Operator => Self::root(name),
            Some(_) | None => Self::new(role, name),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.role.as_str(), self.name)
    }
}

/// A certificate's identity, issue time and validity period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(crate) identity: Identity,
    /// Issue time, with one-second precision.
    pub(crate) issued_at: SystemTime,
    /// Validity period.
    pub(crate) valid_period: Range<SystemTime>,
}

impl Owner {
    /// Parses the owner of a certificate without verifying the certificate.
    ///
    /// # Errors
    ///
    /// Returns an error if the certificate is malformed or contains no Barque identity.
    pub(crate) fn parse(certificate: &[u8]) -> Result<Self, IdentityError> {
        let valid_period = validity(certificate)?;
        let (_, parsed) = X509Certificate::from_der(certificate)
            .map_err(|error| IdentityError::malformed("certificate", &error))?;
        let identity = Identity::from_certificate(&parsed)?;
        Ok(Self { identity, issued_at: valid_period.start + CLOCK_SKEW_MAX, valid_period })
    }

    pub(crate) fn is_valid_at(&self, now: SystemTime) -> bool {
        self.valid_period.contains(&now)
    }

    /// Returns the last time at which the certificate can be renewed.
    pub(crate) fn renewable_until(&self) -> SystemTime {
        self.valid_period.end
            + if self.identity.role == Role::Agent { RENEWAL_GRACE_PERIOD } else { Duration::ZERO }
    }

    /// Returns the time at which to verify the certificate: `now`, or the start of its validity if it can
    /// only be used for renewal.
    pub(crate) fn verification_time(&self, now: UnixTime) -> UnixTime {
        let time = UNIX_EPOCH + Duration::from_secs(now.as_secs());
        let is_renewable = self.identity.role == Role::Agent && time < self.renewable_until();
        if self.is_valid_at(time) || !is_renewable {
            return now;
        }
        UnixTime::since_unix_epoch(self.valid_period.start.duration_since(UNIX_EPOCH).unwrap_or_default())
    }
}
