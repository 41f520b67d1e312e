//! Resource tags of repositories.

use barque_service_kit::tags::{self, Tag, Tagged};
use barque_service_kit::{Access, Error, Transaction, View, tag_operations};

use crate::repository;
use crate::shapes::{self, code, op};
use crate::stored::Repository;

/// Checks the lengths that ECR documents but its model omits.
pub(super) fn parse(tags: &[shapes::Tag]) -> Result<Vec<Tag>, Error> {
    let parse = |shapes::Tag { key, value }: &shapes::Tag| {
        if !(1..=128).contains(&key.chars().count()) || value.chars().count() > 256 {
            let message = "A tag key must have 1 to 128 characters, and a tag value at most 256.";
            return Err(Error::new(code::INVALID_TAG_PARAMETER, message));
        }
        Ok(Tag { key: key.clone(), value: value.clone() })
    };
    tags.iter().map(parse).collect()
}

pub(super) fn add(tx: &mut Transaction<'_>, name: &str, added: &[shapes::Tag]) -> Result<(), Error> {
    tags::add::<Repository>(tx, name, parse(added)?)
}

fn name_in<'a>(view: &View<'_>, arn: &'a str) -> Result<&'a str, Error> {
    let prefix = repository::arn(view.scope(), "");
    arn.strip_prefix(&prefix)
        .ok_or_else(|| Error::invalid(format!("resourceArn must have the form {prefix}NAME.")))
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    let found = repository::find(view, name_in(view, arn)?)?;
    Ok(Tagged::new::<Repository>(&found.name))
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    super::access(view, name_in(view, arn)?)
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTagsForResource],
    members: ["resourceArn", "tags", "tagKeys"],
    fields: [resource_arn, tag_keys],
    access: access,
    find: find,
    decode: |input| parse(&input.tags),
    encode: |tag| shapes::Tag { key: tag.key, value: tag.value },
}
