//! Certificate revocations.

use crate::time::Timestamp;
use alloc::string::String;

/// An identity whose certificates were revoked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revocation {
    /// The identity in the certificates: `operator/NAME`, `agent/INSTANCE_ID` or `master/NAME`.
    pub identity: String,
    /// Revocation time. Operators may be issued new certificates afterwards; agents and masters never are,
    /// because their names are not reused.
    pub revoked_at: Timestamp,
}
