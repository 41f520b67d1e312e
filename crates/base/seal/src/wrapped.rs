//! A data key that a secret opens: what can lie beside the data.

use crate::error::SealError;
use crate::key::{DataKey, KEY_BYTES, Salt, cipher, nonce};
use ring::aead::Aad;
use ring::pbkdf2::{PBKDF2_HMAC_SHA256, derive};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

/// What OWASP asks for since 2023 where people choose the secret: some tenths of a second for each guess.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not 0");
/// Nobody guesses what is as long as this, and no start has to wait for it.
const LONG_BYTES: usize = 32;
const ITERATIONS_OF_LONG: NonZeroU32 = NonZeroU32::new(1_000).expect("it is not 0");
const PURPOSE: &[u8] = b"barque data key 1";

/// A [`DataKey`], encrypted with a secret: the contents of a key file, or a passphrase. No secret itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// Of PBKDF2 with HMAC-SHA256.
    iterations: NonZeroU32,
    /// Hexadecimal.
    salt: String,
    /// Key and tag, hexadecimal.
    key: String,
}

impl WrappedKey {
    /// Encrypts a key.
    #[must_use]
    pub fn new(key: &DataKey, secret: &[u8]) -> Self {
        let iterations = if secret.len() < LONG_BYTES { ITERATIONS } else { ITERATIONS_OF_LONG };
        let salt: Salt = rand::random();
        let mut wrapped = key.0.to_vec();
        // The salt is new, so this key encrypts this one message.
        let cipher = cipher(&stretch(iterations, &salt, secret));
        let sealed = cipher.seal_in_place_append_tag(nonce(0, 0), Aad::from(PURPOSE), &mut wrapped);
        sealed.expect("the cipher takes 64 GiB at once");
        Self { iterations, salt: hex::encode(salt), key: hex::encode(wrapped) }
    }

    /// The key. Takes a while where people chose the secret.
    ///
    /// # Errors
    /// [`SealError::Unreadable`] if this is not the secret.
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
    fn the_secret_opens_the_key_and_nothing_else_does() {
        let key = DataKey::generate();
        for secret in ["short", "a phrase that is longer than anybody would guess"] {
            let wrapped = WrappedKey::new(&key, secret.as_bytes());
            assert_eq!(wrapped.open(secret.as_bytes()).as_ref(), Ok(&key));
            assert_eq!(wrapped.open(b"another"), Err(SealError::Unreadable));
            let cut = WrappedKey { key: wrapped.key[..20].to_owned(), ..wrapped };
            assert_eq!(cut.open(secret.as_bytes()), Err(SealError::Unreadable));
        }
    }
}
