//! Format-aware mutators. Most mutations keep the input well-formed, so that they reach the code behind the
//! parser.

mod json;
mod message;
mod text;

pub(crate) use message::sequence;

use rand::Rng;
use rand::rngs::StdRng;

/// Input format of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Arbitrary bytes.
    Bytes,
    /// Text, mutated token by token.
    Text,
    /// JSON.
    Json,
    /// A name on the first line, then JSON.
    NamedJson,
    /// A protobuf message.
    Message,
    /// A name on the first line, then a protobuf message.
    NamedMessage,
    /// Length-prefixed protobuf messages.
    Messages,
}

/// Mutates `base`, possibly splicing in parts of `other`. Deterministic for a given RNG state.
#[must_use]
pub fn mutate(rng: &mut StdRng, form: Form, base: &[u8], other: &[u8]) -> Vec<u8> {
    let mut input = base.to_vec();
    for _ in 0..rng.random_range(1..4) {
        // Occasionally ignore the format, to exercise the parsers too.
        let form = if rng.random_ratio(1, 10) { Form::Bytes } else { form };
        input = mutate_once(rng, form, &input, other);
    }
    input
}

fn mutate_once(rng: &mut StdRng, form: Form, base: &[u8], other: &[u8]) -> Vec<u8> {
    match form {
        Form::Bytes => bytes(rng, base, other),
        Form::Text => text::mutate(rng, base, other),
        Form::Json => json::mutate(rng, base, other),
        Form::Message => message::mutate(rng, base, other),
        Form::Messages => message::mutate_sequence(rng, base, other),
        Form::NamedJson | Form::NamedMessage => {
            let (name, base) = split_name(base);
            let (other_name, other) = split_name(other);
            let name = if rng.random_ratio(1, 8) { other_name } else { name };
            let inner = if form == Form::NamedJson { Form::Json } else { Form::Message };
            [name, b"\n", &mutate_once(rng, inner, base, other)].concat()
        }
    }
}

/// Splits the input into its first line and the rest.
pub(crate) fn split_name(input: &[u8]) -> (&[u8], &[u8]) {
    let end = input.iter().position(|byte| *byte == b'\n');
    end.map_or((input, &[]), |end| (&input[..end], &input[end + 1..]))
}

fn bytes(rng: &mut StdRng, base: &[u8], other: &[u8]) -> Vec<u8> {
    const EDGE_BYTES: [u8; 8] = [0, 1, 0x7f, 0x80, 0xff, b'\n', b'0', b'/'];
    let mut input = base.to_vec();
    if input.is_empty() {
        return other.to_vec();
    }
    let offset = rng.random_range(0..input.len());
    let end = (offset + rng.random_range(1..=16)).min(input.len());
    match rng.random_range(0..7) {
        0 => input[offset] ^= 1 << rng.random_range(0..8),
        1 => input[offset] = EDGE_BYTES[rng.random_range(0..EDGE_BYTES.len())],
        2 => input[offset] = input[offset].wrapping_add(rng.random_range(1..=255)),
        3 => drop(input.drain(offset..end)),
        4 => input.truncate(offset),
        5 => {
            let duplicate = input[offset..end].to_vec();
            input.splice(offset..offset, duplicate);
        }
        _ => {
            let from = rng.random_range(0..=other.len());
            input.truncate(offset);
            input.extend_from_slice(&other[from..]);
        }
    }
    input
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    fn generate(form: Form, base: &[u8], other: &[u8]) -> Vec<Vec<u8>> {
        let mut rng = StdRng::seed_from_u64(7);
        (0..500).map(|_| mutate(&mut rng, form, base, other)).collect()
    }

    #[test]
    fn mutations_are_deterministic_and_diverse() {
        let all = generate(Form::Text, b"a == b and c in [d]", b"x");
        assert_eq!(all, generate(Form::Text, b"a == b and c in [d]", b"x"));
        let different: std::collections::BTreeSet<_> = all.into_iter().collect();
        assert!(different.len() > 300, "{}", different.len());
    }

    #[test]
    fn most_mutations_stay_well_formed() {
        let json = generate(Form::Json, br#"{"a": [1, {"b": "c"}]}"#, br#"{"d": true}"#);
        let valid = json.iter().filter(|json| serde_json::from_slice::<serde_json::Value>(json).is_ok());
        assert!(valid.count() > 350);
        let message = [0x08, 0x96, 0x01, 0x12, 0x03, b'a', b'b', b'c', 0x1a, 0x02, 0x08, 0x01];
        let messages = generate(Form::Message, &message, &message);
        assert!(messages.iter().filter(|message| message::read(message).is_some()).count() > 350);
    }

    #[test]
    fn accepts_empty_inputs() {
        for form in [Form::Bytes, Form::Text, Form::NamedJson, Form::NamedMessage, Form::Messages] {
            generate(form, b"", b"");
        }
    }
}
