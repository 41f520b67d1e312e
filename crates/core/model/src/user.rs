//! Users, access keys and policies, with IAM's naming rules and limits.

use crate::error::Invalid;
use crate::tag::{self, Tag};
use crate::time::Timestamp;
use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

macro_rules! iam_name {
    ($(#[$doc:meta])* $name:ident, $noun:literal, $length_max:expr) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(String);

        impl $name {
            /// Parses a name of letters, digits and `+=,.@_-`.
            ///
            /// # Errors
            ///
            /// Returns `InvalidParameterException` for other characters or an invalid length.
            pub fn new(text: &str) -> Result<Self, Invalid> {
                let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"+=,.@_-".contains(&byte);
                if (1..=$length_max).contains(&text.len()) && text.bytes().all(is_plain) {
                    return Ok(Self(text.to_owned()));
                }
                let noun = $noun;
                let length_max = $length_max;
                Err(Invalid::parameter(format!(
                    "{noun} name should be 1 to {length_max} letters, digits and characters of +=,.@_-"
                )))
            }

            /// Returns the name as a string slice.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl FromStr for $name {
            type Err = Invalid;
            fn from_str(text: &str) -> Result<Self, Invalid> {
                Self::new(text)
            }
        }
    };
}

iam_name!(
    /// Name of a user. An operator certificate with this name authenticates as the user.
    UserName,
    "User",
    64
);
iam_name!(
    /// Name of a policy.
    PolicyName,
    "Policy",
    128
);

/// A user with access keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// User name.
    pub name: UserName,
    /// `AIDA` and 16 more characters; never reused.
    pub id: String,
    /// Creation time.
    pub created_at: Timestamp,
    /// For conditions on `aws:PrincipalTag`.
    pub tags: Vec<Tag>,
    /// Attached policies; a user without any has no permissions.
    pub policies: BTreeSet<PolicyName>,
    /// Whether a policy has ever been attached. Deleting such a user revokes the operator certificates with its
    /// name.
    pub is_limited: bool,
    /// Access keys, oldest first.
    pub access_keys: Vec<AccessKey>,
}

/// A key for signing requests to the AWS endpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// `AKIA` and 16 more characters; never reused.
    pub id: String,
    /// Whether the key is active.
    pub is_active: bool,
    /// Creation time.
    pub created_at: Timestamp,
    /// Index of the log entry that last changed it.
    pub version: u64,
}

/// A named policy document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// The name.
    pub name: PolicyName,
    /// The JSON document, as submitted.
    pub document: String,
    /// Creation time.
    pub created_at: Timestamp,
    /// When the document was last set.
    pub updated_at: Timestamp,
    /// Index of the log entry that last changed it.
    pub version: u64,
}

/// Validates a user's tags. Policies substitute tag values into patterns, so the values must not contain `*`,
/// `?` or `$`.
///
/// # Errors
///
/// Returns `InvalidParameterException`, naming the first invalid tag.
pub fn validate_tags(tags: &[Tag]) -> Result<(), Invalid> {
    tag::validate(tags)?;
    match tags.iter().find(|tag| tag.value.contains(['*', '?', '$'])) {
        None => Ok(()),
        Some(tag) => {
            Err(Invalid::parameter(format!("Value of user tag '{}' cannot contain *, ? or $", tag.key)))
        }
    }
}
