//! Tags.

use barque_model::Tag;

use crate::service::ecs::shapes;

/// The tags of a request. A tag without a value has an empty one.
pub(in crate::service::ecs) fn tags(tags: Option<Vec<shapes::Tag>>) -> Vec<Tag> {
    let tag =
        |tag: shapes::Tag| Tag { key: tag.key.unwrap_or_default(), value: tag.value.unwrap_or_default() };
    tags.unwrap_or_default().into_iter().map(tag).collect()
}

/// Whether `include` asks for this.
pub(in crate::service::ecs) fn includes(include: Option<&Vec<String>>, what: &str) -> bool {
    include.is_some_and(|include| include.iter().any(|asked| asked == what))
}
