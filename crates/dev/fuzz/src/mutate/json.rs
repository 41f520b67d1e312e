//! Mutates JSON, one value at a time.

use rand::Rng;
use rand::rngs::StdRng;
use serde_json::{Value, json};

pub(super) fn mutate(rng: &mut StdRng, base: &[u8], other: &[u8]) -> Vec<u8> {
    let Ok(mut document) = serde_json::from_slice::<Value>(base) else {
        return super::bytes(rng, base, other);
    };
    let mut other = serde_json::from_slice::<Value>(other).unwrap_or_default();
    let from = rng.random_range(0..count(&other));
    let donor = nth(&mut other, &mut from.clone()).map(std::mem::take).unwrap_or_default();
    let mut position = rng.random_range(0..count(&document));
    if let Some(value) = nth(&mut document, &mut position) {
        change(rng, value, donor);
    }
    document.to_string().into_bytes()
}

fn change(rng: &mut StdRng, value: &mut Value, donor: Value) {
    match (rng.random_range(0..5), &mut *value) {
        (0, Value::Object(members)) if !members.is_empty() => {
            let name = members.keys().nth(rng.random_range(0..members.len())).cloned();
            name.and_then(|name| members.remove(&name));
        }
        (0 | 1, Value::Array(elements)) if !elements.is_empty() => {
            let duplicate = elements[rng.random_range(0..elements.len())].clone();
            elements.extend(std::iter::repeat_n(duplicate, rng.random_range(1..30)));
        }
        (1, Value::Object(members)) => {
            members.insert("name".to_owned(), donor);
        }
        (2, Value::String(text)) => {
            *text = String::from_utf8_lossy(&super::text::mutate(rng, text.as_bytes(), b"")).into_owned();
        }
        (3, _) => *value = donor,
        _ => *value = edge_value(rng),
    }
}

fn edge_value(rng: &mut StdRng) -> Value {
    match rng.random_range(0..14) {
        0 => Value::Null,
        1 => json!(true),
        2 => json!(0),
        3 => json!(-1),
        4 => json!(i32::MAX),
        5 => json!(i64::MIN),
        6 => json!(u64::MAX),
        7 => json!(1.5e300),
        8 => json!(""),
        9 => json!("\u{0}\u{202e}/../"),
        10 => json!("x".repeat(300)),
        11 => json!([]),
        12 => json!({}),
        _ => json!(["default", "default"]),
    }
}

/// Counts the values in a document, including the root.
fn count(value: &Value) -> usize {
    1 + match value {
        Value::Array(elements) => elements.iter().map(count).sum(),
        Value::Object(members) => members.values().map(count).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0_usize,
    }
}

/// Returns the value at `position` in document order.
fn nth<'a>(value: &'a mut Value, position: &mut usize) -> Option<&'a mut Value> {
    if *position == 0 {
        return Some(value);
    }
    *position -= 1;
    match value {
        Value::Array(elements) => elements.iter_mut().find_map(|element| nth(element, position)),
        Value::Object(members) => members.values_mut().find_map(|member| nth(member, position)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
