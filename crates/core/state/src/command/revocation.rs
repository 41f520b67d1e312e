//! Commands about certificates that count no more.

use alloc::string::String;

/// Revokes the certificates that somebody has now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokeIdentity {
    /// Whose, as they say it: `operator/ann`.
    pub identity: String,
}
