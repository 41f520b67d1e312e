//! Tags of namespaces and services.

use barque_routing::cloud_map::{Namespace, Service};
use barque_service_kit::tags::{Tag, Tagged};
use barque_service_kit::{Access, Error, View, tag_operations};

use crate::shapes::{self, code, op};

pub(crate) fn to_tags(tags: Option<&[shapes::Tag]>) -> Vec<Tag> {
    tags.into_iter().flatten().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

/// Returns the permissions of a call that creates a resource with tags.
pub(crate) fn creation_access(access: Access, tags: Option<&[shapes::Tag]>) -> Vec<Access> {
    let tags = to_tags(tags);
    let tagging = (!tags.is_empty()).then(|| Access::default().action("servicediscovery:TagResource"));
    [access].into_iter().chain(tagging).map(|access| access.request_tags(&tags)).collect()
}

/// Returns the resource with this ARN and its tags.
fn lookup(view: &View<'_>, arn: &str) -> Result<Option<(Tagged, Vec<Tag>)>, Error> {
    Ok(if let Some(id) = Namespace::id_in(view.scope(), arn) {
        view.get::<Namespace>(id)?.map(|found| (Tagged::new::<Namespace>(id), found.tags))
    } else if let Some(id) = Service::id_in(view.scope(), arn) {
        view.get::<Service>(id)?.map(|found| (Tagged::new::<Service>(id), found.tags))
    } else {
        None
    })
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    let not_found = || Error::new(code::RESOURCE_NOT_FOUND, format!("The resource {arn} was not found."));
    lookup(view, arn)?.map(|(resource, _)| resource).ok_or_else(not_found)
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    let tags = lookup(view, arn)?.map(|(_, tags)| tags).unwrap_or_default();
    Ok(Access::on(arn.to_owned()).resource_tags(tags))
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTagsForResource],
    members: ["ResourceARN", "Tags", "TagKeys"],
    fields: [resource_arn, tag_keys],
    access: access,
    find: find,
    decode: |input| Ok(to_tags(Some(&input.tags))),
    encode: |tag| shapes::Tag { key: tag.key, value: tag.value },
}
