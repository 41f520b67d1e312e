//! Mutates protobuf messages one field at a time, without a schema.

use prost::encoding::{decode_varint, encode_varint};
use rand::Rng;
use rand::rngs::StdRng;

/// The value of a field, by wire type.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Content {
    Number(u64),
    Fixed64([u8; 8]),
    Fixed32([u8; 4]),
    /// A string, bytes or a nested message.
    Bytes(Vec<u8>),
}

pub(super) type Message = Vec<(u64, Content)>;

/// Parses the fields of a message, or returns `None` if it is malformed.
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

pub(super) fn mutate(rng: &mut StdRng, base: &[u8], other: &[u8]) -> Vec<u8> {
    let Some(mut message) = read(base) else { return super::bytes(rng, base, other) };
    let other = read(other).unwrap_or_default();
    change(rng, &mut message, &other);
    write(&message)
}

fn change(rng: &mut StdRng, message: &mut Message, other: &Message) {
    let donor = (!other.is_empty()).then(|| other[rng.random_range(0..other.len())].clone());
    if message.is_empty() {
        message.extend(donor);
        return;
    }
    let index = rng.random_range(0..message.len());
    // Most of the data is in nested messages, so usually descend.
    if let Content::Bytes(bytes) = &mut message[index].1
        && rng.random_ratio(3, 4)
        && let Some(mut inner) = read(bytes).filter(|inner| !inner.is_empty())
    {
        let nested_donor = donor
            .and_then(|(_, content)| if let Content::Bytes(bytes) = content { read(&bytes) } else { None });
        change(rng, &mut inner, &nested_donor.unwrap_or_default());
        *bytes = write(&inner);
        return;
    }
    match rng.random_range(0..6) {
        0 => drop(message.remove(index)),
        1 => {
            let duplicate = message[index].clone();
            message.insert(index, duplicate);
        }
        2 => message[index].0 = message[index].0.wrapping_add(1).max(1) & 0x1fff,
        3 => message.extend(donor),
        _ => mutate_value(rng, &mut message[index].1),
    }
}

fn mutate_value(rng: &mut StdRng, content: &mut Content) {
    const NUMBERS: [u64; 10] =
        [0, 1, 2, 255, 65_535, 65_536, u32::MAX as u64, 1 << 32, i64::MAX as u64, u64::MAX];
    match content {
        Content::Number(value) if rng.random() => *value = value.wrapping_add(1),
        Content::Number(value) => *value = NUMBERS[rng.random_range(0..NUMBERS.len())],
        Content::Fixed64(value) => *value = NUMBERS[rng.random_range(0..NUMBERS.len())].to_le_bytes(),
        Content::Fixed32(value) => *value = rng.random::<u32>().to_le_bytes(),
        Content::Bytes(value) => match rng.random_range(0..4) {
            0 => value.clear(),
            1 => *value = super::text::mutate(rng, value, b""),
            2 => *value = super::bytes(rng, value, b"x"),
            _ => *value = b"x".repeat(rng.random_range(1..400)),
        },
    }
}

/// Mutates a sequence of length-prefixed messages by changing, dropping, duplicating or reordering them.
pub(super) fn mutate_sequence(rng: &mut StdRng, base: &[u8], other: &[u8]) -> Vec<u8> {
    let mut messages = sequence(base);
    let others = sequence(other);
    if messages.is_empty() {
        return other.to_vec();
    }
    let index = rng.random_range(0..messages.len());
    let donor = (!others.is_empty()).then(|| others[rng.random_range(0..others.len())]);
    let mut changed = None;
    match rng.random_range(0..8) {
        0 => drop(messages.remove(index)),
        1 => messages.insert(index, messages[index]),
        2 => {
            let swap_index = rng.random_range(0..messages.len());
            messages.swap(index, swap_index);
        }
        3 => messages.extend(donor),
        4 => messages.truncate(index),
        _ => changed = Some(mutate(rng, messages[index], donor.unwrap_or_default())),
    }
    let mut bytes = Vec::new();
    for (position, message) in messages.into_iter().enumerate() {
        let message = changed.as_deref().filter(|_| position == index).unwrap_or(message);
        encode_varint(message.len() as u64, &mut bytes);
        bytes.extend_from_slice(message);
    }
    bytes
}

/// Splits a sequence into its messages, stopping at the first truncated one.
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
