//! Protobuf messages, field by field, without knowing what they mean.

use prost::encoding::{decode_varint, encode_varint};
use rand::Rng;
use rand::rngs::StdRng;

/// What stands behind a field's number.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Content {
    Number(u64),
    Fixed64([u8; 8]),
    Fixed32([u8; 4]),
    /// A text, bytes or a message.
    Bytes(Vec<u8>),
}

pub(super) type Message = Vec<(u64, Content)>;

/// The fields of a message; `None` if it is none.
pub(super) fn read(mut bytes: &[u8]) -> Option<Message> {
    let mut message = Vec::new();
    while !bytes.is_empty() {
        let key = decode_varint(&mut bytes).ok()?;
        let content = match key & 7 {
            0 => Content::Number(decode_varint(&mut bytes).ok()?),
            1 => Content::Fixed64(*take(&mut bytes, 8)?.first_chunk()?),
            2 => {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                Content::Bytes(take(&mut bytes, length)?.to_vec())
            }
            5 => Content::Fixed32(*take(&mut bytes, 4)?.first_chunk()?),
            _ => return None,
        };
        message.push((key >> 3, content));
    }
    Some(message)
}

fn take<'a>(bytes: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(taken)
}

fn write(message: &Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (number, content) in message {
        let mut key = |kind: u64| encode_varint(number << 3 | kind, &mut bytes);
        match content {
            Content::Number(value) => {
                key(0);
                encode_varint(*value, &mut bytes);
            }
            Content::Fixed64(value) => {
                key(1);
                bytes.extend_from_slice(value);
            }
            Content::Bytes(value) => {
                key(2);
                encode_varint(value.len() as u64, &mut bytes);
                bytes.extend_from_slice(value);
            }
            Content::Fixed32(value) => {
                key(5);
                bytes.extend_from_slice(value);
            }
        }
    }
    bytes
}

pub(super) fn mutate(random: &mut StdRng, own: &[u8], other: &[u8]) -> Vec<u8> {
    let Some(mut message) = read(own) else { return super::bytes(random, own, other) };
    let other = read(other).unwrap_or_default();
    change(random, &mut message, &other);
    write(&message)
}

fn change(random: &mut StdRng, message: &mut Message, other: &Message) {
    let foreign = (!other.is_empty()).then(|| other[random.random_range(0..other.len())].clone());
    if message.is_empty() {
        message.extend(foreign);
        return;
    }
    let at = random.random_range(0..message.len());
    // Most of a message is inside of its messages.
    if let Content::Bytes(bytes) = &mut message[at].1
        && random.random_ratio(3, 4)
        && let Some(mut inner) = read(bytes).filter(|inner| !inner.is_empty())
    {
        let inside = foreign
            .and_then(|(_, content)| if let Content::Bytes(bytes) = content { read(&bytes) } else { None });
        change(random, &mut inner, &inside.unwrap_or_default());
        *bytes = write(&inner);
        return;
    }
    match random.random_range(0..6) {
        0 => drop(message.remove(at)),
        1 => {
            let again = message[at].clone();
            message.insert(at, again);
        }
        2 => message[at].0 = message[at].0.wrapping_add(1).max(1) & 0x1fff,
        3 => message.extend(foreign),
        _ => spoil(random, &mut message[at].1),
    }
}

fn spoil(random: &mut StdRng, content: &mut Content) {
    const NUMBERS: [u64; 10] =
        [0, 1, 2, 255, 65_535, 65_536, u32::MAX as u64, 1 << 32, i64::MAX as u64, u64::MAX];
    match content {
        Content::Number(value) if random.random() => *value = value.wrapping_add(1),
        Content::Number(value) => *value = NUMBERS[random.random_range(0..NUMBERS.len())],
        Content::Fixed64(value) => *value = NUMBERS[random.random_range(0..NUMBERS.len())].to_le_bytes(),
        Content::Fixed32(value) => *value = random.random::<u32>().to_le_bytes(),
        Content::Bytes(value) => match random.random_range(0..4) {
            0 => value.clear(),
            1 => *value = super::text::mutate(random, value, b""),
            2 => *value = super::bytes(random, value, b"x"),
            _ => *value = b"x".repeat(random.random_range(1..400)),
        },
    }
}

/// Messages after each other, each with its length before it: some are changed, some left out, some come twice.
pub(super) fn mutate_sequence(random: &mut StdRng, own: &[u8], other: &[u8]) -> Vec<u8> {
    let (mut messages, others) = (sequence(own), sequence(other));
    if messages.is_empty() {
        return other.to_vec();
    }
    let at = random.random_range(0..messages.len());
    let foreign = (!others.is_empty()).then(|| others[random.random_range(0..others.len())]);
    let mut changed = None;
    match random.random_range(0..8) {
        0 => drop(messages.remove(at)),
        1 => messages.insert(at, messages[at]),
        2 => {
            let with = random.random_range(0..messages.len());
            messages.swap(at, with);
        }
        3 => messages.extend(foreign),
        4 => messages.truncate(at),
        _ => changed = Some(mutate(random, messages[at], foreign.unwrap_or_default())),
    }
    let mut bytes = Vec::new();
    for (place, message) in messages.into_iter().enumerate() {
        let message = changed.as_deref().filter(|_| place == at).unwrap_or(message);
        encode_varint(message.len() as u64, &mut bytes);
        bytes.extend_from_slice(message);
    }
    bytes
}

/// The messages of a sequence, up to the first one that is not whole.
pub(crate) fn sequence(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut messages = Vec::new();
    while let Ok(length) = decode_varint(&mut bytes) {
        let Some(message) = usize::try_from(length).ok().and_then(|length| take(&mut bytes, length)) else {
            break;
        };
        messages.push(message);
    }
    messages
}
