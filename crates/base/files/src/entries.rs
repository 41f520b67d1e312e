//! Iterates over the entries of an untrusted tar archive in the V7, ustar, GNU or pax format.
//!
//! The `tar` crate's reader is not used. It splits pax records at newlines, so a binary attribute value can
//! hide or forge the path, size and owner of an entry. It also lacks pax sparse files, and buffers metadata
//! without a limit. Where the formats are ambiguous, this reader follows Go's, which Docker uses.

mod contents;
mod fields;

use std::ffi::OsStr;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use rustix::fs::{Dev, Gid, Timespec, Timestamps, Uid};
use tar::{EntryType, Header};

use crate::FilesError;
pub use contents::Contents;
use fields::{Records, decimal, invalid, signed, unsigned};

/// Maximum size of the metadata for one entry, in bytes. Docker's reader has the same limit; Linux limits
/// paths to 4 KiB and attribute values to 64 KiB.
pub const METADATA_BYTES_MAX: u64 = 1 << 20;
const BLOCK_BYTES: u64 = 512;
/// The key of a pax record with an extended attribute as `NAME\0VALUE`. `SCHILY.xattr` can represent neither an
/// empty value nor a name with an equals sign.
pub(crate) const XATTR_RECORD: &str = "BARQUE.xattr";

/// An entry of an archive, with its extension headers applied.
pub struct Entry<'a> {
    /// The file type. Sparse and contiguous files are [`EntryType::Regular`].
    pub kind: EntryType,
    /// The path, which may be absolute or contain `..`.
    pub path: PathBuf,
    /// The target of a hard or symbolic link.
    pub target: PathBuf,
    /// Permission bits: the lower 12 bits of the mode.
    pub mode: u32,
    /// The owner.
    pub uid: Uid,
    /// The group.
    pub gid: Gid,
    /// The modification time, also used as the access time. A time before 1970 becomes 1970.
    pub times: Timestamps,
    /// The number of a device; 0 for other file types.
    pub device: Dev,
    /// Names and values of extended attributes.
    pub xattrs: Vec<(Vec<u8>, Vec<u8>)>,
    /// The contents of a regular file.
    pub contents: Contents<'a>,
}

/// Calls `visit` for each file entry, stopping at the first error. `map_error` converts archive errors to the
/// caller's error type. The caller is responsible for limiting the size of the contents that it reads.
///
/// # Errors
///
/// Returns the errors of `visit`, and [`FilesError::MetadataTooLarge`] or [`FilesError::Malformed`] converted
/// by `map_error`.
pub fn entries<E>(
    mut archive: impl Read,
    map_error: impl Fn(FilesError) -> E,
    mut visit: impl FnMut(&mut Entry<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let malformed = |error: io::Error| {
        map_error(error.downcast().unwrap_or_else(|error| FilesError::Malformed(error.to_string())))
    };
    loop {
        let reader = MetadataReader { archive: &mut archive, remaining_bytes: METADATA_BYTES_MAX };
        let Some(mut entry) = reader.entry().map_err(malformed)? else { return Ok(()) };
        let stored_bytes = entry.contents.unread_stored_bytes();
        visit(&mut entry)?;
        let unread_bytes = entry.contents.unread_stored_bytes();
        let mut skip = |bytes| io::copy(&mut archive.by_ref().take(bytes), &mut io::sink());
        if skip(unread_bytes).map_err(malformed)? < unread_bytes {
            return Err(malformed(io::ErrorKind::UnexpectedEof.into()));
        }
        // Some image builders omit the padding of the last file.
        skip(padding(stored_bytes)).map_err(malformed)?;
    }
}

fn padding(bytes: u64) -> u64 {
    bytes.wrapping_neg() % BLOCK_BYTES
}

/// The extension headers that precede an entry.
#[derive(Default)]
struct Extensions {
    records: Records,
    long_path: Option<Vec<u8>>,
    long_target: Option<Vec<u8>>,
}

/// Reads the metadata of one entry within [`METADATA_BYTES_MAX`].
struct MetadataReader<'a> {
    archive: &'a mut dyn Read,
    remaining_bytes: u64,
}

impl<'a> MetadataReader<'a> {
    /// Returns the next entry, or `None` at the end of the archive.
    fn entry(mut self) -> io::Result<Option<Entry<'a>>> {
        let mut extensions = Extensions::default();
        while let Some(header) = self.header()? {
            let name = |bytes: Vec<u8>| bytes.split(|byte| *byte == 0).next().map(<[u8]>::to_vec);
            match header.as_old().linkflag {
                [b'x'] => extensions.records = Records::parse(&self.extension(&header)?)?,
                [b'L'] => extensions.long_path = name(self.extension(&header)?),
                [b'K'] => extensions.long_target = name(self.extension(&header)?),
                // Global pax records are ignored.
                [b'g'] => drop(self.extension(&header)?),
                _ => return self.file(&header, &extensions).map(Some),
            }
        }
        Ok(None)
    }

    fn file(self, header: &Header, extensions: &Extensions) -> io::Result<Entry<'a>> {
        let fields = header.as_old();
        let records = &extensions.records;
        let short_path = header.path_bytes();
        let short_target = header.link_name_bytes().unwrap_or_default();
        let path = records.get("GNU.sparse.name").or(extensions.long_path.as_deref());
        let path = path.or(records.get("path")).unwrap_or(&short_path);
        let target = extensions.long_target.as_deref().or(records.get("linkpath")).unwrap_or(&short_target);
        let kind = match fields.linkflag {
            // The V7 format has no type for directories.
            [0] if path.ends_with(b"/") => EntryType::Directory,
            [b'7' | b'S'] => EntryType::Regular,
            _ => header.entry_type(),
        };
        let narrow = |number: u64| {
            // `chown` interprets `u32::MAX` as "leave the ID unchanged".
            u32::try_from(number).ok().filter(|id| *id != u32::MAX).ok_or_else(|| invalid("ID"))
        };
        let device = if kind.is_character_special() || kind.is_block_special() {
            let number = |offset: usize| narrow(unsigned(&header.as_bytes()[offset..offset + 8])?);
            rustix::fs::makedev(number(329)?, number(337)?)
        } else {
            0
        };
        let time = match records.time("mtime")? {
            Some(time) => time,
            None => Timespec { tv_sec: signed(&fields.mtime)?.max(0), tv_nsec: 0 },
        };
        let xattr = |(key, value): &(Vec<u8>, Vec<u8>)| {
            if key == XATTR_RECORD.as_bytes() {
                let end = value.iter().position(|byte| *byte == 0)?;
                return Some((value[..end].to_vec(), value[end + 1..].to_vec()));
            }
            Some((key.strip_prefix(b"SCHILY.xattr.")?.to_vec(), value.clone()))
        };
        Ok(Entry {
            kind,
            path: OsStr::from_bytes(path).into(),
            target: OsStr::from_bytes(target).into(),
            mode: narrow(unsigned(&fields.mode)? & 0o7777)?,
            uid: Uid::from_raw(narrow(records.number("uid", &fields.uid)?)?),
            gid: Gid::from_raw(narrow(records.number("gid", &fields.gid)?)?),
            times: Timestamps { last_access: time, last_modification: time },
            device,
            xattrs: records.0.iter().filter_map(xattr).collect(),
            contents: if kind.is_file() {
                self.contents(header, records)?
            } else {
                // The size field of other file types is meaningless.
                Contents::new(self.archive, &[], 0, 0)?
            },
        })
    }

    /// Reads the sparse map of a regular file, if it has one.
    fn contents(mut self, header: &Header, records: &Records) -> io::Result<Contents<'a>> {
        let mut stored_bytes = records.number("size", &header.as_old().size)?;
        let sparse_size = records.get("GNU.sparse.realsize").or(records.get("GNU.sparse.size"));
        let (map, size_bytes) = if header.entry_type().is_gnu_sparse() {
            self.gnu_sparse_map(header)?
        } else if let Some(size) = sparse_size {
            let before = self.remaining_bytes;
            let map = self.pax_sparse_map(records)?;
            let map_bytes = before - self.remaining_bytes;
            stored_bytes = stored_bytes.checked_sub(map_bytes).ok_or_else(|| invalid("sparse map"))?;
            (map, decimal(size)?)
        } else {
            (vec![0, stored_bytes], stored_bytes)
        };
        Contents::new(self.archive, &map, stored_bytes, size_bytes)
    }

    /// Returns the map and the size of a sparse file in the GNU format.
    fn gnu_sparse_map(&mut self, header: &Header) -> io::Result<(Vec<u64>, u64)> {
        let gnu = header.as_gnu().ok_or_else(|| invalid("sparse header"))?;
        let mut fields = header.as_bytes()[386..482].to_vec();
        let mut is_extended = gnu.is_extended();
        while is_extended {
            let block = self.exact(BLOCK_BYTES)?;
            fields.extend(&block[..504]);
            is_extended = block[504] != 0;
        }
        let used = fields.chunks(24).filter(|part| part[0] != 0);
        let map = used.flat_map(|part| part.chunks(12)).map(unsigned).collect::<io::Result<_>>()?;
        Ok((map, unsigned(&gnu.realsize)?))
    }

    /// Returns the map of a sparse file in version 0.0, 0.1 or 1.0 of the pax format.
    fn pax_sparse_map(&mut self, records: &Records) -> io::Result<Vec<u64>> {
        if records.get("GNU.sparse.major") != Some(b"1") {
            let keys: [&[u8]; 3] = [b"GNU.sparse.offset", b"GNU.sparse.numbytes", b"GNU.sparse.map"];
            let values = records.0.iter().filter(|(key, _)| keys.contains(&key.as_slice()));
            return values.flat_map(|(_, value)| value.split(|byte| *byte == b',')).map(decimal).collect();
        }
        // The map precedes the data, with one number per line. The first number counts the parts.
        let mut numbers = Vec::new();
        let mut line = Vec::new();
        loop {
            for byte in self.exact(BLOCK_BYTES)? {
                if byte != b'\n' {
                    line.push(byte);
                    continue;
                }
                numbers.push(decimal(&std::mem::take(&mut line))?);
                if numbers.len() as u64 > numbers[0].saturating_mul(2) {
                    return Ok(numbers.split_off(1));
                }
            }
        }
    }

    /// Returns the next header, or `None` at the end marker or the end of the input.
    fn header(&mut self) -> io::Result<Option<Header>> {
        let block = self.at_most(BLOCK_BYTES)?;
        if block.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let mut header = Header::new_old();
        *header.as_mut_bytes() = block.try_into().map_err(|_| invalid("header: it is truncated"))?;
        // The checksum counts its own field as spaces. Some writers sum signed bytes.
        let block = header.as_bytes();
        let bytes = || block[..148].iter().chain(&[b' '; 8]).chain(&block[156..]);
        let sums: [i64; 2] = [
            bytes().map(|byte| i64::from(*byte)).sum(),
            bytes().map(|byte| i64::from(byte.cast_signed())).sum(),
        ];
        if !signed(&header.as_old().cksum).is_ok_and(|sum| sums.contains(&sum)) {
            return Err(invalid("header checksum"));
        }
        Ok(Some(header))
    }

    fn extension(&mut self, header: &Header) -> io::Result<Vec<u8>> {
        let size = unsigned(&header.as_old().size)?;
        let bytes = self.exact(size)?;
        self.exact(padding(size))?;
        Ok(bytes)
    }

    fn exact(&mut self, count: u64) -> io::Result<Vec<u8>> {
        let bytes = self.at_most(count)?;
        if bytes.len() as u64 == count { Ok(bytes) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }

    /// Reads `count` bytes, or fewer at the end of the input.
    fn at_most(&mut self, count: u64) -> io::Result<Vec<u8>> {
        let too_large = || io::Error::other(FilesError::MetadataTooLarge);
        self.remaining_bytes = self.remaining_bytes.checked_sub(count).ok_or_else(too_large)?;
        let mut bytes = Vec::with_capacity(512);
        Read::take(&mut self.archive, count).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests;
