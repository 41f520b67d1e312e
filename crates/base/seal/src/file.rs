//! Files: written from the beginning to the end, read anywhere.

use crate::error::SealError;
use crate::key::{SALT_BYTES, Salt, nonce};
use crate::record::Sealer;
use ring::aead::{Aad, LessSafeKey, MAX_TAG_LEN};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

const MAGIC: &[u8; 8] = b"BQSEAL\0\x01";
const PURPOSE: &[u8] = b"barque files 1";
const HEAD_BYTES: usize = MAGIC.len() + SALT_BYTES;
/// Text of a chunk. Whoever reads one byte decrypts as much.
const CHUNK_BYTES: usize = 64 << 10;
const SEALED_CHUNK_BYTES: usize = CHUNK_BYTES + MAX_TAG_LEN;

/// The last chunk is of another kind, so that a file that was cut between two chunks does not open.
const fn kind(is_last: bool) -> u8 {
    if is_last { 2 } else { 1 }
}

/// Encrypts what is written through it. Without a key it passes everything on.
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
    /// Begins a file.
    ///
    /// # Errors
    /// What `inner` says.
    pub fn new(sealer: &Sealer, mut inner: W) -> io::Result<Self> {
        let Some(data) = sealer.data_key() else { return Ok(Self { inner, sealing: None }) };
        let salt: Salt = rand::random();
        inner.write_all(MAGIC)?;
        inner.write_all(&salt)?;
        let chunk = Vec::with_capacity(SEALED_CHUNK_BYTES);
        Ok(Self { inner, sealing: Some(Sealing { key: data.derive(PURPOSE, &salt), chunk, number: 0 }) })
    }

    /// Writes the end. A file without it does not open.
    ///
    /// # Errors
    /// What `inner` says.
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
        sealed.expect("the cipher takes 64 GiB at once");
        self.number += 1;
        inner.write_all(&self.chunk)?;
        self.chunk.clear();
        Ok(())
    }
}

impl<W: Write> Write for SealedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(sealing) = &mut self.sealing else { return self.inner.write(bytes) };
        // Whether a full chunk is the last one shows only now.
        if sealing.chunk.len() == CHUNK_BYTES && !bytes.is_empty() {
            sealing.end_chunk(&mut self.inner, false)?;
        }
        // After a failure the chunk is longer than any: nothing more is taken.
        let count = bytes.len().min(CHUNK_BYTES.saturating_sub(sealing.chunk.len()));
        sealing.chunk.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    /// What belongs to a chunk that is not full yet waits for more.
    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// What can be read anywhere.
pub trait ReadAt {
    /// How long it is.
    ///
    /// # Errors
    /// If it cannot be asked.
    fn size_bytes(&self) -> io::Result<u64>;

    /// Fills `buffer` with what stands at `offset`.
    ///
    /// # Errors
    /// If there is less, or it cannot be read.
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

/// A file as its reader sees it: as text, whether it is encrypted or not.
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
    /// Opens a file. What it says is checked as it is read.
    ///
    /// # Errors
    /// `PermissionDenied` if it is encrypted and there is no key, `InvalidData` if it is not whole.
    pub fn open(sealer: &Sealer, inner: R) -> io::Result<Self> {
        let size_bytes = inner.size_bytes()?;
        let mut head = [0; HEAD_BYTES];
        if size_bytes >= HEAD_BYTES as u64 {
            inner.read_exact_at(&mut head, 0)?;
        }
        let Some(salt) = head.strip_prefix(MAGIC).and_then(|salt| salt.first_chunk()) else {
            return Ok(Self { inner, key: None, chunks: 0, size_bytes });
        };
        let data = sealer.data_key().ok_or(SealError::NoKey)?;
        let sealed = size_bytes - HEAD_BYTES as u64;
        let (chunk, tag) = (SEALED_CHUNK_BYTES as u64, MAX_TAG_LEN as u64);
        let chunks = sealed.div_ceil(chunk);
        // The last one has at least its tag.
        let whole = chunks.checked_sub(1).filter(|whole| sealed - whole * chunk >= tag);
        let text = whole.map(|_| sealed - chunks * tag).ok_or(SealError::Unreadable)?;
        let key = data.derive(PURPOSE, salt);
        let file = Self { inner, key: None, chunks, size_bytes: text };
        if text == 0 {
            // Nobody reads what is empty, so whether it was always so is checked now.
            file.chunk(&key, 0)?;
        }
        Ok(Self { key: Some(key), ..file })
    }

    /// How long its text is.
    pub const fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Reads text at `offset`: as much as there is, and as `buffer` holds.
    ///
    /// # Errors
    /// `InvalidData` if it was changed or cut.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let left = usize::try_from(self.size_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let wanted = buffer.len().min(left);
        if wanted == 0 {
            return Ok(0);
        }
        let buffer = &mut buffer[..wanted];
        let Some(key) = &self.key else {
            self.inner.read_exact_at(buffer, offset)?;
            return Ok(wanted);
        };
        let mut done = 0;
        while done < wanted {
            let at = offset + done as u64;
            let chunk = self.chunk(key, at / CHUNK_BYTES as u64)?;
            let within = usize::try_from(at % CHUNK_BYTES as u64).unwrap_or(usize::MAX);
            let part = chunk.get(within..).filter(|part| !part.is_empty()).ok_or(SealError::Unreadable)?;
            let count = part.len().min(wanted - done);
            buffer[done..done + count].copy_from_slice(&part[..count]);
            done += count;
        }
        Ok(wanted)
    }

    /// Fills `buffer` with the text at `offset`.
    ///
    /// # Errors
    /// As [`SealedFile::read_at`], and `UnexpectedEof` if there is less.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let wanted = buffer.len();
        if self.read_at(buffer, offset)? == wanted {
            Ok(())
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }

    fn chunk(&self, key: &LessSafeKey, number: u64) -> io::Result<Vec<u8>> {
        let is_last = number + 1 == self.chunks;
        let text = if is_last { self.size_bytes - number * CHUNK_BYTES as u64 } else { CHUNK_BYTES as u64 };
        let mut chunk = vec![0; usize::try_from(text).unwrap_or(CHUNK_BYTES) + MAX_TAG_LEN];
        self.inner.read_exact_at(&mut chunk, HEAD_BYTES as u64 + number * SEALED_CHUNK_BYTES as u64)?;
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

    fn written(sealer: &Sealer, text: &[u8]) -> Vec<u8> {
        let mut writer = SealedWriter::new(sealer, Vec::new()).unwrap();
        // In pieces that meet the ends of chunks and do not.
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
    fn files_of_every_length_come_back_and_can_be_read_anywhere() {
        let sealer = Sealer::new(DataKey::generate());
        for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES] {
            let text: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            for sealer in [&sealer, &Sealer::default()] {
                let file = written(sealer, &text);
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

    /// A disk that has room for the beginning of a file only.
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
    fn after_a_failure_nothing_more_is_taken() {
        let mut writer = SealedWriter::new(&Sealer::new(DataKey::generate()), Full(HEAD_BYTES)).unwrap();
        let text = vec![7; CHUNK_BYTES + 1];
        assert_eq!(writer.write_all(&text).unwrap_err().kind(), io::ErrorKind::StorageFull);
        // As buffers do when they are dropped.
        assert_eq!(writer.write_all(&text).unwrap_err().kind(), io::ErrorKind::WriteZero);
    }

    #[test]
    fn what_was_cut_changed_or_moved_does_not_open() {
        let sealer = Sealer::new(DataKey::generate());
        let file = written(&sealer, &[7; 3 * CHUNK_BYTES]);
        let refused = |file: Vec<u8>| read(&sealer, file).unwrap_err().kind();
        let between = HEAD_BYTES + 2 * SEALED_CHUNK_BYTES;
        let empty = HEAD_BYTES + MAX_TAG_LEN;
        for end in [file.len() - 1, between + 3, between, empty, HEAD_BYTES + 3, HEAD_BYTES] {
            assert_eq!(refused(file[..end].to_vec()), io::ErrorKind::InvalidData, "cut at {end}");
        }
        let mut changed = file.clone();
        changed[HEAD_BYTES + CHUNK_BYTES] ^= 1;
        assert_eq!(refused(changed), io::ErrorKind::InvalidData);
        let chunk = |number: usize| {
            let begin = HEAD_BYTES + number * SEALED_CHUNK_BYTES;
            &file[begin..begin + SEALED_CHUNK_BYTES]
        };
        let swapped = [&file[..HEAD_BYTES], chunk(1), chunk(0), chunk(2)].concat();
        assert_eq!(refused(swapped), io::ErrorKind::InvalidData);
        let error = read(&Sealer::default(), file).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    }
}
