//! Reads and decompresses a request body, within size limits.

use std::io::Read as _;

use axum::body::Body;
use barque_aws_protocol::{Code, Error};
use bytes::Bytes;
use http::{HeaderMap, header};
use http_body_util::BodyExt as _;

/// An oversized body up to this declared length is read and discarded, so that a client that writes before it
/// reads receives the error instead of a connection reset. Above it, the connection is closed.
const DISCARDED_BYTES_MAX: u64 = 8 << 20;

/// Reads the whole body, up to `bytes_max`. A body with a larger `Content-Length` is rejected without being
/// buffered. A chunked body, or one with a false length, is rejected when it exceeds the limit. `reserve` is
/// called with the new size before the buffer grows.
pub(crate) async fn read(
    headers: &HeaderMap,
    mut body: Body,
    bytes_max: usize,
    mut reserve: impl FnMut(usize) -> Result<(), Error>,
) -> Result<Bytes, Error> {
    let declared_length =
        headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if declared_length.is_some_and(|length: u64| length > bytes_max as u64) {
        let expects_continue = headers.contains_key(header::EXPECT);
        if declared_length.is_some_and(|length| length <= DISCARDED_BYTES_MAX) && !expects_continue {
            while let Some(Ok(_)) = body.frame().await {}
        }
        return Err(too_large(bytes_max));
    }
    let mut buffer = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Error::new(Code::Serialization, "The request body is incomplete."))?;
        let Some(data) = frame.data_ref() else { continue };
        let size = buffer.len() + data.len();
        if size > bytes_max {
            return Err(too_large(bytes_max));
        }
        reserve(size)?;
        buffer.extend_from_slice(data);
    }
    Ok(buffer.into())
}

/// Decompresses a body whose `Content-Encoding` is gzip, which SDKs use for `PutMetricData`, up to `bytes_max`.
pub(crate) fn decompress(headers: &HeaderMap, body: Bytes, bytes_max: usize) -> Result<Bytes, Error> {
    let encoding = headers.get(header::CONTENT_ENCODING);
    if !encoding.is_some_and(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"gzip")) {
        return Ok(body);
    }
    let mut buffer = Vec::new();
    flate2::bufread::MultiGzDecoder::new(body.as_ref())
        .take(bytes_max as u64 + 1)
        .read_to_end(&mut buffer)
        .map_err(|_| Error::new(Code::Serialization, "The request body is not valid gzip."))?;
    if buffer.len() > bytes_max { Err(too_large(bytes_max)) } else { Ok(buffer.into()) }
}

fn too_large(bytes_max: usize) -> Error {
    Error::new(Code::TooLarge, format!("The request body exceeds {bytes_max} bytes."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_decompressed_size() {
        let headers = HeaderMap::from_iter([(header::CONTENT_ENCODING, "gzip".parse().unwrap())]);
        let mut body = Vec::new();
        flate2::read::GzEncoder::new(&[7; 1000][..], flate2::Compression::fast())
            .read_to_end(&mut body)
            .unwrap();
        let decompress = |body: &[u8], bytes_max| {
            decompress(&headers, body.to_vec().into(), bytes_max).map_err(|error| error.code)
        };
        assert_eq!(decompress(&body, 1000).unwrap(), [7; 1000][..]);
        assert_eq!(decompress(&body, 999), Err(Code::TooLarge));
        assert_eq!(decompress(&body[..body.len() - 1], 1000), Err(Code::Serialization));
    }
}
