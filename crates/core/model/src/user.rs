//! Who may sign requests, and the policies that say what for. Names and limits are IAM's.

use crate::error::Invalid;
use crate::limits;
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
            /// Reads a name of letters, digits and `+=,.@_-`.
            ///
            /// # Errors
            /// `InvalidParameterException` for anything else.
            pub fn new(text: &str) -> Result<Self, Invalid> {
                let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"+=,.@_-".contains(&byte);
                if (1..=$length_max).contains(&text.len()) && text.bytes().all(is_plain) {
                    return Ok(Self(text.to_owned()));
                }
                let (noun, length_max) = ($noun, $length_max);
                Err(Invalid::parameter(format!(
                    "{noun} name should be 1 to {length_max} letters, digits and characters of +=,.@_-"
                )))
            }

            /// The name as text.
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
    /// Name of a user. An operator whose certificate has this name is the same person.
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

/// Somebody with access keys of his own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// His name.
    pub name: UserName,
    /// `AIDA` and 16 more characters, never given twice.
    pub id: String,
    /// When he came to be.
    pub created_at: Timestamp,
    /// For conditions on `aws:PrincipalTag`.
    pub tags: Vec<Tag>,
    /// What he may do; none means nothing.
    pub policies: BTreeSet<PolicyName>,
    /// Whether he has or had a policy. An operator is an administrator until then, and never by losing one.
    pub is_limited: bool,
    /// Keys, oldest first.
    pub access_keys: Vec<AccessKey>,
}

/// A key that requests to the AWS endpoint are signed with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// `AKIA` and 16 more characters, never given twice.
    pub id: String,
    /// Its secret, encrypted with a key that is not in the state.
    pub sealed_secret: Vec<u8>,
    /// Whether it may be used now.
    pub is_active: bool,
    /// When it came to be.
    pub created_at: Timestamp,
}

/// A policy document under a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// Its name.
    pub name: PolicyName,
    /// JSON, as it was given.
    pub document: String,
    /// When it came to be.
    pub created_at: Timestamp,
    /// When its document was given last.
    pub updated_at: Timestamp,
}

/// Checks the tags of a user. Policies put their values into patterns, where these characters mean something else.
///
/// # Errors
/// `InvalidParameterException` that names the first bad key.
pub fn validate_tags(tags: &[Tag]) -> Result<(), Invalid> {
    tag::validate(tags)?;
    match tags.iter().find(|tag| tag.value.contains(['*', '?', '$'])) {
        None => Ok(()),
        Some(tag) => {
            Err(Invalid::parameter(format!("Value of tag '{}' of a user cannot have *, ? or $", tag.key)))
        }
    }
}

/// Checks the size of a policy document. What it says is checked where policies are judged.
///
/// # Errors
/// `InvalidParameterException` if it has too many characters, white space not counted.
pub fn validate_document_size(document: &str) -> Result<(), Invalid> {
    let length = document.chars().filter(|character| !character.is_whitespace()).count();
    if length <= limits::POLICY_LENGTH_MAX && document.len() <= limits::POLICY_BYTES_MAX {
        return Ok(());
    }
    Err(Invalid::parameter(format!(
        "A policy has at most {} characters without white space: {length}",
        limits::POLICY_LENGTH_MAX
    )))
}
