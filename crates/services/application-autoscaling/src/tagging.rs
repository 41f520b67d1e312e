//! The tags of scalable targets.

use barque_service_kit::tags::{self, Tagged};
use barque_service_kit::{Access, Error, Stored, View, tag_operations};

use crate::shapes::{code, op};
use crate::stored::ScalableTarget;
use crate::target::{self, BY_UNIQUE_ID};

fn get(view: &View<'_>, arn: &str) -> Result<Option<Stored<ScalableTarget>>, Error> {
    let Some(unique_id) = arn.strip_prefix(&target::arn(view.scope(), "")) else { return Ok(None) };
    Ok(view.find(BY_UNIQUE_ID, unique_id, None).next().transpose()?)
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    let not_found =
        || Error::new(code::RESOURCE_NOT_FOUND, format!("The scalable target {arn} does not exist."));
    let target = get(view, arn)?.ok_or_else(not_found)?;
    Ok(Tagged::new::<ScalableTarget>(&target.resource_id))
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    Ok(Access::on(arn.to_owned())
        .resource_tags(get(view, arn)?.map(|target| target.tags).unwrap_or_default()))
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTagsForResource],
    members: ["ResourceARN", "Tags", "TagKeys"],
    fields: [resource_arn, tag_keys],
    access: access,
    find: find,
    decode: |input| Ok(tags::from_map(Some(&input.tags))),
    encode: |tag| (tag.key, tag.value),
}
