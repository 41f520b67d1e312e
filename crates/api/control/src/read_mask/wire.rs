//! Reads and filters encoded protobuf messages without decoding their values.

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

use super::Selection;

/// A message is truncated or is not valid proto3.
#[derive(Debug)]
pub(super) struct Malformed;

/// One occurrence of a field.
pub(super) struct Field<'a> {
    pub(super) number: u32,
    /// The whole field, including its key.
    encoded: &'a [u8],
    /// The value of a string or message, without its length. Empty for a number.
    pub(super) content: &'a [u8],
}

/// Iterates over the fields of a message, and ends after an error.
pub(super) fn fields(mut message: &[u8]) -> impl Iterator<Item = Result<Field<'_>, Malformed>> {
    std::iter::from_fn(move || {
        let field = (!message.is_empty()).then(|| first_field(message))?;
        message = field.as_ref().map_or(&[], |field| &message[field.encoded.len()..]);
        Some(field.ok_or(Malformed))
    })
}

fn first_field(message: &[u8]) -> Option<Field<'_>> {
    let mut rest = message;
    let (number, wire_type) = decode_key(&mut rest).ok()?;
    let length = match wire_type {
        WireType::Varint => decode_varint(&mut rest).map(|_| 0).ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::LengthDelimited => usize::try_from(decode_varint(&mut rest).ok()?).ok()?,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    let (value, rest) = rest.split_at_checked(length)?;
    let content = if wire_type == WireType::LengthDelimited { value } else { &[] };
    Some(Field { number, encoded: &message[..message.len() - rest.len()], content })
}

/// Appends the selected part of a field to `output`.
pub(super) fn copy(field: &Field<'_>, selection: &Selection, output: &mut Vec<u8>) -> Result<(), Malformed> {
    if selection.is_all() {
        output.extend_from_slice(field.encoded);
        return Ok(());
    }
    encode_key(field.number, WireType::LengthDelimited, output);
    let start = output.len();
    for inner in fields(field.content) {
        let inner = inner?;
        if let Some(selection) = selection.numbered(inner.number) {
            copy(&inner, selection, output)?;
        }
    }
    // The length is known only now, and must precede the content.
    let end = output.len();
    encode_varint((end - start) as u64, output);
    let length_bytes = output.len() - end;
    output[start..].rotate_right(length_bytes);
    Ok(())
}
