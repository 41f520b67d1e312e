//! Certificate revocation commands.

use alloc::string::String;

/// Revokes an identity's current certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokeIdentity {
    /// The identity as it appears in its certificates, such as `operator/ann`.
    pub identity: String,
}
