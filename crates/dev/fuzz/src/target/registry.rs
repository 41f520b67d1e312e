//! The parsers of the image registry.

use barque_ecr::registry::{ByteRange, Operation, Route, parse_chunk_range};
use http::Method;

/// Checks that a route's arguments come from its path, and that a range never leaves its blob.
pub fn request(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    for method in [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
        let Some(Route { operation, name, reference }) = Route::parse(&method, text) else { continue };
        assert!(!reference.contains('/'), "{reference}");
        if !text.contains('%') && !matches!(operation, Operation::Ping | Operation::ListRepositories) {
            assert!(text.starts_with(&format!("/v2/{name}/")) && text.ends_with(&format!("/{reference}")));
        }
    }
    for size_bytes in [0, 1, 1000, u64::MAX] {
        if let ByteRange::Partial(range) = ByteRange::parse(text, size_bytes) {
            assert!(range.start < range.end && range.end <= size_bytes, "{range:?}");
            let printed = format!("bytes={}-{}", range.start, range.end - 1);
            assert_eq!(ByteRange::parse(&printed, size_bytes), ByteRange::Partial(range));
        }
    }
    if let Some(range) = parse_chunk_range(text) {
        assert_eq!(parse_chunk_range(&format!("{}-{}", range.start, range.end - 1)), Some(range));
    }
}
