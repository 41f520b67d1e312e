//! A data key wrapped with a secret, which is safe to store next to the data.

use crate::error::SealError;
use crate::key::{DataKey, KEY_BYTES, Salt, cipher, nonce};
use ring::aead::Aad;
use ring::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

/// OWASP's 2023 recommendation for user-chosen secrets. Each guess takes a few tenths of a second.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("the constant is not zero");
/// Secrets of this length are assumed to be unguessable and use fewer iterations, so that startup is not
/// delayed.
const LONG_SECRET_BYTES: usize = 32;
const LONG_SECRET_ITERATIONS: NonZeroU32 = NonZeroU32::new(1_000).expect("the constant is not zero");
const PURPOSE: &[u8] = b"barque data key 1";

/// A [`DataKey`] encrypted with a secret (the contents of a key file, or a passphrase). The wrapped key is
/// not itself secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// PBKDF2-HMAC-SHA256 iteration count.
    iterations: NonZeroU32,
    /// Hex-encoded salt.
    salt: String,
    /// Hex-encoded ciphertext and tag.
    key: String,
}

impl WrappedKey {
    /// Wraps `key` with `secret`.
    #[must_use]
    pub fn new(key: &DataKey, secret: &[u8]) -> Self {
        let iterations = if secret.len() < LONG_SECRET_BYTES { ITERATIONS } else { LONG_SECRET_ITERATIONS };
        let salt: Salt = rand::random();
        let mut wrapped = key.0.to_vec();
        // The salt is fresh, so the derived key encrypts only this message and a fixed nonce is safe.
        let cipher = cipher(&stretch(iterations, &salt, secret));
        let sealed = cipher.seal_in_place_append_tag(nonce(0, 0), Aad::from(PURPOSE), &mut wrapped);
        sealed.expect("the input should be below the cipher's 64 GiB limit");
        Self { iterations, salt: hex::encode(salt), key: hex::encode(wrapped) }
    }

    /// Unwraps the key. This is deliberately slow for short secrets.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unreadable`] if the secret is wrong or the wrapped key is corrupt.
    pub fn open(&self, secret: &[u8]) -> Result<DataKey, SealError> {
        let bytes = |text: &str| hex::decode(text).map_err(|_| SealError::Unreadable);
        let mut wrapped = bytes(&self.key)?;
        let cipher = cipher(&stretch(self.iterations, &bytes(&self.salt)?, secret));
        let opened = cipher.open_in_place(nonce(0, 0), Aad::from(PURPOSE), &mut wrapped);
        let key = opened.ok().and_then(|key| <[u8; KEY_BYTES]>::try_from(&*key).ok());
        key.map(DataKey).ok_or(SealError::Unreadable)
    }
}

fn stretch(iterations: NonZeroU32, salt: &[u8], secret: &[u8]) -> [u8; KEY_BYTES] {
    let mut key = [0; KEY_BYTES];
    derive(PBKDF2_HMAC_SHA256, iterations, salt, secret, &mut key);
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unwraps_only_with_correct_secret() {
        let key = DataKey::generate();
        for secret in ["short", "a passphrase that is far too long to be guessed"] {
            let wrapped = WrappedKey::new(&key, secret.as_bytes());
            assert_eq!(wrapped.open(secret.as_bytes()).as_ref(), Ok(&key));
            assert_eq!(wrapped.open(b"another"), Err(SealError::Unreadable));
            let cut = WrappedKey { key: wrapped.key[..20].to_owned(), ..wrapped };
            assert_eq!(cut.open(secret.as_bytes()), Err(SealError::Unreadable));
        }
    }
}
