//! The tags of rules and event buses.

use barque_service_kit::tags::{Tag, Tagged};
use barque_service_kit::{Access, Error, Resource, Transaction, View, tag_operations};

use crate::resource::{DEFAULT, parse_arn};
use crate::shapes::{self, code, op};
use crate::stored::{EventBus, Rule};
use crate::{bus, rule};

pub(crate) fn from_shapes(shapes: Option<&[shapes::Tag]>) -> Vec<Tag> {
    shapes.into_iter().flatten().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

/// Adds the permission that creating a resource with tags requires.
pub(crate) fn on_create(access: Access, tags: Option<&[shapes::Tag]>) -> Vec<Access> {
    let tags = from_shapes(tags);
    let access = access.request_tags(&tags);
    let tagging = (!tags.is_empty()).then(|| access.clone().action("events:TagResource"));
    [access].into_iter().chain(tagging).collect()
}

/// Parses an ARN into the name of a bus and, for a rule, its name.
fn parse<'a>(view: &View<'_>, arn: &'a str) -> Result<(&'a str, Option<&'a str>), Error> {
    match parse_arn(view.scope(), "events", arn).and_then(|resource| resource.split_once('/')) {
        Some(("event-bus", bus)) => Ok((bus, None)),
        Some(("rule", path)) => {
            Ok(path.split_once('/').map_or((DEFAULT, Some(path)), |(bus, name)| (bus, Some(name))))
        }
        _ => Err(Error::new(code::RESOURCE_NOT_FOUND, "The ARN is not that of a rule or an event bus.")),
    }
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    match parse(view, arn) {
        Ok((bus, Some(name))) => rule::access(view, Some(bus), name),
        Ok((bus, None)) => bus::access(view, Some(bus)),
        Err(_) => Ok(Access::default()),
    }
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    Ok(match parse(view, arn)? {
        (bus, Some(name)) => Tagged::new::<Rule>(&rule::find(view, Some(bus), name)?.id()),
        (bus, None) => Tagged::new::<EventBus>(&bus::find(view, bus)?.name),
    })
}

/// Stores a bus before its tags change, because the default bus exists without a row.
fn store_bus(tx: &mut Transaction<'_>, arn: &str) -> Result<(), Error> {
    if let (name, None) = parse(tx, arn)? {
        let bus = bus::find(tx, name)?;
        tx.put(&bus)?;
    }
    Ok(())
}

tag_operations! {
    operations: [op::TagResource, op::UntagResource, op::ListTagsForResource],
    members: ["ResourceARN", "Tags", "TagKeys"],
    fields: [resource_arn, tag_keys],
    access: access,
    find: find,
    prepare: store_bus,
    decode: |input| Ok(from_shapes(Some(&input.tags))),
    encode: |tag| shapes::Tag { key: tag.key, value: tag.value },
}
