//! What the state machine knows about IAM's rows in the store.
//!
//! [`IAM_LEVEL`](crate::store::IAM_LEVEL) freezes the tables of users and policies. The IAM service copies them to
//! rows and then writes the [marker](migrated_key), whose commit empties the tables. From then on, three index
//! entries give rows the effects that the commands on the tables had. Row bodies remain opaque.

use crate::state::State;
use barque_store::Key;

/// The prefix of IAM's resource kinds.
pub const KIND_PREFIX: &str = "iam:";

/// The kind of the rows that track the migration.
pub const MIGRATION_KIND: &str = "iam:migration";

/// The ID of the marker row.
pub const MIGRATED_ID: &str = "complete";

/// A change to a row with this index entry emits `UserChanged` for the entry's value. The entry is unique on
/// the user's own row, and not unique on rows that belong to the user.
pub const USER_INDEX: &str = "user-name";

/// Like [`USER_INDEX`], for `PolicyChanged`.
pub const POLICY_INDEX: &str = "policy-name";

/// Removing this index entry revokes the certificates of the identity that is its value. An operator without
/// a user has full permissions, so a certificate must not outlive the user that restricted it.
pub const CERTIFICATE_INDEX: &str = "restricted-certificate";

/// Returns the key of the row that marks the migration as complete. It is never deleted.
#[must_use]
pub fn migrated_key() -> Key {
    Key::new(MIGRATION_KIND, MIGRATED_ID)
}

/// Returns whether users and policies are rows in the store. If not, only the tables are authoritative.
#[must_use]
pub fn is_migrated(state: &State) -> bool {
    state.store().get(&migrated_key()).is_some()
}
