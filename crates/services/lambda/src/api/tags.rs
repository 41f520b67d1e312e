//! Tags of functions.

use crate::function::{self, access};
use crate::shapes::op;
use crate::stored::Function;
use barque_service_kit::tags::{self, Tag, Tagged};
use barque_service_kit::{Error, View, tag_operations};
use std::collections::BTreeMap;

pub(super) fn to_map(tags: Vec<Tag>) -> BTreeMap<String, String> {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    Ok(Tagged::new::<Function>(&function::find_latest(view, arn)?.name))
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTags],
    members: ["Resource", "Tags", "TagKeys"],
    fields: [resource, tag_keys],
    access: access,
    find: find,
    decode: |input| Ok(tags::from_map(Some(&input.tags))),
    encode: |tag| (tag.key, tag.value),
}
