//! Tags of namespaces and services.

use barque_routing::cloud_map::{Namespace, Service};
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use crate::shapes::{
    self, ListTagsForResourceRequest, ListTagsForResourceResponse, TagResourceRequest, TagResourceResponse,
    UntagResourceRequest, UntagResourceResponse, code, op,
};

pub(crate) fn to_tags(tags: Option<&[shapes::Tag]>) -> Vec<Tag> {
    tags.into_iter().flatten().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

/// Returns the permissions of a call that creates a resource with tags.
pub(crate) fn creation_access(access: Access, tags: Option<&[shapes::Tag]>) -> Vec<Access> {
    let tags = to_tags(tags);
    let tagging = (!tags.is_empty()).then(|| Access::default().action("servicediscovery:TagResource"));
    [access].into_iter().chain(tagging).map(|access| access.request_tags(&tags)).collect()
}

/// An existing resource, by ID.
enum Tagged<'a> {
    Namespace(&'a str),
    Service(&'a str),
}

/// Returns the resource with this ARN and its tags.
fn lookup<'a>(view: &View<'_>, arn: &'a str) -> Result<Option<(Tagged<'a>, Vec<Tag>)>, Error> {
    Ok(if let Some(id) = Namespace::id_in(view.scope(), arn) {
        view.get::<Namespace>(id)?.map(|found| (Tagged::Namespace(id), found.tags))
    } else if let Some(id) = Service::id_in(view.scope(), arn) {
        view.get::<Service>(id)?.map(|found| (Tagged::Service(id), found.tags))
    } else {
        None
    })
}

fn find<'a>(view: &View<'_>, arn: &'a str) -> Result<(Tagged<'a>, Vec<Tag>), Error> {
    let not_found = || Error::new(code::RESOURCE_NOT_FOUND, format!("The resource {arn} was not found."));
    lookup(view, arn)?.ok_or_else(not_found)
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    let tags = lookup(view, arn)?.map(|(_, tags)| tags).unwrap_or_default();
    Ok(Access::on(arn.to_owned()).resource_tags(tags))
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["ResourceARN", "Tags"];

    fn access(view: &View<'_>, input: &TagResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?.request_tags(&to_tags(Some(&input.tags)))])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &TagResourceRequest,
    ) -> Result<TagResourceResponse, Error> {
        let added = to_tags(Some(&input.tags));
        match find(tx, &input.resource_arn)?.0 {
            Tagged::Namespace(id) => tags::add::<Namespace>(tx, id, added)?,
            Tagged::Service(id) => tags::add::<Service>(tx, id, added)?,
        }
        Ok(TagResourceResponse {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["ResourceARN", "TagKeys"];

    fn access(view: &View<'_>, input: &UntagResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?.tag_keys(input.tag_keys.clone())])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UntagResourceRequest,
    ) -> Result<UntagResourceResponse, Error> {
        match find(tx, &input.resource_arn)?.0 {
            Tagged::Namespace(id) => tags::remove::<Namespace>(tx, id, &input.tag_keys)?,
            Tagged::Service(id) => tags::remove::<Service>(tx, id, &input.tag_keys)?,
        }
        Ok(UntagResourceResponse {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["ResourceARN"];

    fn access(view: &View<'_>, input: &ListTagsForResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_arn)?])
    }

    fn run(
        view: &View<'_>,
        input: &ListTagsForResourceRequest,
    ) -> Result<ListTagsForResourceResponse, Error> {
        let tags = find(view, &input.resource_arn)?.1.into_iter();
        let tags = tags.map(|Tag { key, value }| shapes::Tag { key, value });
        Ok(ListTagsForResourceResponse { tags: Some(tags.collect()) })
    }
}
