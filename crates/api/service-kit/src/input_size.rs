//! Bounds the product of a request's sizes. Models limit each member alone, but an operation may repeat the other
//! members for each element of a list, as `CreateTags` copies all tags for each resource.

use barque_aws_protocol::Error;
use barque_aws_protocol::protocol::shorten;
use serde_json::Value;

/// The memory that one decoded value takes besides its text.
const VALUE_BYTES: usize = 64;
/// Maximum sum, over all lists, of a list's length times the size of the members beside it.
const PRODUCT_BYTES_MAX: usize = 4 << 20;
/// The length of a list and the size of its neighbours that do not count. They admit a large upload beside a short
/// list, and the names beside a batch of log events.
const FREE_ELEMENTS: usize = 8;
const FREE_BYTES: usize = 1536;
/// Maximum length of a list of names or IDs. No operation of AWS accepts more.
const NAMES_MAX: usize = 1000;

/// Checks the sizes of a document, and returns the memory that it takes.
///
/// # Errors
///
/// Returns a validation error that names the list which is too long.
pub(crate) fn check(input: &Value) -> Result<usize, Error> {
    measure(input, &mut 0)
}

fn measure(value: &Value, product: &mut usize) -> Result<usize, Error> {
    let contents = match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text.len(),
        Value::Array(elements) => {
            elements.iter().map(|element| measure(element, product)).sum::<Result<_, _>>()?
        }
        Value::Object(members) => {
            let sizes = members.iter().map(|(name, member)| Ok(name.len() + measure(member, product)?));
            let sizes: Vec<usize> = sizes.collect::<Result<_, Error>>()?;
            let total: usize = sizes.iter().sum();

            for ((name, member), size) in members.iter().zip(sizes) {
                let Value::Array(elements) = member else { continue };
                *product +=
                    elements.len().saturating_sub(FREE_ELEMENTS) * (total - size).saturating_sub(FREE_BYTES);
                if *product > PRODUCT_BYTES_MAX || elements.len() > NAMES_MAX && elements[0].is_string() {
                    return Err(Error::invalid(format!(
                        "{} has too many elements for a request of this size. Split the request.",
                        shorten(name)
                    )));
                }
            }
            total
        }
    };
    Ok(VALUE_BYTES + contents)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn create_tags(resources: usize, tags: usize, value_bytes: usize) -> Value {
        let tag = json!({"Key": "team", "Value": "v".repeat(value_bytes)});
        json!({"Resources": vec!["vpc-0123456789abcdef0"; resources], "Tags": vec![tag; tags]})
    }

    #[test]
    fn bounds_members_together() {
        for (resources, tags, value_bytes) in [(1000, 10, 40), (100, 50, 256), (1, 1000, 256)] {
            assert!(check(&create_tags(resources, tags, value_bytes)).is_ok(), "{resources} x {tags}");
        }
        for (resources, tags, value_bytes) in
            [(1000, 1000, 256), (1000, 300, 0), (200, 9, 50_000), (1001, 1, 0)]
        {
            assert!(check(&create_tags(resources, tags, value_bytes)).is_err(), "{resources} x {tags}");
        }
        assert!(check(&json!({"Nested": [create_tags(1000, 1000, 0)]})).is_err());
    }

    #[test]
    fn admits_a_full_batch_of_log_events() {
        let events = vec![json!({"timestamp": 1, "message": "line"}); 10_000];
        let name = "n".repeat(512);

        assert!(check(&json!({"logGroupName": name, "logStreamName": name, "logEvents": events})).is_ok());
    }
}
