//! The syntax of repository names, tags and digests.

use std::fmt;

use crate::error::EcrError;

/// A well-formed digest: `sha256:` and 64 lowercase hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Digest(String);

impl Digest {
    pub(crate) fn parse(text: &str) -> Result<Self, EcrError> {
        let is_hex =
            |hex: &str| hex.len() == 64 && hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        let is_valid = text.strip_prefix("sha256:").is_some_and(is_hex);
        is_valid.then(|| Self(text.to_owned())).ok_or(EcrError::InvalidDigest)
    }

    /// Computes the digest of `content`.
    pub(crate) fn of(content: &[u8]) -> Self {
        ring::digest::digest(&ring::digest::SHA256, content).into()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Checks that a computed digest equals this one.
    pub(crate) fn verify(&self, actual: &str) -> Result<(), EcrError> {
        if self.0 == actual {
            return Ok(());
        }
        Err(EcrError::DigestMismatch { expected: self.0.clone(), actual: actual.to_owned() })
    }
}

impl From<ring::digest::Digest> for Digest {
    fn from(sha256: ring::digest::Digest) -> Self {
        Self(format!("sha256:{}", hex::encode(sha256)))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Checks a repository name against the grammar of the OCI distribution specification and ECR's length limits.
pub(crate) fn check_repository(name: &str) -> Result<(), EcrError> {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator = |text: &str| matches!(text, "." | "_" | "__" | "/") || text.bytes().all(|b| b == b'-');
    let is_valid = (2..=256).contains(&name.len())
        && name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && name.split(is_alphanumeric).all(is_separator);
    is_valid.then_some(()).ok_or(EcrError::InvalidName)
}

pub(crate) fn check_tag(tag: &str) -> Result<(), EcrError> {
    let is_valid = (1..=300).contains(&tag.len())
        && !tag.starts_with(['.', '-'])
        && tag.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte));
    is_valid.then_some(()).ok_or(EcrError::InvalidTag)
}

/// Returns whether `tag` matches `pattern`, in which `*` stands for any text.
pub(crate) fn matches_wildcard(pattern: &str, tag: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == tag };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = tag.strip_prefix(first).and_then(|tag| tag.strip_suffix(last));
    inner
        .and_then(|inner| middle.split('*').try_fold(inner, |text, part| Some(text.split_once(part)?.1)))
        .is_some()
}
