//! Reading a request's body within a bound.

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, header};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};

use crate::error::{ApiError, Code};

/// An announced body that is too large is read and thrown away up to this size, so that a client that writes before it
/// reads gets the refusal and not a broken connection. Beyond, the connection is simply closed.
const DISCARDED_BYTES_MAX: u64 = 8 << 20;

/// The whole body, if it has at most `bytes_max`. A body that is announced as larger is refused before any of it is
/// kept; one that lies about its length, or is chunked, when it passes the bound.
pub(crate) async fn read(headers: &HeaderMap, body: Body, bytes_max: usize) -> Result<Bytes, ApiError> {
    let too_large = || ApiError::new(Code::TooLarge, format!("The body has more than {bytes_max} bytes."));
    let announced = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if announced.is_some_and(|length: u64| length > bytes_max as u64) {
        let waits = headers.contains_key(header::EXPECT);
        if announced.is_some_and(|length| length <= DISCARDED_BYTES_MAX) && !waits {
            discard(body).await;
        }
        return Err(too_large());
    }
    match Limited::new(body, bytes_max).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(too_large()),
        Err(_) => Err(ApiError::new(Code::Serialization, "The body ended early.")),
    }
}

async fn discard(mut body: Body) {
    while let Some(Ok(_)) = body.frame().await {}
}
