//! Certificates that count no more.

use crate::time::Timestamp;
use alloc::string::String;

/// Somebody whose certificates were revoked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revocation {
    /// What the certificates say of their owner: `operator/ann`, `agent/` and the id of an instance, `master/` and a name.
    pub identity: String,
    /// When. Operators may get new certificates afterwards; agents and masters never, because their names are not used twice.
    pub revoked_at: Timestamp,
}
