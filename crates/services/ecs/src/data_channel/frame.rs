//! The frame encoding: a fixed-length header with big-endian integers, followed by the payload.
//!
//! ```text
//!   0  header length without its last field: 116       64  ID, second half first
//!   4  kind, 32 bytes padded with spaces               80  SHA-256 of the payload
//!  36  version: 1                                     112  payload type
//!  40  creation time, in Unix milliseconds            116  payload length
//!  48  sequence number                                120  payload
//!  56  flags: 1 = first, 2 = last of its stream
//! ```

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

const HEADER_BYTES: usize = 120;
const HEADER_LENGTH: u32 = 116;
const VERSION: u32 = 1;

/// The flags of a frame that is both the first and the last of its stream.
pub(super) const STANDALONE_FLAGS: u64 = 3;

/// Payload types.
pub(super) mod payload {
    /// Terminal data, in either direction.
    pub(in crate::data_channel) const OUTPUT: u32 = 1;
    /// The size of the client's terminal.
    pub(in crate::data_channel) const SIZE: u32 = 3;
    /// The actions that the server requests from the client.
    pub(in crate::data_channel) const HANDSHAKE_REQUEST: u32 = 5;
    /// The client's result for each requested action.
    pub(in crate::data_channel) const HANDSHAKE_RESPONSE: u32 = 6;
    /// The handshake is complete and the session starts.
    pub(in crate::data_channel) const HANDSHAKE_COMPLETE: u32 = 7;
    /// A control flag, such as [`TERMINATE`].
    pub(in crate::data_channel) const FLAG: u32 = 10;
    /// The flag with which the client ends the session.
    pub(in crate::data_channel) const TERMINATE: u32 = 2;
}

/// The message type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Data from the client.
    Input,
    /// Data to the client.
    Output,
    /// The acknowledgement of another frame.
    Acknowledge,
    /// The session has ended.
    Closed,
}

impl Kind {
    const ALL: [Self; 4] = [Self::Input, Self::Output, Self::Acknowledge, Self::Closed];

    /// Returns the name used on the wire.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Input => "input_stream_data",
            Self::Output => "output_stream_data",
            Self::Acknowledge => "acknowledge",
            Self::Closed => "channel_closed",
        }
    }

    fn parse(padded: &[u8]) -> Option<Self> {
        let is_padding = |byte: &u8| matches!(byte, b' ' | 0);
        let end = padded.iter().rposition(|byte| !is_padding(byte)).map_or(0, |last| last + 1);
        Self::ALL.into_iter().find(|kind| padded.get(..end) == Some(kind.name().as_bytes()))
    }
}

/// One frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: Kind,
    pub(super) created_at_ms: u64,
    pub(super) sequence: i64,
    pub(super) flags: u64,
    pub(super) id: u128,
    pub(super) payload_type: u32,
    pub(super) payload: Bytes,
}

/// A frame decoding error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(super) enum Malformed {
    #[error("frame length does not match its header")]
    Length,
    #[error("unknown frame kind")]
    Kind,
    #[error("payload does not match its digest")]
    Digest,
}

impl Frame {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(HEADER_BYTES + self.payload.len());
        bytes.put_u32(HEADER_LENGTH);
        bytes.put_slice(format!("{:<32}", self.kind.name()).as_bytes());
        bytes.put_u32(VERSION);
        bytes.put_u64(self.created_at_ms);
        bytes.put_i64(self.sequence);
        bytes.put_u64(self.flags);
        bytes.put_u128(self.id.rotate_left(64));
        bytes.put_slice(&Sha256::digest(&self.payload));
        bytes.put_u32(self.payload_type);
        bytes.put_u32(u32::try_from(self.payload.len()).unwrap_or(u32::MAX));
        bytes.put_slice(&self.payload);
        bytes.freeze()
    }

    pub(super) fn decode(mut bytes: Bytes) -> Result<Self, Malformed> {
        if bytes.len() < HEADER_BYTES {
            return Err(Malformed::Length);
        }
        let mut header = bytes.split_to(HEADER_BYTES);
        let payload = bytes;
        let header_length = header.get_u32();
        let kind = header.split_to(32);
        let _version = header.get_u32();
        let created_at_ms = header.get_u64();
        let sequence = header.get_i64();
        let flags = header.get_u64();
        let id = header.get_u128().rotate_left(64);
        let digest = header.split_to(32);
        let payload_type = header.get_u32();
        let payload_length = header.get_u32();
        if header_length != HEADER_LENGTH || usize::try_from(payload_length) != Ok(payload.len()) {
            return Err(Malformed::Length);
        }
        let kind = Kind::parse(&kind).ok_or(Malformed::Kind)?;
        if !payload.is_empty() && Sha256::digest(&payload)[..] != digest[..] {
            return Err(Malformed::Digest);
        }
        Ok(Self { kind, created_at_ms, sequence, flags, id, payload_type, payload })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn frame(payload: &'static [u8]) -> Frame {
        Frame {
            kind: Kind::Input,
            created_at_ms: 1_503_434_274_948,
            sequence: 1,
            flags: 2,
            id: 0xdd01_e56b_ff48_483e_a508_b5f0_73f3_1b16,
            payload_type: payload::OUTPUT,
            payload: Bytes::from_static(payload),
        }
    }

    /// The expected bytes were written by hand from the protocol description.
    #[test]
    fn encoding_matches_wire_format() {
        let expected = [
            "00000074",
            "696e7075745f73747265616d5f64617461202020202020202020202020202020",
            "00000001",
            "0000015e0baa7884",
            "0000000000000001",
            "0000000000000002",
            "a508b5f073f31b16dd01e56bff48483e",
            "239f59ed55e737c77147cf55ad0c1b030b6d7ee748a7426952f9b852d5a935e5",
            "00000001",
            "00000007",
            "7061796c6f6164",
        ];
        let bytes = frame(b"payload").encode();
        assert_eq!(hex::encode(&bytes), expected.concat());
        assert_eq!(Frame::decode(bytes), Ok(frame(b"payload")));
    }

    #[test]
    fn detects_corruption() {
        let intact = frame(b"payload").encode();
        let damaged = |at: usize| {
            let mut bytes = intact.to_vec();
            bytes[at] ^= 1;
            Frame::decode(bytes.into())
        };
        assert_eq!(damaged(3), Err(Malformed::Length));
        assert_eq!(damaged(4), Err(Malformed::Kind));
        assert_eq!(damaged(119), Err(Malformed::Length));
        assert_eq!(damaged(120), Err(Malformed::Digest));
        assert_eq!(Frame::decode(intact.slice(..119)), Err(Malformed::Length));
    }

    proptest! {
        #[test]
        fn decode_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Frame::decode(bytes.into());
        }
    }
}
