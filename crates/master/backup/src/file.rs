//! The backup file format.
//!
//! ```text
//! "BQBACK\0\x02" | length: u32le | key, wrapped by the operator's secret (JSON) | sealed: header length: u32le | BackupHeader | zstd(state)
//! ```
//! Each backup has its own data key. `barque-seal` defines the key wrapping and the encryption.

use crate::error::BackupError;
use barque_proto::backup::v1::BackupHeader;
use barque_replica::StateCopy;
use barque_seal::{DataKey, SealedFile, SealedWriter, Sealer, WrappedKey};
use prost::Message as _;
use std::io::{self, BufReader, Read, Write};

/// The last byte is the version of the file, which can be checked without the secret.
const MAGIC: &[u8; 8] = b"BQBACK\0\x02";
/// Format version of the encrypted part.
const FORMAT: u32 = 1;
/// Backups are rarely read and kept for a long time, so they use stronger compression.
const ZSTD_LEVEL: i32 = 6;
/// Maximum size of the wrapped key and of the header.
const PART_BYTES_MAX: u32 = 1 << 20;

/// The contents of a backup.
#[derive(Clone, PartialEq)]
pub struct Backup {
    /// The backup's origin, including the installation's CA.
    pub header: BackupHeader,
    /// The replicated state.
    pub state: StateCopy,
}

impl std::fmt::Debug for Backup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backup").field("contents", &self.state.contents()).finish_non_exhaustive()
    }
}

impl Backup {
    /// Encodes and encrypts the backup. This is CPU-intensive, so call it on a blocking thread.
    ///
    /// # Errors
    ///
    /// Returns an error if a value in the state exceeds the maximum record size.
    pub fn write(&self, secret: &[u8]) -> io::Result<Vec<u8>> {
        let key = DataKey::generate();
        let wrapped = serde_json::to_vec(&WrappedKey::new(&key, secret))?;
        let mut bytes = MAGIC.to_vec();
        write_part(&mut bytes, &wrapped)?;
        let mut sealed = SealedWriter::new(&Sealer::new(key), bytes)?;
        write_part(&mut sealed, &BackupHeader { format: FORMAT, ..self.header.clone() }.encode_to_vec())?;
        let mut state = zstd::Encoder::new(sealed, ZSTD_LEVEL)?;
        self.state.write(&mut state)?;
        state.finish()?.finish()
    }

    /// Decrypts and decodes a whole backup. This is CPU-intensive, so call it on a blocking thread.
    ///
    /// # Errors
    ///
    /// Returns an error if the secret is wrong, or the backup is corrupt, in a dropped format or from a later release.
    pub fn read(mut bytes: Vec<u8>, secret: &[u8]) -> Result<Self, BackupError> {
        let damaged = |error: &dyn std::fmt::Display| BackupError::Damaged(error.to_string());
        let mut rest = bytes.as_slice();
        let mut magic = [0; MAGIC.len()];
        if rest.read_exact(&mut magic).is_err() || magic[..7] != MAGIC[..7] {
            return Err(damaged(&"the file has no valid backup header"));
        }
        if magic[7] < MAGIC[7] {
            return Err(BackupError::DroppedFormat(magic[7]));
        }

        let wrapped = read_part(&mut rest).map_err(|error| damaged(&error))?;
        let wrapped: WrappedKey = serde_json::from_slice(&wrapped).map_err(|error| damaged(&error))?;
        let begin = bytes.len() - rest.len();
        let key = wrapped.open(secret).map_err(|_| BackupError::WrongSecret)?;
        let sealed =
            SealedFile::open(&Sealer::new(key), bytes.split_off(begin)).map_err(|error| damaged(&error))?;
        let mut plaintext = BufReader::with_capacity(1 << 20, PlaintextReader { sealed, offset: 0 });
        let header = read_part(&mut plaintext).map_err(|error| damaged(&error))?;
        let header = BackupHeader::decode(header.as_slice()).map_err(|error| damaged(&error))?;
        if &magic != MAGIC || header.format > FORMAT {
            return Err(damaged(&"it was created by a later release: restore it with that release"));
        }
        let mut state = zstd::Decoder::with_buffer(plaintext).map_err(|error| damaged(&error))?;
        let state = StateCopy::read(&mut state).map_err(|error| damaged(&error))?;
        Ok(Self { header, state })
    }
}

fn write_part(writer: &mut impl Write, part: &[u8]) -> io::Result<()> {
    let length = u32::try_from(part.len()).map_err(io::Error::other)?;
    writer.write_all(&length.to_le_bytes())?;
    writer.write_all(part)
}

fn read_part(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    reader.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    if length > PART_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a length is out of bounds"));
    }
    let mut part = vec![0; length as usize];
    reader.read_exact(&mut part)?;
    Ok(part)
}

/// Reads the decrypted contents sequentially.
struct PlaintextReader {
    sealed: SealedFile<Vec<u8>>,
    offset: u64,
}

impl Read for PlaintextReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.sealed.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypts_only_intact_backup_with_correct_secret() {
        let header =
            BackupHeader { cluster_id: "c-1".into(), authority_pem: "a secret".into(), ..Default::default() };
        let backup = Backup { header, state: StateCopy::default() };
        let bytes = backup.write(b"open sesame").unwrap();
        assert!(!bytes.windows(6).any(|part| part == b"secret"));
        let read = Backup::read(bytes.clone(), b"open sesame").unwrap();
        assert_eq!(
            (read.header.cluster_id.as_str(), read.header.authority_pem.as_str()),
            ("c-1", "a secret")
        );
        assert_eq!(read.state, backup.state);
        assert_eq!(Backup::read(bytes.clone(), b"open"), Err(BackupError::WrongSecret));
        for end in [0, 7, 12, 60, bytes.len() - 1] {
            let error = Backup::read(bytes[..end].to_vec(), b"open sesame").unwrap_err();
            assert!(matches!(error, BackupError::Damaged(_)), "{end}: {error}");
        }
        let mut changed = bytes;
        *changed.last_mut().unwrap() ^= 1;
        assert!(matches!(Backup::read(changed, b"open sesame"), Err(BackupError::Damaged(_))));
    }
}
