//! The error format of rpcv2Cbor (RFC 8949): a map with the error's type and message.

use crate::error::Error;

/// The initial byte of a map with two entries.
const MAP_OF_TWO: u8 = 0xa2;
/// The initial byte of a text string whose length follows in eight bytes.
const TEXT: u8 = 0x7b;

pub(super) fn failure(error: &Error) -> Vec<u8> {
    let mut body = vec![MAP_OF_TWO];
    for text in ["__type", error.code.json_name(), "message", &error.message] {
        body.push(TEXT);
        body.extend((text.len() as u64).to_be_bytes());
        body.extend(text.as_bytes());
    }
    body
}
