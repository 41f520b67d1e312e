//! The key of a disk, and what is derived from it.

use ring::aead::{AES_256_GCM, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// Bytes of a key.
pub(crate) const KEY_BYTES: usize = 32;
/// Bytes of a salt.
pub(crate) const SALT_BYTES: usize = 16;

/// With which a key is derived.
pub(crate) type Salt = [u8; SALT_BYTES];

/// The one key behind everything that an owner of a disk has encrypted there.
#[derive(Clone, PartialEq, Eq)]
pub struct DataKey(pub(crate) [u8; KEY_BYTES]);

impl std::fmt::Debug for DataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DataKey").finish_non_exhaustive()
    }
}

impl DataKey {
    /// A new one.
    #[must_use]
    pub fn generate() -> Self {
        Self(rand::random())
    }

    /// The key for one purpose and one salt.
    pub(crate) fn derive(&self, purpose: &[u8], salt: &Salt) -> LessSafeKey {
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &self.0));
        context.update(purpose);
        context.update(salt);
        cipher(context.sign().as_ref())
    }
}

/// The cipher with 32 bytes as its key.
pub(crate) fn cipher(key: &[u8]) -> LessSafeKey {
    let key = UnboundKey::new(&AES_256_GCM, key);
    LessSafeKey::new(key.expect("a SHA-256 has as many bytes as the key of this cipher"))
}

/// The nonce of a number, for ciphertexts of one kind.
pub(crate) fn nonce(kind: u8, number: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[0] = kind;
    nonce[NONCE_LEN - 8..].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}
