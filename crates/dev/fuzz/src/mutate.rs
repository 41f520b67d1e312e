//! Other inputs made of inputs. What has a form keeps it most of the time, so that the change is met by what is behind the parser.

mod json;
mod message;
mod text;

pub(crate) use message::sequence;

use rand::Rng;
use rand::rngs::StdRng;

/// What inputs of a target look like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Anything.
    Bytes,
    /// Words and signs.
    Text,
    /// JSON.
    Json,
    /// A name in the first line, then JSON.
    NamedJson,
    /// A protobuf message.
    Message,
    /// A name in the first line, then a protobuf message.
    NamedMessage,
    /// Protobuf messages, each with its length before it.
    Messages,
}

/// Makes an input of two. The same random numbers give the same one.
#[must_use]
pub fn mutate(random: &mut StdRng, form: Form, own: &[u8], other: &[u8]) -> Vec<u8> {
    let mut input = own.to_vec();
    for _ in 0..random.random_range(1..4) {
        // Some are spoilt all the same: parsers are to be tried, too.
        let form = if random.random_ratio(1, 10) { Form::Bytes } else { form };
        input = once(random, form, &input, other);
    }
    input
}

fn once(random: &mut StdRng, form: Form, own: &[u8], other: &[u8]) -> Vec<u8> {
    match form {
        Form::Bytes => bytes(random, own, other),
        Form::Text => text::mutate(random, own, other),
        Form::Json => json::mutate(random, own, other),
        Form::Message => message::mutate(random, own, other),
        Form::Messages => message::mutate_sequence(random, own, other),
        Form::NamedJson | Form::NamedMessage => {
            let ((name, own), (other_name, other)) = (named(own), named(other));
            let name = if random.random_ratio(1, 8) { other_name } else { name };
            let inner = if form == Form::NamedJson { Form::Json } else { Form::Message };
            [name, b"\n", &once(random, inner, own, other)].concat()
        }
    }
}

/// The first line, and what follows it.
pub(crate) fn named(input: &[u8]) -> (&[u8], &[u8]) {
    let end = input.iter().position(|byte| *byte == b'\n');
    end.map_or((input, &[]), |end| (&input[..end], &input[end + 1..]))
}

fn bytes(random: &mut StdRng, own: &[u8], other: &[u8]) -> Vec<u8> {
    const EDGES: [u8; 8] = [0, 1, 0x7f, 0x80, 0xff, b'\n', b'0', b'/'];
    let mut input = own.to_vec();
    if input.is_empty() {
        return other.to_vec();
    }
    let at = random.random_range(0..input.len());
    let end = (at + random.random_range(1..=16)).min(input.len());
    match random.random_range(0..7) {
        0 => input[at] ^= 1 << random.random_range(0..8),
        1 => input[at] = EDGES[random.random_range(0..EDGES.len())],
        2 => input[at] = input[at].wrapping_add(random.random_range(1..=255)),
        3 => drop(input.drain(at..end)),
        4 => input.truncate(at),
        5 => {
            let again = input[at..end].to_vec();
            input.splice(at..at, again);
        }
        _ => {
            let from = random.random_range(0..=other.len());
            input.truncate(at);
            input.extend_from_slice(&other[from..]);
        }
    }
    input
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    fn made(form: Form, own: &[u8], other: &[u8]) -> Vec<Vec<u8>> {
        let mut random = StdRng::seed_from_u64(7);
        (0..500).map(|_| mutate(&mut random, form, own, other)).collect()
    }

    #[test]
    fn a_seed_makes_the_same_inputs_again_and_they_differ() {
        let all = made(Form::Text, b"a == b and c in [d]", b"x");
        assert_eq!(all, made(Form::Text, b"a == b and c in [d]", b"x"));
        let different: std::collections::BTreeSet<_> = all.into_iter().collect();
        assert!(different.len() > 300, "{}", different.len());
    }

    #[test]
    fn most_json_stays_json_and_most_messages_stay_messages() {
        let json = made(Form::Json, br#"{"a": [1, {"b": "c"}]}"#, br#"{"d": true}"#);
        let whole = json.iter().filter(|json| serde_json::from_slice::<serde_json::Value>(json).is_ok());
        assert!(whole.count() > 350);
        let message = [0x08, 0x96, 0x01, 0x12, 0x03, b'a', b'b', b'c', 0x1a, 0x02, 0x08, 0x01];
        let messages = made(Form::Message, &message, &message);
        assert!(messages.iter().filter(|message| message::read(message).is_some()).count() > 350);
    }

    #[test]
    fn empty_inputs_are_inputs() {
        for form in [Form::Bytes, Form::Text, Form::NamedJson, Form::NamedMessage, Form::Messages] {
            made(form, b"", b"");
        }
    }
}
