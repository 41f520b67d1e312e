//! The snapshot file format: a header with the cluster and log position, the compressed state, and a checksum
//! over both.
//!
//! ```text
//! magic "BQSNAP\0\1" | header length: u32le | SnapshotHeader | zstd stream | file length: u64le | crc64: u64le | "BQSNAPEN"
//! ```
//! The checksum (CRC-64/NVME) covers everything before it. If a key is configured, the whole frame is
//! encrypted on disk (`barque-seal`); other masters receive the decrypted frame.

use crate::types::SnapshotMeta;
use crate::wire;
use barque_proto::raft::v1 as proto;
use barque_seal::{SealedFile, SealedWriter, Sealer};
use crc_fast::{CrcAlgorithm, Digest};
use prost::Message as _;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

/// Format version stored in the header. Higher versions are rejected.
pub(crate) const FRAME_VERSION: u32 = 1;

const MAGIC: &[u8; 8] = b"BQSNAP\0\x01";
const END_MAGIC: &[u8; 8] = b"BQSNAPEN";
const FOOTER_BYTES: u64 = 24;
/// Maximum header size. The header lists the members, at a few hundred bytes each.
const HEADER_BYTES_MAX: u32 = 1 << 20;
/// A fast level that still compresses to a third or less.
const ZSTD_LEVEL: i32 = 1;
const BUFFER_BYTES: usize = 256 << 10;

/// The metadata of a snapshot file.
pub(super) struct Frame {
    /// The last log entry and membership in the snapshot.
    pub(super) meta: SnapshotMeta,
    /// IDs of the clusters that this one has replaced.
    pub(super) former_cluster_ids: Vec<String>,
}

/// Writes a complete snapshot file and syncs it.
pub(super) fn write(
    file: File,
    sealer: &Sealer,
    header: &proto::SnapshotHeader,
    encode: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let inner = SealedWriter::new(sealer, BufWriter::with_capacity(BUFFER_BYTES, file))?;
    let mut output = ChecksumWriter { inner, digest: digest(), length: 0 };
    let header = header.encode_to_vec();
    let header_bytes = u32::try_from(header.len()).map_err(io::Error::other)?;
    output.write_all(MAGIC)?;
    output.write_all(&header_bytes.to_le_bytes())?;
    output.write_all(&header)?;
    let mut body = zstd::Encoder::new(&mut output, ZSTD_LEVEL)?;
    encode(&mut body)?;
    body.finish()?;
    let length = output.length + FOOTER_BYTES;
    output.write_all(&length.to_le_bytes())?;
    let checksum = output.digest.finalize();
    output.inner.write_all(&checksum.to_le_bytes())?;
    output.inner.write_all(END_MAGIC)?;
    let file = output.inner.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.sync_all()
}

/// Reads a whole file, verifies it and returns its metadata.
pub(super) fn verify(file: &Arc<SealedFile>, cluster_id: &str) -> io::Result<Frame> {
    let size = file.size_bytes();
    if size < FOOTER_BYTES {
        return Err(damaged("the file is too short"));
    }
    let mut footer = [0; FOOTER_BYTES as usize];
    file.read_exact_at(&mut footer, size - FOOTER_BYTES)?;
    let (length, rest) = footer.split_at(8);
    let (checksum, end) = rest.split_at(8);
    if end != END_MAGIC || read_u64(length) != size {
        return Err(damaged("the footer is missing"));
    }
    let mut digest = digest();
    let mut reader = RangeReader { file: Arc::clone(file), offset: 0, end: size - FOOTER_BYTES + 8 };
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let count = reader.read(&mut buffer)?;
        if count == 0 {
            break;
        }
        digest.update(&buffer[..count]);
    }
    if digest.finalize() != read_u64(checksum) {
        return Err(damaged("the file does not match its checksum"));
    }
    let (header, _) = read_header(file)?;
    if header.frame_version > FRAME_VERSION {
        return Err(damaged("the file was written by a newer release"));
    }
    if header.cluster_id != cluster_id {
        return Err(damaged("the file belongs to another cluster"));
    }
    let former_cluster_ids = header.former_cluster_ids.clone();
    let meta = wire::read_snapshot_meta(header).map_err(|error| damaged(&error.to_string()))?;
    Ok(Frame { meta, former_cluster_ids })
}

/// Returns a reader for the decompressed state in a verified file.
pub(super) fn body(file: &Arc<SealedFile>) -> io::Result<impl Read + Send + use<>> {
    let size = file.size_bytes();
    let (_, start) = read_header(file)?;
    let reader =
        RangeReader { file: Arc::clone(file), offset: start, end: size.saturating_sub(FOOTER_BYTES) };
    zstd::Decoder::new(BufReader::with_capacity(BUFFER_BYTES, reader))
}

/// Returns the header and the offset of the body.
fn read_header(file: &SealedFile) -> io::Result<(proto::SnapshotHeader, u64)> {
    let mut prefix = [0; 12];
    file.read_exact_at(&mut prefix, 0)?;
    let (magic, length) = prefix.split_at(8);
    let length = length.first_chunk::<4>().map_or(0, |bytes| u32::from_le_bytes(*bytes));
    if magic != MAGIC || length > HEADER_BYTES_MAX {
        return Err(damaged("the file has no valid snapshot header"));
    }
    let mut header = vec![0; length as usize];
    file.read_exact_at(&mut header, 12)?;
    let header =
        proto::SnapshotHeader::decode(header.as_slice()).map_err(|error| damaged(&error.to_string()))?;
    Ok((header, 12 + u64::from(length)))
}

fn digest() -> Digest {
    Digest::new(CrcAlgorithm::Crc64Nvme)
}

fn read_u64(bytes: &[u8]) -> u64 {
    bytes.first_chunk::<8>().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

fn damaged(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_owned())
}

struct ChecksumWriter<W> {
    inner: W,
    digest: Digest,
    length: u64,
}

impl<W: Write> Write for ChecksumWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.digest.update(&bytes[..count]);
        self.length += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Reads a range of a file with its own position, so that several readers can share the file.
struct RangeReader {
    file: Arc<SealedFile>,
    offset: u64,
    end: u64,
}

impl Read for RangeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let remaining = usize::try_from(self.end.saturating_sub(self.offset)).unwrap_or(usize::MAX);
        let length = buffer.len().min(remaining);
        let count = self.file.read_at(&mut buffer[..length], self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}
