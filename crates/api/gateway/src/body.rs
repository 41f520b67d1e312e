//! Reads a request body with a size limit.

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, header};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};

use crate::error::{ApiError, Code};

/// An oversized body up to this declared length is read and discarded, so that a client that writes before it
/// reads receives the error instead of a connection reset. Above it, the connection is closed.
const DISCARDED_BYTES_MAX: u64 = 8 << 20;

/// Reads the whole body, up to `bytes_max`. A body with a larger `Content-Length` is rejected without being
/// buffered. A chunked body, or one with a false length, is rejected when it exceeds the limit.
pub(crate) async fn read(headers: &HeaderMap, body: Body, bytes_max: usize) -> Result<Bytes, ApiError> {
    let too_large = || ApiError::new(Code::TooLarge, format!("The request body exceeds {bytes_max} bytes."));
    let declared_length =
        headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if declared_length.is_some_and(|length: u64| length > bytes_max as u64) {
        let expects_continue = headers.contains_key(header::EXPECT);
        if declared_length.is_some_and(|length| length <= DISCARDED_BYTES_MAX) && !expects_continue {
            discard(body).await;
        }
        return Err(too_large());
    }
    match Limited::new(body, bytes_max).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(too_large()),
        Err(_) => Err(ApiError::new(Code::Serialization, "The request body is incomplete.")),
    }
}

async fn discard(mut body: Body) {
    while let Some(Ok(_)) = body.frame().await {}
}
