//! Records: small, many, each encrypted in the buffer that it was encoded into.

use crate::error::SealError;
use crate::key::{DataKey, SALT_BYTES, Salt, nonce};
use parking_lot::Mutex;
use ring::aead::{Aad, LessSafeKey, MAX_TAG_LEN};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// No encoding of ours begins so: a protobuf message never begins with 0, a time only after 590 000 years.
const MAGIC: &[u8] = b"\0BS\x01";
const PURPOSE: &[u8] = b"barque records 1";
const NUMBER_BYTES: usize = 8;
const HEAD_BYTES: usize = MAGIC.len() + SALT_BYTES + NUMBER_BYTES;

/// By how much a record grows when it is sealed.
pub const OVERHEAD_BYTES: usize = HEAD_BYTES + MAX_TAG_LEN;

/// Encrypts and decrypts what one owner keeps on its disk. Cheap to clone. The default leaves everything as it is, and reads only
/// what is not encrypted.
#[derive(Clone, Default)]
pub struct Sealer(Option<Arc<Keys>>);

struct Keys {
    data: DataKey,
    /// Of this run of the process.
    salt: Salt,
    key: LessSafeKey,
    next: AtomicU64,
    /// Of the run whose records were read last.
    earlier: Mutex<Option<(Salt, Arc<LessSafeKey>)>>,
}

impl std::fmt::Debug for Sealer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.0.is_some() { "Sealer" } else { "Sealer (plain)" })
    }
}

impl Sealer {
    /// One that has this key.
    #[must_use]
    pub fn new(data: DataKey) -> Self {
        let salt: Salt = rand::random();
        let key = data.derive(PURPOSE, &salt);
        Self(Some(Arc::new(Keys { data, salt, key, next: AtomicU64::new(0), earlier: Mutex::new(None) })))
    }

    /// Whether it encrypts anything.
    #[must_use]
    pub const fn has_key(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn data_key(&self) -> Option<&DataKey> {
        self.0.as_ref().map(|keys| &keys.data)
    }

    /// Appends a record to `buffer`: what `write` appends, encrypted in place. It opens only under the same `place`.
    pub fn seal(&self, buffer: &mut Vec<u8>, place: &[u8], write: impl FnOnce(&mut Vec<u8>)) {
        let Some(keys) = &self.0 else { return write(buffer) };
        let number = keys.next.fetch_add(1, Ordering::Relaxed);
        buffer.extend_from_slice(MAGIC);
        buffer.extend_from_slice(&keys.salt);
        buffer.extend_from_slice(&number.to_le_bytes());
        let begin = buffer.len();
        write(buffer);
        let text = &mut buffer[begin..];
        let tag = keys.key.seal_in_place_separate_tag(nonce(0, number), Aad::from(place), text);
        buffer.extend_from_slice(tag.expect("the cipher takes 64 GiB at once").as_ref());
    }

    /// Decrypts a record in place, and says which part of it is the text. One that was never encrypted is all text.
    ///
    /// # Errors
    /// If the key is missing or another one, or the record is from another place.
    pub fn open(&self, record: &mut [u8], place: &[u8]) -> Result<Range<usize>, SealError> {
        if !record.starts_with(MAGIC) {
            return Ok(0..record.len());
        }
        let keys = self.0.as_ref().ok_or(SealError::NoKey)?;
        let (head, sealed) = record.split_at_mut_checked(HEAD_BYTES).ok_or(SealError::Unreadable)?;
        let (salt, number) = head[MAGIC.len()..].split_at(SALT_BYTES);
        let number = number.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let (nonce, place) = (nonce(0, number), Aad::from(place));
        let text = if keys.salt == salt {
            keys.key.open_in_place(nonce, place, sealed)
        } else {
            keys.earlier(salt).open_in_place(nonce, place, sealed)
        };
        let length = text.map_err(|_| SealError::Unreadable)?.len();
        Ok(HEAD_BYTES..HEAD_BYTES + length)
    }
}

impl Keys {
    /// The key of another run. Records of one run stand together, so one is remembered.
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

    fn sealed(sealer: &Sealer, place: &[u8], text: &[u8]) -> Vec<u8> {
        let mut buffer = b"before".to_vec();
        sealer.seal(&mut buffer, place, |buffer| buffer.extend_from_slice(text));
        buffer.split_off(6)
    }

    fn opened(sealer: &Sealer, place: &[u8], mut record: Vec<u8>) -> Result<Vec<u8>, SealError> {
        let text = sealer.open(&mut record, place)?;
        Ok(record[text].to_vec())
    }

    #[test]
    fn a_record_opens_with_its_key_at_its_place_and_not_otherwise() {
        let key = DataKey::generate();
        let sealer = Sealer::new(key.clone());
        let record = sealed(&sealer, b"7", b"a secret");
        assert_eq!(record.len(), 8 + OVERHEAD_BYTES);
        assert!(!record.windows(6).any(|part| part == b"secret"));
        assert_ne!(record, sealed(&sealer, b"7", b"a secret"), "no two are alike");
        assert_eq!(opened(&sealer, b"7", record.clone()).as_deref(), Ok(b"a secret".as_slice()));
        // After a restart.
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
        for cut in [record.len() - 1, HEAD_BYTES, 5] {
            assert_eq!(opened(&later, b"7", record[..cut].to_vec()), Err(SealError::Unreadable), "{cut}");
        }
    }

    #[test]
    fn what_was_never_encrypted_is_read_as_it_is() {
        assert_eq!(sealed(&Sealer::default(), b"7", b"plain"), b"plain");
        let sealer = Sealer::new(DataKey::generate());
        for text in [b"plain".as_slice(), b"", b"\0"] {
            assert_eq!(opened(&sealer, b"7", text.to_vec()).as_deref(), Ok(text));
        }
    }
}
