//! The data key and key derivation.

use ring::aead::{AES_256_GCM, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// Key length in bytes.
pub(crate) const KEY_BYTES: usize = 32;
/// Salt length in bytes.
pub(crate) const SALT_BYTES: usize = 16;

/// A key derivation salt.
pub(crate) type Salt = [u8; SALT_BYTES];

/// The root key for all encrypted data in one data directory.
#[derive(Clone, PartialEq, Eq)]
pub struct DataKey(pub(crate) [u8; KEY_BYTES]);

impl std::fmt::Debug for DataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DataKey").finish_non_exhaustive()
    }
}

impl DataKey {
    /// Generates a random key.
    #[must_use]
    pub fn generate() -> Self {
        Self(rand::random())
    }

    /// Derives the key for a purpose and salt.
    pub(crate) fn derive(&self, purpose: &[u8], salt: &Salt) -> LessSafeKey {
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &self.0));
        context.update(purpose);
        context.update(salt);
        cipher(context.sign().as_ref())
    }
}

/// Creates the cipher for a 32-byte key.
pub(crate) fn cipher(key: &[u8]) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, key);
    LessSafeKey::new(key.expect("a SHA-256 output should have the length of an AES-256 key"))
}

/// Builds a nonce from the counter `number` and the domain separation byte `kind`.
pub(crate) fn nonce(kind: u8, number: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[0] = kind;
    nonce[NONCE_LEN - 8..].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}
