//! Encrypted files with sequential writes and random-access reads.

use crate::error::SealError;
use crate::key::{SALT_BYTES, Salt, nonce};
use crate::record::Sealer;
use ring::aead::{Aad, LessSafeKey, MAX_TAG_LEN};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

const MAGIC: &[u8; 8] = b"BQSEAL\0\x01";
const PURPOSE: &[u8] = b"barque files 1";
const HEADER_BYTES: usize = MAGIC.len() + SALT_BYTES;
/// Plaintext size of a chunk, which is the unit of decryption.
const CHUNK_BYTES: usize = 64 << 10;
const SEALED_CHUNK_BYTES: usize = CHUNK_BYTES + MAX_TAG_LEN;

/// Returns the nonce domain of a chunk. The last chunk has its own, so that truncation at a chunk boundary is
/// detected.
const fn kind(is_last: bool) -> u8 {
    if is_last { 2 } else { 1 }
}

/// A writer that encrypts its input, or passes it through if the sealer has no key.
pub struct SealedWriter<W> {
    inner: W,
    sealing: Option<Sealing>,
}

struct Sealing {
    key: LessSafeKey,
    chunk: Vec<u8>,
    number: u64,
}

impl<W> std::fmt::Debug for SealedWriter<W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SealedWriter").finish_non_exhaustive()
    }
}

impl<W: Write> SealedWriter<W> {
    /// Starts a file by writing its header.
    ///
    /// # Errors
    ///
    /// Returns any error from `inner`.
    pub fn new(sealer: &Sealer, mut inner: W) -> io::Result<Self> {
        let Some(data) = sealer.data_key() else { return Ok(Self { inner, sealing: None }) };
        let salt: Salt = rand::random();
        inner.write_all(MAGIC)?;
        inner.write_all(&salt)?;
        let chunk = Vec::with_capacity(SEALED_CHUNK_BYTES);
        Ok(Self { inner, sealing: Some(Sealing { key: data.derive(PURPOSE, &salt), chunk, number: 0 }) })
    }

    /// Writes the final chunk, without which the file cannot be decrypted.
    ///
    /// # Errors
    ///
    /// Returns any error from `inner`.
    pub fn finish(mut self) -> io::Result<W> {
        if let Some(sealing) = &mut self.sealing {
            sealing.end_chunk(&mut self.inner, true)?;
        }
        Ok(self.inner)
    }
}

impl Sealing {
    fn end_chunk(&mut self, inner: &mut impl Write, is_last: bool) -> io::Result<()> {
        let nonce = nonce(kind(is_last), self.number);
        let sealed = self.key.seal_in_place_append_tag(nonce, Aad::empty(), &mut self.chunk);
        sealed.expect("the input should be below the cipher's 64 GiB limit");
        self.number += 1;
        inner.write_all(&self.chunk)?;
        self.chunk.clear();
        Ok(())
    }
}

impl<W: Write> Write for SealedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(sealing) = &mut self.sealing else { return self.inner.write(bytes) };
        // A full chunk is known not to be the last only when more data arrives.
        if sealing.chunk.len() == CHUNK_BYTES && !bytes.is_empty() {
            sealing.end_chunk(&mut self.inner, false)?;
        }
        // After a failed write the buffer is oversized, so no more input is accepted.
        let count = bytes.len().min(CHUNK_BYTES.saturating_sub(sealing.chunk.len()));
        sealing.chunk.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// Flushes the inner writer. A partial chunk stays buffered.
    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// A source that supports random-access reads.
pub trait ReadAt {
    /// Returns the size in bytes.
    ///
    /// # Errors
    ///
    /// Returns an error if the size cannot be determined.
    fn size_bytes(&self) -> io::Result<u64>;

    /// Fills `buffer` with the bytes at `offset`.
    ///
    /// # Errors
    ///
    /// Returns an error if the read fails or reaches the end of the source.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
}

impl ReadAt for File {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        FileExt::read_exact_at(self, buffer, offset)
    }
}

impl ReadAt for Vec<u8> {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let begin = usize::try_from(offset).unwrap_or(usize::MAX);
        let found = self.get(begin..).and_then(|rest| rest.get(..buffer.len()));
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

/// A plaintext view of a file that may be encrypted.
pub struct SealedFile<R = File> {
    inner: R,
    key: Option<LessSafeKey>,
    chunks: u64,
    size_bytes: u64,
}

impl<R> std::fmt::Debug for SealedFile<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SealedFile").field("size_bytes", &self.size_bytes).finish_non_exhaustive()
    }
}

impl<R: ReadAt> SealedFile<R> {
    /// Opens a file. Its contents are authenticated as they are read.
    ///
    /// # Errors
    ///
    /// Returns `PermissionDenied` if the file is encrypted and there is no key, and `InvalidData` if it is
    /// truncated.
    pub fn open(sealer: &Sealer, inner: R) -> io::Result<Self> {
        let size_bytes = inner.size_bytes()?;
        let mut header = [0; HEADER_BYTES];
        if size_bytes >= HEADER_BYTES as u64 {
            inner.read_exact_at(&mut header, 0)?;
        }
        let Some(salt) = header.strip_prefix(MAGIC).and_then(|salt| salt.first_chunk()) else {
            return Ok(Self { inner, key: None, chunks: 0, size_bytes });
        };
        let data = sealer.data_key().ok_or(SealError::NoKey)?;
        let sealed = size_bytes - HEADER_BYTES as u64;
        let chunk = SEALED_CHUNK_BYTES as u64;
        let tag = MAX_TAG_LEN as u64;
        let chunks = sealed.div_ceil(chunk);
        // The last chunk must contain at least its tag.
        let full_chunks = chunks.checked_sub(1).filter(|full_chunks| sealed - full_chunks * chunk >= tag);
        let plaintext_bytes = full_chunks.map(|_| sealed - chunks * tag).ok_or(SealError::Unreadable)?;
        let key = data.derive(PURPOSE, salt);
        let file = Self { inner, key: None, chunks, size_bytes: plaintext_bytes };
        if plaintext_bytes == 0 {
            // An empty file is never read, so authenticate it now.
            file.chunk(&key, 0)?;
        }
        Ok(Self { key: Some(key), ..file })
    }

    /// Returns the plaintext size in bytes.
    pub const fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Reads plaintext at `offset` until `buffer` is full or the file ends. Returns the number of bytes read.
    ///
    /// # Errors
    ///
    /// Returns `InvalidData` if the file was modified or truncated.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let remaining = usize::try_from(self.size_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let length = buffer.len().min(remaining);
        if length == 0 {
            return Ok(0);
        }
        let buffer = &mut buffer[..length];
        let Some(key) = &self.key else {
            self.inner.read_exact_at(buffer, offset)?;
            return Ok(length);
        };
        let mut filled = 0;
        while filled < length {
            let position = offset + filled as u64;
            let chunk = self.chunk(key, position / CHUNK_BYTES as u64)?;
            let chunk_offset = usize::try_from(position % CHUNK_BYTES as u64).unwrap_or(usize::MAX);
            let part =
                chunk.get(chunk_offset..).filter(|part| !part.is_empty()).ok_or(SealError::Unreadable)?;
            let count = part.len().min(length - filled);
            buffer[filled..filled + count].copy_from_slice(&part[..count]);
            filled += count;
        }
        Ok(length)
    }

    /// Fills `buffer` with the plaintext at `offset`.
    ///
    /// # Errors
    ///
    /// Same as [`SealedFile::read_at`], and `UnexpectedEof` if the file ends first.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let length = buffer.len();
        if self.read_at(buffer, offset)? == length {
            Ok(())
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }

    fn chunk(&self, key: &LessSafeKey, number: u64) -> io::Result<Vec<u8>> {
        let is_last = number + 1 == self.chunks;
        let plaintext_bytes =
            if is_last { self.size_bytes - number * CHUNK_BYTES as u64 } else { CHUNK_BYTES as u64 };
        let mut chunk = vec![0; usize::try_from(plaintext_bytes).unwrap_or(CHUNK_BYTES) + MAX_TAG_LEN];
        self.inner.read_exact_at(&mut chunk, HEADER_BYTES as u64 + number * SEALED_CHUNK_BYTES as u64)?;
        let opened = key.open_in_place(nonce(kind(is_last), number), Aad::empty(), &mut chunk);
        let length = opened.map_err(|_| SealError::Unreadable)?.len();
        chunk.truncate(length);
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataKey;

    fn encrypt(sealer: &Sealer, text: &[u8]) -> Vec<u8> {
        let mut writer = SealedWriter::new(sealer, Vec::new()).unwrap();
        // Write pieces that are not aligned with chunks.
        for piece in text.chunks(10_000) {
            writer.write_all(piece).unwrap();
        }
        writer.finish().unwrap()
    }

    fn read(sealer: &Sealer, file: Vec<u8>) -> io::Result<Vec<u8>> {
        let file = SealedFile::open(sealer, file)?;
        let mut text = vec![0; usize::try_from(file.size_bytes()).unwrap()];
        file.read_exact_at(&mut text, 0)?;
        Ok(text)
    }

    #[test]
    fn round_trips_and_supports_random_access() {
        let sealer = Sealer::new(DataKey::generate());
        for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES] {
            let text: Vec<u8> = (0..length).map(|position| (position % 251) as u8).collect();
            for sealer in [&sealer, &Sealer::default()] {
                let file = encrypt(sealer, &text);
                assert_eq!(read(sealer, file.clone()).unwrap(), text, "{length}");
                let file = SealedFile::open(sealer, file).unwrap();
                let mut part = [0; 100];
                let begin = length.saturating_sub(50);
                assert_eq!(file.read_at(&mut part, begin as u64).unwrap(), length - begin);
                assert_eq!(part[..length - begin], text[begin..]);
                assert_eq!(file.read_at(&mut part, length as u64 + 9).unwrap(), 0);
            }
        }
    }

    /// A disk with capacity for only the given number of bytes.
    struct Full(usize);

    impl Write for Full {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 = self.0.checked_sub(bytes.len()).ok_or(io::ErrorKind::StorageFull)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn rejects_writes_after_failure() {
        let mut writer = SealedWriter::new(&Sealer::new(DataKey::generate()), Full(HEADER_BYTES)).unwrap();
        let text = vec![7; CHUNK_BYTES + 1];
        assert_eq!(writer.write_all(&text).unwrap_err().kind(), io::ErrorKind::StorageFull);
        // Buffered writers retry like this when dropped.
        assert_eq!(writer.write_all(&text).unwrap_err().kind(), io::ErrorKind::WriteZero);
    }

    #[test]
    fn rejects_truncated_modified_or_reordered_file() {
        let sealer = Sealer::new(DataKey::generate());
        let file = encrypt(&sealer, &[7; 3 * CHUNK_BYTES]);
        let error_kind = |file: Vec<u8>| read(&sealer, file).unwrap_err().kind();
        let between = HEADER_BYTES + 2 * SEALED_CHUNK_BYTES;
        let empty = HEADER_BYTES + MAX_TAG_LEN;
        for end in [file.len() - 1, between + 3, between, empty, HEADER_BYTES + 3, HEADER_BYTES] {
            assert_eq!(error_kind(file[..end].to_vec()), io::ErrorKind::InvalidData, "truncated at {end}");
        }
        let mut changed = file.clone();
        changed[HEADER_BYTES + CHUNK_BYTES] ^= 1;
        assert_eq!(error_kind(changed), io::ErrorKind::InvalidData);
        let chunk = |number: usize| {
            let begin = HEADER_BYTES + number * SEALED_CHUNK_BYTES;
            &file[begin..begin + SEALED_CHUNK_BYTES]
        };
        let swapped = [&file[..HEADER_BYTES], chunk(1), chunk(0), chunk(2)].concat();
        assert_eq!(error_kind(swapped), io::ErrorKind::InvalidData);
        let error = read(&Sealer::default(), file).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    }
}
