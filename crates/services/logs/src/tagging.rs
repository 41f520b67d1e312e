//! The tags of log groups, by ARN and by the deprecated operations that take a name.

use barque_service_kit::tags::{self, Tagged};
use barque_service_kit::{Access, Error, View, tag_operations};

use crate::access::{name_in_arn, on_group};
use crate::shapes::op;
use crate::stored::Group;

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    on_group(view, name_in_arn(view, arn)?)
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    find_by_name(view, name_in_arn(view, arn)?)
}

fn find_by_name(view: &View<'_>, name: &str) -> Result<Tagged, Error> {
    Group::find(view, name)?;
    Ok(Tagged::new::<Group>(name))
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTagsForResource],
    members: ["resourceArn", "tags", "tagKeys"],
    fields: [resource_arn, tag_keys],
    access: access,
    find: find,
    decode: |input| Ok(tags::from_map(Some(&input.tags))),
    encode: |tag| (tag.key, tag.value),
}

tag_operations! {
    operations: [op::TagLogGroup, op::UntagLogGroup, op::ListTagsLogGroup],
    members: ["logGroupName", "tags", "tags"],
    fields: [log_group_name, tags],
    access: on_group,
    find: find_by_name,
    decode: |input| Ok(tags::from_map(Some(&input.tags))),
    encode: |tag| (tag.key, tag.value),
}
