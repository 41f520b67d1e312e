//! Verifies the log files before raft-engine opens them.
//!
//! The engine repairs silently: it truncates the newest file at the first unreadable record, whatever the
//! cause and whatever follows. Torn records are therefore truncated here, and the engine is not allowed to
//! truncate. It must also never find a file without a header, because it would continue that file in an older
//! format that this module cannot read.
//!
//! **Rule:** each record is synced before the next is written, so only the last one can be torn. An invalid
//! record followed by a valid one was acknowledged and is corruption, which fails the open. An invalid record
//! at the very end was not acknowledged, or is indistinguishable from one that was not, and is truncated.
//!
//! The format (raft-engine 0.4, version 2) is a header of magic, version and alignment, followed by records
//! of
//! `(length << 8 | compression): u64be, footer offset: u64be, entries, crc32: u32le, items, (crc32 ^ file
//! number): u32le`.

use crate::error::OpenError;
use raft_engine::env::{FileSystem, Handle as _, Permission};
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const FILE_HEADER_BYTES: usize = 53 + 8 + 8;
const FILE_MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-";
/// Offset of the format version in the header.
const VERSION_OFFSET: usize = 53;
const VERSION: u64 = 2;
const RECORD_HEADER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 4;

/// Verifies all log files in `dir`, truncates anything after the last valid record, and removes the newest
/// file if it has no header and hence no records.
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
    // Repair only after all files have been verified, so that a corrupt log is left untouched.
    for (path, end) in &torn {
        let repaired = if *end == 0 { file_system.delete(path) } else { truncate(file_system, path, *end) };
        repaired.map_err(OpenError::io(path))?;
    }
    Ok(())
}

fn truncate<F: FileSystem>(file_system: &F, path: &Path, end: usize) -> io::Result<()> {
    let handle = file_system.open(path, Permission::ReadWrite)?;
    handle.truncate(end)?;
    handle.sync()
}

/// Returns the numbers and paths of the files with `suffix`, oldest first.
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

/// Returns the offset at which a file's valid records end, or 0 if it has no header.
fn verify_file(path: &Path, bytes: &[u8], number: u64, newest: bool) -> Result<usize, OpenError> {
    let is_header_valid = has_header(bytes);
    let mut offset = if is_header_valid { FILE_HEADER_BYTES } else { 0 };
    while is_header_valid && offset < bytes.len() {
        let Some(length) = record_length(&bytes[offset..], number) else { break };
        offset += length;
    }
    let rest = &bytes[offset..];
    if is_header_valid && rest.is_empty() {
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
    if !is_header_valid && bytes.iter().skip(FILE_HEADER_BYTES).any(|byte| *byte != 0) {
        return Err(corrupt("the file header is corrupt, and data follows it"));
    }
    // The engine preallocates files, so trailing zeros are not a record.
    if rest.iter().all(|byte| *byte == 0) {
        return Ok(offset);
    }
    if (1..rest.len()).any(|skipped| record_length(&rest[skipped..], number).is_some()) {
        return Err(corrupt("a record does not match its checksum, and acknowledged records follow it"));
    }
    tracing::warn!(file = %path.display(), offset, "truncating a torn record at the end of the log");
    Ok(offset)
}

fn has_header(bytes: &[u8]) -> bool {
    let version = bytes.get(VERSION_OFFSET..FILE_HEADER_BYTES).and_then(<[u8]>::first_chunk::<8>);
    bytes.starts_with(FILE_MAGIC) && version.is_some_and(|version| u64::from_be_bytes(*version) == VERSION)
}

/// Returns the length of the record at the start of `bytes`, or `None` if it fails its checksums.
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
    let is_valid = has_valid_checksum(&bytes[footer..length], signature)
        && (entries.is_empty() || has_valid_checksum(entries, 0));
    is_valid.then_some(length)
}

fn has_valid_checksum(block: &[u8], signature: u32) -> bool {
    let Some((content, checksum)) = block.split_last_chunk::<CHECKSUM_BYTES>() else { return false };
    !content.is_empty() && crc_fast::crc32_iso_hdlc(content) == u32::from_le_bytes(*checksum) ^ signature
}
