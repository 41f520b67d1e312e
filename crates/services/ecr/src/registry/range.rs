//! Parses the `Range` of a download and the `Content-Range` of an uploaded chunk.

use std::ops::Range;

/// The part of a blob that a `Range` header selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ByteRange {
    /// The whole blob. RFC 9110 lets a server ignore a header that is malformed or has several ranges.
    Whole,
    /// A non-empty range within the blob.
    Partial(Range<u64>),
    /// No byte of the blob.
    Unsatisfiable,
}

impl ByteRange {
    /// Applies a header of the form `bytes=FIRST-LAST`, `bytes=FIRST-` or `bytes=-COUNT` to a blob.
    #[must_use]
    pub fn parse(header: &str, size_bytes: u64) -> Self {
        let range = header.strip_prefix("bytes=").and_then(|text| match text.trim().split_once('-')? {
            ("", count) => Some(size_bytes.saturating_sub(number(count)?)..size_bytes),
            (first, "") => Some(number(first)?..size_bytes),
            (first, last) => inclusive(first, last),
        });
        match range.map(|range| range.start..range.end.min(size_bytes)) {
            None => Self::Whole,
            Some(range) if range.is_empty() => Self::Unsatisfiable,
            Some(range) => Self::Partial(range),
        }
    }
}

/// Parses `FIRST-LAST`, or HTTP's form `bytes FIRST-LAST/TOTAL`. The result is not empty.
#[must_use]
pub fn parse_chunk_range(header: &str) -> Option<Range<u64>> {
    let (first, last) = header.strip_prefix("bytes ").unwrap_or(header).split('/').next()?.split_once('-')?;
    inclusive(first, last)
}

fn inclusive(first: &str, last: &str) -> Option<Range<u64>> {
    Some(number(first)?..number(last)?.saturating_add(1)).filter(|range| !range.is_empty())
}

fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}
