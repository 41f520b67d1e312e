//! Tags of all EC2 resources. They are rows of their own, because most of the resources are not.

use barque_aws_protocol::shape::Empty;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use crate::describe::{Items, Selection};
use crate::error::{invalid_value, missing, required};
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::{self, ResourceType, TagSpecification, op};
use crate::stored::TagSet;

const KEY_LENGTH_MAX: usize = 128;
const VALUE_LENGTH_MAX: usize = 256;
const RESOURCES_MAX: usize = 1000;

pub(crate) fn of(view: &View<'_>, id: &str) -> Result<Vec<Tag>, Error> {
    tags::of::<TagSet>(view, id)
}

/// Returns the tags of a resource for a response.
pub(crate) fn describe(view: &View<'_>, id: &str) -> Result<Vec<shapes::Tag>, Error> {
    let convert = |tag: Tag| shapes::Tag { key: Some(tag.key), value: Some(tag.value) };
    Ok(of(view, id)?.into_iter().map(convert).collect())
}

/// Gives a new resource the tags that its request specifies.
pub(crate) fn initialize(
    tx: &mut Transaction<'_>,
    kind: Type,
    id: &str,
    specifications: Option<&[TagSpecification]>,
) -> Result<(), Error> {
    // A security group has the ID of any earlier group of its name, which the native API may have deleted.
    clear(tx, id)?;
    add(tx, id, specified(kind, specifications)?)
}

/// Removes the tags of a deleted resource.
pub(crate) fn clear(tx: &mut Transaction<'_>, id: &str) -> Result<(), Error> {
    tx.delete::<TagSet>(id)?;
    Ok(())
}

/// Returns the permissions for creating a resource with tags in the operation `action`.
pub(crate) fn creation_access(
    view: &View<'_>,
    action: &str,
    kind: Type,
    specifications: Option<&[TagSpecification]>,
) -> Result<Vec<Access>, Error> {
    let tags = specified(kind, specifications)?;
    let create = kind.access(view, "*")?.request_tags(&tags);
    let tag =
        (!tags.is_empty()).then(|| create.clone().action("ec2:CreateTags").key("ec2:CreateAction", action));
    Ok([create].into_iter().chain(tag).collect())
}

fn add(tx: &mut Transaction<'_>, id: &str, added: Vec<Tag>) -> Result<(), Error> {
    if added.is_empty() {
        return Ok(());
    }
    tx.put(&TagSet { resource: id.to_owned() })?;
    tags::add::<TagSet>(tx, id, added)
}

fn specified(kind: Type, specifications: Option<&[TagSpecification]>) -> Result<Vec<Tag>, Error> {
    let mut tags = Vec::new();
    for specification in specifications.unwrap_or_default() {
        let name = required(specification.resource_type.map(ResourceType::as_str), "resourceType")?;
        if name != kind.name() {
            return Err(Error::invalid(format!(
                "'{name}' is not a valid taggable resource type for this operation."
            )));
        }
        tags.extend(parse(specification.tags.as_deref().unwrap_or_default())?);
    }
    Ok(tags)
}

fn parse(tags: &[shapes::Tag]) -> Result<Vec<Tag>, Error> {
    let parse = |tag: &shapes::Tag| {
        let key = tag.key.clone().unwrap_or_default();
        let value = tag.value.clone().unwrap_or_default();
        if !(1..=KEY_LENGTH_MAX).contains(&key.chars().count()) {
            return Err(invalid_value("key", &key, "A tag key must have 1 to 128 characters."));
        }
        if value.chars().count() > VALUE_LENGTH_MAX {
            return Err(invalid_value("value", &value, "A tag value can have at most 256 characters."));
        }
        Ok(Tag { key, value })
    };
    tags.iter().map(parse).collect()
}

/// Returns the types of the resources of a request.
fn typed(ids: &[String]) -> Result<Vec<(Type, &str)>, Error> {
    match ids.len() {
        0 => Err(missing("resourceIdSet")),
        1..=RESOURCES_MAX => ids.iter().map(|id| Ok((Type::of(id)?, id.as_str()))).collect(),
        _ => Err(Error::invalid(format!("A request can name at most {RESOURCES_MAX} resources."))),
    }
}

impl Mutation for op::CreateTags {
    const FIELDS: &'static [&'static str] = &["DryRun", "Resources", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = parse(&input.tags)?;
        typed(&input.resources)?
            .iter()
            .map(|(kind, id)| Ok(kind.access(view, id)?.request_tags(&tags)))
            .collect()
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let tags = parse(&input.tags)?;
        for (kind, id) in typed(&input.resources)? {
            kind.locate(tx, id)?;
            add(tx, id, tags.clone())?;
        }
        Ok(Empty {})
    }
}

/// Returns the keys that a `DeleteTags` request removes from a resource. A request without tags removes all, and
/// a tag with a value removes the key only if it has that value.
fn removed_keys(view: &View<'_>, id: &str, named: Option<&[shapes::Tag]>) -> Result<Vec<String>, Error> {
    let is_named = |tag: &Tag, named: &shapes::Tag| {
        named.key.as_ref() == Some(&tag.key) && named.value.as_ref().is_none_or(|value| *value == tag.value)
    };
    let is_removed = |tag: &Tag| named.is_none_or(|named| named.iter().any(|named| is_named(tag, named)));
    Ok(of(view, id)?.into_iter().filter(is_removed).map(|tag| tag.key).collect())
}

impl Mutation for op::DeleteTags {
    const FIELDS: &'static [&'static str] = &["DryRun", "Resources", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let access = |(kind, id): (Type, &str)| {
            // Without the keys that it removes, a request for all tags would evade conditions on `aws:TagKeys`.
            let keys = match &input.tags {
                Some(named) => named.iter().filter_map(|tag| tag.key.clone()).collect(),
                None => removed_keys(view, id, None)?,
            };
            Ok(kind.access(view, id)?.tag_keys(keys))
        };
        typed(&input.resources)?.into_iter().map(access).collect()
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        for (kind, id) in typed(&input.resources)? {
            kind.locate(tx, id)?;
            let keys = removed_keys(tx, id, input.tags.as_deref())?;
            if !keys.is_empty() {
                tags::remove::<TagSet>(tx, id, &keys)?;
            }
        }
        Ok(Empty {})
    }
}

const FILTERS: Table = &[
    ("key", "Key"),
    ("resource-id", "ResourceId"),
    ("resource-type", "ResourceType"),
    ("tag", ""),
    ("value", "Value"),
];

impl Query for op::DescribeTags {
    const FIELDS: &'static [&'static str] = &["DryRun", "Filters", "MaxResults", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let rules = crate::security_group::rule_ids(view);
        let mut items = Items::new();
        for set in view.list::<TagSet>("", None) {
            let set = set?;
            let id = &set.value.resource;
            let kind = Type::of(&set.value.resource)?;
            // The native API deletes security groups and rules without their tags.
            let exists = if kind == Type::SecurityGroupRule {
                rules.contains(id)
            } else {
                kind.locate(view, id).is_ok()
            };
            for Tag { key, value } in set.tags.into_iter().filter(|_| exists) {
                let resource_id = Some(id.clone());
                let resource_type = ResourceType::parse(kind.name());
                let position = format!("{id} {key}");
                let key = Some(key);
                let value = Some(value);
                items.insert(position, shapes::TagDescription { key, value, resource_id, resource_type });
            }
        }
        let filters = input.filters.as_deref();
        let next_token = input.next_token.as_deref();
        let selection = Selection { ids: None, filters, next_token, max_results: input.max_results };
        let (tags, next_token) = selection.page("tag", FILTERS, items)?;
        Ok(shapes::DescribeTagsResult { tags: Some(tags), next_token })
    }
}
