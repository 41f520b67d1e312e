//! Frames: a head of fixed length, numbers big-endian, then the payload.
//!
//! ```text
//!   0  length of the head without its last field: 116      64  id, its second half first
//!   4  kind, 32 bytes padded with blanks                   80  SHA-256 of the payload
//!  36  version: 1                                         112  type of the payload
//!  40  when it was made, in milliseconds since 1970       116  length of the payload
//!  48  sequence number                                    120  payload
//!  56  flags: 1 the first, 2 the last of its stream
//! ```

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

const HEAD_BYTES: usize = 120;
const HEAD_LENGTH: u32 = 116;
const VERSION: u32 = 1;

/// Flags of a frame that is a stream of its own.
pub(super) const ALONE: u64 = 3;

/// Types of payloads.
pub(super) mod payload {
    /// Bytes of a terminal, in either direction.
    pub(in crate::data_channel) const OUTPUT: u32 = 1;
    /// The size of the client's terminal.
    pub(in crate::data_channel) const SIZE: u32 = 3;
    /// What the session wants of the client.
    pub(in crate::data_channel) const HANDSHAKE_REQUEST: u32 = 5;
    /// What came of it.
    pub(in crate::data_channel) const HANDSHAKE_RESPONSE: u32 = 6;
    /// The session begins.
    pub(in crate::data_channel) const HANDSHAKE_COMPLETE: u32 = 7;
    /// A number that says what to do: [`TERMINATE`].
    pub(in crate::data_channel) const FLAG: u32 = 10;
    /// The client wants the session to end.
    pub(in crate::data_channel) const TERMINATE: u32 = 2;
}

/// What a frame is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// From the client.
    Input,
    /// To the client.
    Output,
    /// Another frame has arrived.
    Acknowledge,
    /// The session has ended.
    Closed,
}

impl Kind {
    const ALL: [Self; 4] = [Self::Input, Self::Output, Self::Acknowledge, Self::Closed];

    /// Its name on the wire.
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
    pub(super) made_at_ms: u64,
    pub(super) sequence: i64,
    pub(super) flags: u64,
    pub(super) id: u128,
    pub(super) payload_type: u32,
    pub(super) payload: Bytes,
}

/// Bytes that are no frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(super) enum Malformed {
    #[error("its length is not what it says")]
    Length,
    #[error("it is of no kind that a client sends")]
    Kind,
    #[error("its payload is not the one that its digest was made of")]
    Digest,
}

impl Frame {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(HEAD_BYTES + self.payload.len());
        bytes.put_u32(HEAD_LENGTH);
        bytes.put_slice(format!("{:<32}", self.kind.name()).as_bytes());
        bytes.put_u32(VERSION);
        bytes.put_u64(self.made_at_ms);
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
        if bytes.len() < HEAD_BYTES {
            return Err(Malformed::Length);
        }
        let mut head = bytes.split_to(HEAD_BYTES);
        let (payload, head_length) = (bytes, head.get_u32());
        let kind = head.split_to(32);
        let _version = head.get_u32();
        let (made_at_ms, sequence, flags) = (head.get_u64(), head.get_i64(), head.get_u64());
        let id = head.get_u128().rotate_left(64);
        let digest = head.split_to(32);
        let (payload_type, payload_length) = (head.get_u32(), head.get_u32());
        if head_length != HEAD_LENGTH || usize::try_from(payload_length) != Ok(payload.len()) {
            return Err(Malformed::Length);
        }
        let kind = Kind::parse(&kind).ok_or(Malformed::Kind)?;
        if !payload.is_empty() && Sha256::digest(&payload)[..] != digest[..] {
            return Err(Malformed::Digest);
        }
        Ok(Self { kind, made_at_ms, sequence, flags, id, payload_type, payload })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn frame(payload: &'static [u8]) -> Frame {
        Frame {
            kind: Kind::Input,
            made_at_ms: 1_503_434_274_948,
            sequence: 1,
            flags: 2,
            id: 0xdd01_e56b_ff48_483e_a508_b5f0_73f3_1b16,
            payload_type: payload::OUTPUT,
            payload: Bytes::from_static(payload),
        }
    }

    /// Laid out by hand, field by field, from the protocol's description.
    #[test]
    fn a_frame_lies_on_the_wire_as_its_clients_expect_it() {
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
    fn damage_is_noticed() {
        let whole = frame(b"payload").encode();
        let damaged = |at: usize| {
            let mut bytes = whole.to_vec();
            bytes[at] ^= 1;
            Frame::decode(bytes.into())
        };
        assert_eq!(damaged(3), Err(Malformed::Length));
        assert_eq!(damaged(4), Err(Malformed::Kind));
        assert_eq!(damaged(119), Err(Malformed::Length));
        assert_eq!(damaged(120), Err(Malformed::Digest));
        assert_eq!(Frame::decode(whole.slice(..119)), Err(Malformed::Length));
    }

    proptest! {
        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Frame::decode(bytes.into());
        }
    }
}
