//! Decodes tags.

use barque_model::Tag;

use crate::shapes;

/// Decodes a request's tags. A missing value becomes an empty string.
pub(crate) fn tags(tags: Option<Vec<shapes::Tag>>) -> Vec<Tag> {
    let tag =
        |tag: shapes::Tag| Tag { key: tag.key.unwrap_or_default(), value: tag.value.unwrap_or_default() };
    tags.unwrap_or_default().into_iter().map(tag).collect()
}

/// Returns whether `include` contains this value.
pub(crate) fn includes(include: Option<&Vec<String>>, value: &str) -> bool {
    include.is_some_and(|include| include.iter().any(|item| item == value))
}
