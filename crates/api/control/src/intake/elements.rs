//! Bounds the memory of a decoded message. An empty nested message takes two bytes on the wire, and can take a
//! thousand in memory.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::MessageDescriptor;
use tonic::Status;

/// The number of strings that a nested message counts as.
const MESSAGE_WEIGHT: usize = 2;

/// Checks that an encoded message has at most `elements_max` strings and nested messages, without decoding it. Without
/// a descriptor, every value that could be a message counts as one.
///
/// A malformed message is refused too, because prost decodes a field that overruns its parent before it reports that.
pub(crate) fn check(
    descriptor: Option<MessageDescriptor>,
    message: &[u8],
    elements_max: usize,
) -> Result<(), Status> {
    let mut pending = vec![(descriptor, message, true)];
    let mut count = 0;

    while let Some((descriptor, mut rest, is_certain)) = pending.pop() {
        while !rest.is_empty() {
            let (number, value) = match next_field(&mut rest) {
                Some((number, Some(value))) => (number, value),
                Some((_, None)) => continue,
                None if is_certain => {
                    return Err(Status::invalid_argument("failed to decode the request message"));
                }
                None => break,
            };

            let field = descriptor.as_ref().and_then(|descriptor| descriptor.get_field(number));
            let nested = field.and_then(|field| field.kind().as_message().cloned());
            let is_certain = nested.is_some();
            let may_be_message = is_certain || descriptor.is_none();

            count += if may_be_message { MESSAGE_WEIGHT } else { 1 };
            if count > elements_max {
                return Err(Status::invalid_argument(
                    "the request has more elements than any method accepts",
                ));
            }
            pending.extend(may_be_message.then_some((nested, value, is_certain)));
        }
    }
    Ok(())
}

/// Returns the number of the next field and, if it is length-delimited, its content. Returns `None` if it is malformed.
fn next_field<'m>(rest: &mut &'m [u8]) -> Option<(u32, Option<&'m [u8]>)> {
    let (number, wire_type) = decode_key(rest).ok()?;
    if wire_type != WireType::LengthDelimited {
        skip_field(wire_type, number, rest, DecodeContext::default()).ok()?;
        return Some((number, None));
    }

    let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
    Some((number, Some(rest.split_off(..length)?)))
}
