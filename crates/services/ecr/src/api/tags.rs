//! Resource tags of repositories.

use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::access;
use crate::repository;
use crate::shapes::{
    self, ListTagsForResourceRequest, ListTagsForResourceResponse, TagResourceRequest, TagResourceResponse,
    UntagResourceRequest, UntagResourceResponse, code, op,
};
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

fn find(view: &View<'_>, arn: &str) -> Result<Repository, Error> {
    Ok(repository::find(view, name_in(view, arn)?)?)
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["resourceArn", "tags"];

    fn access(view: &View<'_>, input: &TagResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, name_in(view, &input.resource_arn)?)?.request_tags(&parse(&input.tags)?)])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &TagResourceRequest,
    ) -> Result<TagResourceResponse, Error> {
        let repository = find(tx, &input.resource_arn)?;
        add(tx, &repository.name, &input.tags)?;
        Ok(TagResourceResponse {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["resourceArn", "tagKeys"];

    fn access(view: &View<'_>, input: &UntagResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, name_in(view, &input.resource_arn)?)?.tag_keys(input.tag_keys.clone())])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UntagResourceRequest,
    ) -> Result<UntagResourceResponse, Error> {
        let repository = find(tx, &input.resource_arn)?;
        tags::remove::<Repository>(tx, &repository.name, &input.tag_keys)?;
        Ok(UntagResourceResponse {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["resourceArn"];

    fn access(view: &View<'_>, input: &ListTagsForResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, name_in(view, &input.resource_arn)?)?])
    }

    fn run(
        view: &View<'_>,
        input: &ListTagsForResourceRequest,
    ) -> Result<ListTagsForResourceResponse, Error> {
        let tags = tags::of::<Repository>(view, &find(view, &input.resource_arn)?.name)?;
        let tags = tags.into_iter().map(|Tag { key, value }| shapes::Tag { key, value });
        Ok(ListTagsForResourceResponse { tags: Some(tags.collect()) })
    }
}
