//! Derives and caches SigV4 signing keys.
//!
//! The cache is keyed by all inputs of the derivation, including the secret. Every request looks up its secret in
//! the current state first, so an entry cannot authenticate a key that has been deactivated, deleted or replaced.

use std::collections::HashMap;
use std::str::FromStr as _;

use chrono::NaiveDate;
use parking_lot::Mutex;
use scratchstack_aws_signature::{KSecretKey, KSigningKey, KeyLengthError};

use crate::credentials::SECRET_ACCESS_KEY_LENGTH;

/// Number of entries, of about 200 bytes each, at which the cache is cleared.
const ENTRIES_MAX: usize = 1024;
/// Maximum length of a cached service name, which an unauthenticated client can choose.
const SERVICE_BYTES_MAX: usize = 64;

/// The inputs of a derivation.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct KeyScope {
    pub(crate) secret: String,
    pub(crate) date: NaiveDate,
    pub(crate) region: String,
    pub(crate) service: String,
}

/// Recently used signing keys.
#[derive(Default)]
pub(crate) struct SigningKeys(Mutex<HashMap<KeyScope, KSigningKey>>);

impl SigningKeys {
    pub(crate) fn get(&self, scope: KeyScope) -> Result<KSigningKey, KeyLengthError> {
        if let Some(key) = self.0.lock().get(&scope) {
            return Ok(*key);
        }
        let secret = KSecretKey::<{ 4 + SECRET_ACCESS_KEY_LENGTH }>::from_str(&scope.secret)?;
        let key = secret.to_ksigning(scope.date, &scope.region, &scope.service);
        if scope.service.len() <= SERVICE_BYTES_MAX {
            let mut keys = self.0.lock();
            if keys.len() >= ENTRIES_MAX {
                keys.clear();
            }
            keys.insert(scope, key);
        }
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(secret: usize) -> KeyScope {
        let secret = format!("{secret:040}");
        let date = NaiveDate::default();
        KeyScope { secret, date, region: "us-east-1".into(), service: "ecs".into() }
    }

    #[test]
    fn key_depends_on_every_input() {
        let keys = SigningKeys::default();
        let cached = keys.get(scope(0)).unwrap();
        for other in [
            scope(1),
            KeyScope { date: NaiveDate::MAX, ..scope(0) },
            KeyScope { region: "eu-west-1".into(), ..scope(0) },
            KeyScope { service: "iam".into(), ..scope(0) },
        ] {
            assert_ne!(keys.get(other).unwrap(), cached);
        }
        assert_eq!((keys.get(scope(0)).unwrap(), keys.0.lock().len()), (cached, 5));
    }

    #[test]
    fn size_is_bounded() {
        let keys = SigningKeys::default();
        keys.get(KeyScope { service: "x".repeat(SERVICE_BYTES_MAX + 1), ..scope(0) }).unwrap();
        assert!(keys.0.lock().is_empty());
        for secret in 0..=ENTRIES_MAX {
            keys.get(scope(secret)).unwrap();
        }
        assert!(keys.0.lock().len() <= ENTRIES_MAX);
    }
}
