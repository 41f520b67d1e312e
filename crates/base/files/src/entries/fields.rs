//! Parsers for numeric header fields and pax records.

use std::io;

use rustix::fs::Timespec;

/// The records of a pax extended header, in archive order. Keys and values are arbitrary bytes.
#[derive(Default)]
pub(super) struct Records(pub(super) Vec<(Vec<u8>, Vec<u8>)>);

impl Records {
    /// Parses records of the form `LENGTH KEY=VALUE\n`. Only the length delimits a record, because a value
    /// can contain newlines. A record with an empty value is omitted.
    pub(super) fn parse(mut bytes: &[u8]) -> io::Result<Self> {
        let mut records = Vec::new();
        while !bytes.is_empty() {
            let (key, value, rest) = split_record(bytes).ok_or_else(|| invalid("pax record"))?;
            if !value.is_empty() {
                records.push((key.to_vec(), value.to_vec()));
            }
            bytes = rest;
        }
        Ok(Self(records))
    }

    /// Returns the last value of `key`.
    pub(super) fn get(&self, key: &str) -> Option<&[u8]> {
        self.0.iter().rfind(|(name, _)| name == key.as_bytes()).map(|(_, value)| value.as_slice())
    }

    /// Returns the number in the record `key`, or else the number in the header field that it overrides.
    pub(super) fn number(&self, key: &str, field: &[u8]) -> io::Result<u64> {
        self.get(key).map_or_else(|| unsigned(field), decimal)
    }

    /// Returns the time in the record `key`, given in seconds with an optional fraction.
    pub(super) fn time(&self, key: &str) -> io::Result<Option<Timespec>> {
        let Some(value) = self.get(key) else { return Ok(None) };
        let parsed = str::from_utf8(value).ok().and_then(|text| {
            let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
            let nanoseconds: u32 = format!("{fraction:0<9.9}").parse().ok()?;
            let time = Timespec { tv_sec: seconds.parse().ok()?, tv_nsec: nanoseconds.into() };
            Some(if text.starts_with('-') { Timespec::default() } else { time })
        });
        parsed.map(Some).ok_or_else(|| invalid("time"))
    }
}

/// Returns the key and the value of the first record, and the bytes after it.
fn split_record(bytes: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let space = bytes.iter().position(|byte| *byte == b' ')?;
    let length = usize::try_from(decimal(&bytes[..space]).ok()?).ok()?;
    let (record, rest) = bytes.split_at_checked(length)?;
    let pair = record.get(space + 1..)?.strip_suffix(b"\n")?;
    let equals = pair.iter().position(|byte| *byte == b'=')?;
    Some((&pair[..equals], &pair[equals + 1..], rest))
}

pub(super) fn decimal(digits: &[u8]) -> io::Result<u64> {
    str::from_utf8(digits).ok().and_then(|text| text.parse().ok()).ok_or_else(|| invalid("number"))
}

/// Parses a header field of at most 12 bytes: octal, or big-endian two's complement if the top bit is set. A
/// blank field is 0.
pub(super) fn signed(field: &[u8]) -> io::Result<i64> {
    let parsed = match field.split_first() {
        Some((first, rest)) if first & 0x80 != 0 => {
            let top = i128::from(first & 0x3f) - i128::from(first & 0x40);
            i64::try_from(rest.iter().fold(top, |number, byte| number * 256 + i128::from(*byte))).ok()
        }
        Some(_) | None => {
            let digits = field.split(|byte| matches!(byte, 0 | b' ')).find(|word| !word.is_empty());
            str::from_utf8(digits.unwrap_or(b"0")).ok().and_then(|text| i64::from_str_radix(text, 8).ok())
        }
    };
    parsed.ok_or_else(|| invalid("header field"))
}

pub(super) fn unsigned(field: &[u8]) -> io::Result<u64> {
    u64::try_from(signed(field)?).map_err(|_| invalid("header field"))
}

pub(super) fn invalid(subject: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("invalid {subject}"))
}
