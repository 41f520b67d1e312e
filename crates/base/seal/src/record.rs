//! In-place encryption of small records.

use crate::error::SealError;
use crate::key::{DataKey, SALT_BYTES, Salt, nonce};
use parking_lot::Mutex;
use ring::aead::{Aad, LessSafeKey, MAX_TAG_LEN};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// No plaintext record starts with these bytes: a protobuf message never starts with 0, and a timestamp only
/// after 590,000 years.
const MAGIC: &[u8] = b"\0BS\x01";
const PURPOSE: &[u8] = b"barque records 1";
const NUMBER_BYTES: usize = 8;
const HEADER_BYTES: usize = MAGIC.len() + SALT_BYTES + NUMBER_BYTES;

/// Number of bytes that sealing adds to a record.
pub const OVERHEAD_BYTES: usize = HEADER_BYTES + MAX_TAG_LEN;

/// Encrypts and decrypts the data of one data directory. Cheap to clone. The default has no key: it writes
/// plaintext and reads only plaintext.
#[derive(Clone, Default)]
pub struct Sealer(Option<Arc<Keys>>);

struct Keys {
    data: DataKey,
    /// Salt of the current process run.
    salt: Salt,
    key: LessSafeKey,
    next: AtomicU64,
    /// Cached key of the earlier run whose records were read most recently.
    earlier: Mutex<Option<(Salt, Arc<LessSafeKey>)>>,
}

impl std::fmt::Debug for Sealer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_some() { "Sealer" } else { "Sealer (plain)" })
    }
}

impl Sealer {
    /// Creates a sealer with a data key.
    #[must_use]
    pub fn new(data: DataKey) -> Self {
        let salt: Salt = rand::random();
        let key = data.derive(PURPOSE, &salt);
        Self(Some(Arc::new(Keys { data, salt, key, next: AtomicU64::new(0), earlier: Mutex::new(None) })))
    }

    /// Returns whether this sealer encrypts.
    #[must_use]
    pub const fn has_key(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn data_key(&self) -> Option<&DataKey> {
        self.0.as_ref().map(|keys| &keys.data)
    }

    /// Appends a record to `buffer`, encrypting in place whatever `write` appends. The record can be
    /// decrypted only with the same `location`.
    pub fn seal(&self, buffer: &mut Vec<u8>, location: &[u8], write: impl FnOnce(&mut Vec<u8>)) {
        let Some(keys) = &self.0 else { return write(buffer) };
        let number = keys.next.fetch_add(1, Ordering::Relaxed);
        buffer.extend_from_slice(MAGIC);
        buffer.extend_from_slice(&keys.salt);
        buffer.extend_from_slice(&number.to_le_bytes());
        let begin = buffer.len();
        write(buffer);
        let text = &mut buffer[begin..];
        let tag = keys.key.seal_in_place_separate_tag(nonce(0, number), Aad::from(location), text);
        buffer.extend_from_slice(tag.expect("the input should be below the cipher's 64 GiB limit").as_ref());
    }

    /// Decrypts a record in place and returns the range of the plaintext. For an unencrypted record, that is
    /// the whole record.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is missing or wrong, or the record was modified or sealed for another
    /// location.
    pub fn open(&self, record: &mut [u8], location: &[u8]) -> Result<Range<usize>, SealError> {
        if !record.starts_with(MAGIC) {
            return Ok(0..record.len());
        }
        let keys = self.0.as_ref().ok_or(SealError::NoKey)?;
        let (header, sealed) = record.split_at_mut_checked(HEADER_BYTES).ok_or(SealError::Unreadable)?;
        let (salt, number) = header[MAGIC.len()..].split_at(SALT_BYTES);
        let number = number.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let nonce = nonce(0, number);
        let location = Aad::from(location);
        let text = if keys.salt == salt {
            keys.key.open_in_place(nonce, location, sealed)
        } else {
            keys.earlier(salt).open_in_place(nonce, location, sealed)
        };
        let length = text.map_err(|_| SealError::Unreadable)?.len();
        Ok(HEADER_BYTES..HEADER_BYTES + length)
    }
}

impl Keys {
    /// Returns the key of an earlier run. Records of one run are contiguous, so caching one key suffices.
    fn earlier(&self, salt: &[u8]) -> Arc<LessSafeKey> {
        let mut earlier = self.earlier.lock();
        if let Some((_, key)) = earlier.as_ref().filter(|(known, _)| known == salt) {
            return Arc::clone(key);
        }
        let salt: Salt = *salt.first_chunk().unwrap_or(&[0; SALT_BYTES]);
        let key = Arc::new(self.data.derive(PURPOSE, &salt));
        *earlier = Some((salt, Arc::clone(&key)));
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(sealer: &Sealer, location: &[u8], text: &[u8]) -> Vec<u8> {
        let mut buffer = b"before".to_vec();
        sealer.seal(&mut buffer, location, |buffer| buffer.extend_from_slice(text));
        buffer.split_off(6)
    }

    fn opened(sealer: &Sealer, location: &[u8], mut record: Vec<u8>) -> Result<Vec<u8>, SealError> {
        let text = sealer.open(&mut record, location)?;
        Ok(record[text].to_vec())
    }

    #[test]
    fn opens_only_with_same_key_and_location() {
        let key = DataKey::generate();
        let sealer = Sealer::new(key.clone());
        let record = sealed(&sealer, b"7", b"a secret");
        assert_eq!(record.len(), 8 + OVERHEAD_BYTES);
        assert!(!record.windows(6).any(|part| part == b"secret"));
        assert_ne!(record, sealed(&sealer, b"7", b"a secret"), "each record should use a new nonce");
        assert_eq!(opened(&sealer, b"7", record.clone()).as_deref(), Ok(b"a secret".as_slice()));
        // Simulate a restart.
        let later = Sealer::new(key);
        for _ in 0..2 {
            assert_eq!(opened(&later, b"7", record.clone()).as_deref(), Ok(b"a secret".as_slice()));
        }
        assert_eq!(opened(&later, b"8", record.clone()), Err(SealError::Unreadable));
        assert_eq!(
            opened(&Sealer::new(DataKey::generate()), b"7", record.clone()),
            Err(SealError::Unreadable)
        );
        assert_eq!(opened(&Sealer::default(), b"7", record.clone()), Err(SealError::NoKey));
        for cut in [record.len() - 1, HEADER_BYTES, 5] {
            assert_eq!(opened(&later, b"7", record[..cut].to_vec()), Err(SealError::Unreadable), "{cut}");
        }
    }

    #[test]
    fn reads_plaintext_records_unchanged() {
        assert_eq!(sealed(&Sealer::default(), b"7", b"plain"), b"plain");
        let sealer = Sealer::new(DataKey::generate());
        for text in [b"plain".as_slice(), b"", b"\0"] {
            assert_eq!(opened(&sealer, b"7", text.to_vec()).as_deref(), Ok(text));
        }
    }
}
