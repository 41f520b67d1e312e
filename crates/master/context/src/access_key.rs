//! Generates access keys in the format of AWS.

use barque_model::UserName;
use rand::Rng;

/// The alphabet of AWS access key and user IDs.
pub(crate) const ID_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
pub(crate) const ID_LENGTH: usize = 16;
pub(crate) const SECRET_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// The length of every AWS secret access key.
pub(crate) const SECRET_LENGTH: usize = 40;

/// A newly created access key. The secret cannot be retrieved again.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAccessKey {
    /// The user that owns the key.
    pub user: UserName,
    /// The access key ID.
    pub id: String,
    /// The secret access key.
    pub secret: String,
}

impl NewAccessKey {
    /// Generates an access key ID and a secret. `random` returns a secure random string of the given alphabet and
    /// length.
    pub fn generate(mut random: impl FnMut(&[u8], usize) -> String) -> (String, String) {
        (format!("AKIA{}", random(ID_ALPHABET, ID_LENGTH)), random(SECRET_ALPHABET, SECRET_LENGTH))
    }
}

impl std::fmt::Debug for NewAccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewAccessKey").field("user", &self.user).field("id", &self.id).finish_non_exhaustive()
    }
}

/// Returns a secure random string of `length` characters from `alphabet`.
pub fn random_string(alphabet: &[u8], length: usize) -> String {
    // The thread-local RNG is cryptographically secure and seeded by the OS.
    let mut rng = rand::rng();
    (0..length).map(|_| char::from(alphabet[rng.random_range(0..alphabet.len())])).collect()
}
