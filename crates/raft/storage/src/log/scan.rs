//! Reads the engine's files before the engine does, because the engine repairs silently: it cuts the newest file at
//! the first record that it cannot read, no matter why and what follows. So a torn record is cut here, and the engine may cut nothing.
//! Nor may it find a file without its header: it would go on in that one in an older format, which nobody here reads.
//!
//! **Rule:** each record is synced before the next is written, so at most the last one can be torn. A wrong record
//! that any right record follows was acknowledged, and is damage: the open stops. A wrong record at the very end was
//! not acknowledged, or no difference can be seen; it is cut.
//!
//! The format (raft-engine 0.4, version 2): a header of magic, version and alignment; then records of
//! `(length << 8 | compression): u64be, footer offset: u64be, entries, crc32: u32le, items, (crc32 ^ file number): u32le`.

use crate::error::OpenError;
use raft_engine::env::{FileSystem, Handle as _, Permission};
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const FILE_HEADER_BYTES: usize = 53 + 8 + 8;
const FILE_MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-";
/// Where the version stands in the header, and which it is.
const VERSION_OFFSET: usize = 53;
const VERSION: u64 = 2;
const RECORD_HEADER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 4;

/// Checks all files of the engine in `dir`, cuts off what follows the last right record, and removes a newest file that was not begun:
/// one without a header, and so without a record.
pub(super) fn verify<F: FileSystem>(file_system: &F, dir: &Path) -> Result<(), OpenError> {
    let mut torn = Vec::new();
    for suffix in [".raftlog", ".rewrite"] {
        let files = files(dir, suffix)?;
        let newest = files.last().map(|(number, _)| *number);
        for (number, path) in &files {
            let bytes = read(file_system, path)?;
            let end = verify_file(path, &bytes, *number, Some(*number) == newest)?;
            if end < bytes.len() || end == 0 {
                torn.push((path.clone(), end));
            }
        }
    }
    // Not before all files are checked: where there is damage, they are left as they are.
    for (path, end) in &torn {
        let mended = if *end == 0 { file_system.delete(path) } else { cut(file_system, path, *end) };
        mended.map_err(OpenError::io(path))?;
    }
    Ok(())
}

fn cut<F: FileSystem>(file_system: &F, path: &Path, end: usize) -> io::Result<()> {
    let handle = file_system.open(path, Permission::ReadWrite)?;
    handle.truncate(end)?;
    handle.sync()
}

/// File numbers and paths, oldest first.
fn files(dir: &Path, suffix: &str) -> Result<Vec<(u64, PathBuf)>, OpenError> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).map_err(OpenError::io(dir))? {
        let path = entry.map_err(OpenError::io(dir))?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let number = name.and_then(|name| name.strip_suffix(suffix)).and_then(|stem| stem.parse().ok());
        if let Some(number) = number {
            files.push((number, path));
        }
    }
    files.sort();
    Ok(files)
}

fn read<F: FileSystem>(file_system: &F, path: &Path) -> Result<Vec<u8>, OpenError> {
    let handle = file_system.open(path, Permission::ReadOnly).map_err(OpenError::io(path))?;
    let mut bytes = Vec::with_capacity(handle.file_size().map_err(OpenError::io(path))?);
    let mut reader = file_system.new_reader(Arc::new(handle)).map_err(OpenError::io(path))?;
    reader.read_to_end(&mut bytes).map_err(OpenError::io(path))?;
    Ok(bytes)
}

/// Answers with where the right records of a file end: at 0 if it does not even have its header.
fn verify_file(path: &Path, bytes: &[u8], number: u64, newest: bool) -> Result<usize, OpenError> {
    let whole_header = has_header(bytes);
    let mut offset = if whole_header { FILE_HEADER_BYTES } else { 0 };
    while whole_header && offset < bytes.len() {
        let Some(length) = record_length(&bytes[offset..], number) else { break };
        offset += length;
    }
    let rest = &bytes[offset..];
    if whole_header && rest.is_empty() {
        return Ok(offset);
    }
    let corrupt = |reason: &str| OpenError::Corrupt {
        file: path.to_owned(),
        offset: offset as u64,
        reason: reason.to_owned(),
    };
    if !newest {
        return Err(corrupt("a record does not match its checksum, and newer files follow"));
    }
    if !whole_header && bytes.iter().skip(FILE_HEADER_BYTES).any(|byte| *byte != 0) {
        return Err(corrupt("its header is damaged, and something follows it"));
    }
    // The engine allocates ahead: zeros are no record.
    if rest.iter().all(|byte| *byte == 0) {
        return Ok(offset);
    }
    if (1..rest.len()).any(|skipped| record_length(&rest[skipped..], number).is_some()) {
        return Err(corrupt("a record does not match its checksum, and acknowledged records follow it"));
    }
    tracing::warn!(file = %path.display(), offset, "cutting a torn record off the end of the log");
    Ok(offset)
}

fn has_header(bytes: &[u8]) -> bool {
    let version = bytes.get(VERSION_OFFSET..FILE_HEADER_BYTES).and_then(<[u8]>::first_chunk::<8>);
    bytes.starts_with(FILE_MAGIC) && version.is_some_and(|version| u64::from_be_bytes(*version) == VERSION)
}

/// Length of the record at the beginning of `bytes`; none if it does not match its checksums.
fn record_length(bytes: &[u8], file_number: u64) -> Option<usize> {
    let length_and_type = u64::from_be_bytes(*bytes.first_chunk::<8>()?);
    let compression = length_and_type & 0xff;
    let length = usize::try_from(length_and_type >> 8).ok()?;
    let footer = usize::try_from(u64::from_be_bytes(*bytes.get(8..)?.first_chunk::<8>()?)).ok()?;
    if compression > 1 || footer < RECORD_HEADER_BYTES || footer > length || length > bytes.len() {
        return None;
    }
    let entries = &bytes[RECORD_HEADER_BYTES..footer];
    let signature = u32::try_from(file_number & u64::from(u32::MAX)).ok()?;
    let right = checked(&bytes[footer..length], signature) && (entries.is_empty() || checked(entries, 0));
    right.then_some(length)
}

fn checked(block: &[u8], signature: u32) -> bool {
    let Some((content, checksum)) = block.split_last_chunk::<CHECKSUM_BYTES>() else { return false };
    !content.is_empty() && crc_fast::crc32_iso_hdlc(content) == u32::from_le_bytes(*checksum) ^ signature
}
