//! Encrypts secrets that are stored in the Raft log, snapshots and backups.

use crate::authority::CertificateAuthority;
use crate::error::IdentityError;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use std::sync::Arc;

/// Key derivation label.
const PURPOSE: &[u8] = b"barque sealed secrets 1";

/// Encrypts secrets with a key that all masters have, but that is not part of the replicated state.
pub struct Sealer(Key);

enum Key {
    /// The key is derived on each use, because the CA may have been rotated.
    FromCa(Arc<CertificateAuthority>),
    Fixed(Box<LessSafeKey>),
}

impl std::fmt::Debug for Sealer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sealer").finish_non_exhaustive()
    }
}

impl Sealer {
    /// Creates a sealer whose key is derived from the CA's key. Sealed data stays readable as long as the CA
    /// file contains that key.
    #[must_use]
    pub fn from_ca(ca: &Arc<CertificateAuthority>) -> Self {
        Self(Key::FromCa(Arc::clone(ca)))
    }

    /// Creates a sealer whose key is derived from a secret configured on all masters.
    ///
    /// # Errors
    ///
    /// Returns an error if the cipher rejects the derived key.
    pub fn from_secret(secret: &[u8]) -> Result<Self, IdentityError> {
        Ok(Self(Key::Fixed(Box::new(key(secret)?))))
    }

    /// Encrypts `secret` with a random nonce, binding it to `owner`.
    ///
    /// # Errors
    ///
    /// Returns an error if the secret is too large for the cipher.
    pub fn seal(&self, owner: &str, secret: &[u8]) -> Result<Vec<u8>, IdentityError> {
        match &self.0 {
            Key::FromCa(ca) => seal(&ca.derive(key)?, owner, secret),
            Key::Fixed(key) => seal(key, owner, secret),
        }
    }

    /// Decrypts data sealed for `owner`. Returns `None` if it is corrupt or was sealed for another owner or
    /// with another key.
    #[must_use]
    pub fn open(&self, owner: &str, sealed: &[u8]) -> Option<Vec<u8>> {
        match &self.0 {
            Key::FromCa(ca) => ca.find_map_keys(|secret| open(&key(secret).ok()?, owner, sealed)),
            Key::Fixed(key) => open(key, owner, sealed),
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
    fn opens_only_with_same_key_and_owner() {
        let ca = Arc::new(CertificateAuthority::generate().unwrap());
        let sealer = Sealer::from_ca(&ca);
        let sealed = sealer.seal("AKIA1", b"secret").unwrap();
        assert!(!sealed.windows(6).any(|part| part == b"secret"));
        assert_ne!(sealed, sealer.seal("AKIA1", b"secret").unwrap());
        // Another master has the same CA file.
        let same = Sealer::from_ca(&Arc::new(CertificateAuthority::from_pem(&ca.to_pem()).unwrap()));
        assert_eq!(same.open("AKIA1", &sealed).as_deref(), Some(b"secret".as_slice()));
        assert_eq!(same.open("AKIA2", &sealed), None);
        assert_eq!(same.open("AKIA1", &sealed[..sealed.len() - 1]), None);
        assert_eq!(same.open("AKIA1", b""), None);
        let other = Sealer::from_ca(&Arc::new(CertificateAuthority::generate().unwrap()));
        assert_eq!(other.open("AKIA1", &sealed), None);
    }
}
