//! What the state machine knows about IAM's rows in the store.
//!
//! Row bodies are opaque. Three index entries determine which events and revocations a commit causes.

/// The prefix of IAM's resource kinds.
pub const KIND_PREFIX: &str = "iam:";

/// A change to a row with this index entry emits `UserChanged` for the entry's value. The entry is unique on
/// the user's own row, and not unique on rows that belong to the user.
pub const USER_INDEX: &str = "user-name";

/// Like [`USER_INDEX`], for `PolicyChanged`.
pub const POLICY_INDEX: &str = "policy-name";

/// Removing this index entry revokes the certificates of the identity that is its value. An operator without
/// a user has full permissions, so a certificate must not outlive the user that restricted it.
pub const CERTIFICATE_INDEX: &str = "restricted-certificate";
