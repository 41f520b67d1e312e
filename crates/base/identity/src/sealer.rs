//! Secrets that lie where others can read: in the log and the snapshots of all masters, and in every copy of those.

use crate::authority::Authority;
use crate::error::IdentityError;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use std::sync::Arc;

/// What the key is derived for.
const PURPOSE: &[u8] = b"barque sealed secrets 1";

/// Encrypts secrets with a key that all masters have and no copy of their state.
pub struct Sealer(Key);

enum Key {
    /// Derived each time: the authority may have another key by then.
    OfAuthority(Arc<Authority>),
    Own(Box<LessSafeKey>),
}

impl std::fmt::Debug for Sealer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sealer").finish_non_exhaustive()
    }
}

impl Sealer {
    /// With a key derived from an authority's. What was sealed can be read as long as the authority's file has that key; under another
    /// authority it cannot.
    #[must_use]
    pub fn of_authority(authority: &Arc<Authority>) -> Self {
        Self(Key::OfAuthority(Arc::clone(authority)))
    }

    /// With a key derived from a secret that all masters are configured with.
    ///
    /// # Errors
    /// If the cipher takes no such key.
    pub fn of_secret(secret: &[u8]) -> Result<Self, IdentityError> {
        Ok(Self(Key::Own(Box::new(key(secret)?))))
    }

    /// The secret of `owner`, encrypted. Never the same text twice.
    ///
    /// # Errors
    /// If the secret is larger than the cipher takes.
    pub fn seal(&self, owner: &str, secret: &[u8]) -> Result<Vec<u8>, IdentityError> {
        match &self.0 {
            Key::OfAuthority(authority) => seal(&authority.derive(key)?, owner, secret),
            Key::Own(key) => seal(key, owner, secret),
        }
    }

    /// What was sealed for `owner`. `None` if it was not, or with another key.
    #[must_use]
    pub fn open(&self, owner: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        match &self.0 {
            Key::OfAuthority(authority) => {
                authority.find_ever(|secret| open(&key(secret).ok()?, owner, sealed))
            }
            Key::Own(key) => open(key, owner, sealed),
        }
    }
}

fn key(secret: &[u8]) -> Result<LessSafeKey, IdentityError> {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, secret);
    let key = UnboundKey::new(&CHACHA20_POLY1305, hmac::sign(&secret, PURPOSE).as_ref());
    Ok(LessSafeKey::new(key.map_err(|error| IdentityError::malformed("key", &error))?))
}

fn seal(key: &LessSafeKey, owner: &str, secret: &[u8]) -> Result<Vec<u8>, IdentityError> {
    let nonce: [u8; NONCE_LEN] = rand::random();
    let mut sealed = secret.to_vec();
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(owner), &mut sealed)
        .map_err(|error| IdentityError::malformed("secret", &error))?;
    Ok([nonce.as_slice(), &sealed].concat())
}

fn open(key: &LessSafeKey, owner: &str, sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
    let mut secret = sealed.to_vec();
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let opened = key.open_in_place(nonce, Aad::from(owner), &mut secret).ok()?.len();
    secret.truncate(opened);
    Some(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_read_by_who_has_the_key_and_for_its_owner_only() {
        let authority = Arc::new(Authority::generate().unwrap());
        let sealer = Sealer::of_authority(&authority);
        let sealed = sealer.seal("AKIA1", b"secret").unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"secret"));
        assert_ne!(sealed, sealer.seal("AKIA1", b"secret").unwrap());
        // Another master has the same file.
        let same = Sealer::of_authority(&Arc::new(Authority::read(&authority.to_pem()).unwrap()));
        assert_eq!(same.open("AKIA1", &sealed).as_deref(), Some(b"secret".as_slice()));
        assert_eq!(same.open("AKIA2", &sealed), None);
        assert_eq!(same.open("AKIA1", &sealed[..sealed.len() - 1]), None);
        assert_eq!(same.open("AKIA1", b""), None);
        let other = Sealer::of_authority(&Arc::new(Authority::generate().unwrap()));
        assert_eq!(other.open("AKIA1", &sealed), None);
    }
}
