//! The tags of alarms.

use barque_monitoring::{Alarm, alarm};
use barque_service_kit::tags::{Tag, Tagged};
use barque_service_kit::{Access, Error, View, tag_operations};

use crate::convert::invalid_value;
use crate::shapes::{self, code, op};

pub(super) fn decode(given: &[shapes::Tag]) -> Vec<Tag> {
    given.iter().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

fn name<'a>(view: &View<'_>, arn: &'a str) -> Result<&'a str, Error> {
    let name = arn.strip_prefix(&alarm::arn(view.scope(), ""));
    name.ok_or_else(|| invalid_value("ResourceARN must be the ARN of an alarm in this account and region."))
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    let not_found =
        || Error::new(code::RESOURCE_NOT_FOUND_EXCEPTION, format!("The alarm {arn} does not exist."));
    let found = view.get::<Alarm>(name(view, arn)?)?.ok_or_else(not_found)?;
    Ok(Tagged::new::<Alarm>(&found.name))
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    super::access(view, name(view, arn)?)
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTagsForResource],
    members: ["ResourceARN", "Tags", "TagKeys"],
    fields: [resource_arn, tag_keys],
    access: access,
    find: find,
    decode: |input| Ok(decode(&input.tags)),
    encode: |tag| shapes::Tag { key: tag.key, value: tag.value },
}
