//! Tags of file systems and access points.

use crate::names::id_of;
use crate::shapes::{self, op};
use crate::stored::{AccessPoint, FileSystem};
use crate::{access_point, file_system};
use barque_aws_protocol::shape::Empty;
use barque_service_kit::tags::{Tag, Tagged};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

pub(crate) fn decode(tags: Option<&[shapes::Tag]>) -> Vec<Tag> {
    tags.into_iter().flatten().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

pub(crate) fn encode(Tag { key, value }: Tag) -> shapes::Tag {
    shapes::Tag { key, value }
}

/// Returns the value of the tag `Name`, which EFS shows as the name of a resource.
pub(crate) fn name(tags: &[Tag]) -> Option<String> {
    tags.iter().find(|tag| tag.key == "Name").map(|tag| tag.value.clone())
}

/// Returns the permissions of the operation `action`, which creates a resource with `tags`.
pub(crate) fn on_create(create: Access, action: &str, tags: &[Tag]) -> Vec<Access> {
    let create = create.request_tags(tags);
    let tag =
        create.clone().action("elasticfilesystem:TagResource").key("elasticfilesystem:CreateAction", action);
    [create].into_iter().chain((!tags.is_empty()).then_some(tag)).collect()
}

fn is_access_point(text: &str) -> bool {
    id_of(text).starts_with("fsap-")
}

fn access(view: &View<'_>, text: &str) -> Result<Access, Error> {
    if is_access_point(text) { access_point::access(view, text) } else { file_system::access(view, text) }
}

fn find(view: &View<'_>, text: &str) -> Result<Tagged, Error> {
    Ok(if is_access_point(text) {
        Tagged::new::<AccessPoint>(&access_point::find(view, text)?.id)
    } else {
        Tagged::new::<FileSystem>(&file_system::find(view, text)?.id)
    })
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["ResourceId", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_id)?.request_tags(&decode(Some(&input.tags)))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        find(tx, &input.resource_id)?.add(tx, decode(Some(&input.tags))).map(|()| Empty {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["ResourceId", "TagKeys"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_id)?.tag_keys(input.tag_keys.clone())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        find(tx, &input.resource_id)?.remove(tx, &input.tag_keys).map(|()| Empty {})
    }
}

impl Query for op::ListTagsForResource {
    const FIELDS: &'static [&'static str] = &["ResourceId", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.resource_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let size = input.max_results.unwrap_or(crate::names::PAGE_SIZE);
        let page = barque_service_kit::Page::new("tags", input.next_token.as_deref(), size)?;

        let tags = find(view, &input.resource_id)?.list(view)?;
        let (tags, next_token) = page.fill(tags.into_iter().map(|tag| Ok((tag.key.clone(), encode(tag)))))?;
        Ok(Self::Output { tags: Some(tags), next_token })
    }
}
