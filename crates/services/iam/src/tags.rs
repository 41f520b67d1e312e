//! The `Tag`, `Untag` and `List...Tags` operations of every kind.

use std::collections::BTreeSet;

use barque_aws_protocol::shape::Empty;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Service, Transaction, View};

use crate::entity::{self, Entity};
use crate::shapes::{self, code, op};
use crate::stored::{InstanceProfile, OidcProvider, Policy, Role, User};

pub(crate) fn from_shapes(tags: &[shapes::Tag]) -> Vec<Tag> {
    tags.iter().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() }).collect()
}

/// Converts the tags of a resource. AWS omits an empty list.
pub(crate) fn to_shapes(tags: &[Tag]) -> Option<Vec<shapes::Tag>> {
    let to_shape = |tag: &Tag| shapes::Tag { key: tag.key.clone(), value: tag.value.clone() };
    (!tags.is_empty()).then(|| tags.iter().map(to_shape).collect())
}

/// Adds tags to the resource with this ID, replacing those with the same keys.
pub(crate) fn add<E: Entity>(tx: &mut Transaction<'_>, id: &str, added: &[shapes::Tag]) -> Result<(), Error> {
    let keys: Vec<String> = added.iter().map(|tag| tag.key.clone()).collect();
    if keys.iter().map(|key| normalize::<E>(key)).collect::<BTreeSet<_>>().len() < keys.len() {
        return Err(Error::new(code::INVALID_INPUT, "Duplicate tag keys found."));
    }
    remove::<E>(tx, id, &keys)?;
    tags::add::<E>(tx, id, from_shapes(added))
}

fn remove<E: Entity>(tx: &mut Transaction<'_>, id: &str, keys: &[String]) -> Result<(), Error> {
    let matching = matching_keys::<E>(&tags::of::<E>(tx, id)?, keys);
    tags::remove::<E>(tx, id, &matching)
}

/// Returns the keys of the tags that `keys` denote, as they are stored.
fn matching_keys<E: Entity>(tags: &[Tag], keys: &[String]) -> Vec<String> {
    let keys: BTreeSet<String> = keys.iter().map(|key| normalize::<E>(key)).collect();
    tags.iter().filter(|tag| keys.contains(&normalize::<E>(&tag.key))).map(|tag| tag.key.clone()).collect()
}

fn normalize<E: Entity>(key: &str) -> String {
    if E::HAS_CASELESS_TAG_KEYS { key.to_lowercase() } else { key.to_owned() }
}

/// Returns the permission to set and remove tags. `aws:TagKeys` also has the stored spelling of each key, so
/// that a request cannot evade a `Deny` on a key by changing its case.
fn access<E: Entity>(
    view: &View<'_>,
    reference: &str,
    added: &[shapes::Tag],
    removed: &[String],
) -> Result<Vec<Access>, Error> {
    let mut keys: Vec<String> = added.iter().map(|tag| &tag.key).chain(removed).cloned().collect();
    let current = entity::get::<E>(view, reference)?.map(|found| found.tags).unwrap_or_default();
    keys.extend(matching_keys::<E>(&current, &keys));
    Ok(vec![entity::access::<E>(view, reference)?.request_tags(&from_shapes(added)).tag_keys(keys)])
}

fn list<E: Entity>(
    view: &View<'_>,
    reference: &str,
    marker: Option<&str>,
    max_items: Option<i32>,
) -> Result<(Vec<shapes::Tag>, Option<String>), Error> {
    let tags = to_shapes(&entity::find::<E>(view, reference)?.tags).unwrap_or_default();
    // A key can be too long for a marker, so the marker holds a position.
    let entries = tags.into_iter().enumerate().map(|(index, tag)| Ok((format!("{index:02}"), tag)));
    entity::page("tags", marker, max_items)?.fill(entries)
}

macro_rules! master {
    ($kind:ty, $field:ident = $member:literal, $tag:ident, $untag:ident, $list:ident) => {
        impl Mutation for op::$tag {
            const FIELDS: &'static [&'static str] = &[$member, "Tags"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                access::<$kind>(view, &input.$field, &input.tags, &[])
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                let id = entity::find_stored::<$kind>(tx, &input.$field)?.id();
                add::<$kind>(tx, &id, &input.tags).map(|()| Empty {})
            }
        }

        impl Mutation for op::$untag {
            const FIELDS: &'static [&'static str] = &[$member, "TagKeys"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                access::<$kind>(view, &input.$field, &[], &input.tag_keys)
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                let id = entity::find_stored::<$kind>(tx, &input.$field)?.id();
                remove::<$kind>(tx, &id, &input.tag_keys).map(|()| Empty {})
            }
        }

        impl Query for op::$list {
            const FIELDS: &'static [&'static str] = &[$member, "Marker", "MaxItems"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                let (tags, marker) =
                    list::<$kind>(view, &input.$field, input.marker.as_deref(), input.max_items)?;
                Ok(Self::Output { tags, is_truncated: Some(marker.is_some()), marker })
            }
        }
    };
}

master!(Role, role_name = "RoleName", TagRole, UntagRole, ListRoleTags);
master!(User, user_name = "UserName", TagUser, UntagUser, ListUserTags);
master!(Policy, policy_arn = "PolicyArn", TagPolicy, UntagPolicy, ListPolicyTags);
master!(
    InstanceProfile,
    instance_profile_name = "InstanceProfileName",
    TagInstanceProfile,
    UntagInstanceProfile,
    ListInstanceProfileTags
);
master!(
    OidcProvider,
    open_id_connect_provider_arn = "OpenIDConnectProviderArn",
    TagOpenIDConnectProvider,
    UntagOpenIDConnectProvider,
    ListOpenIDConnectProviderTags
);

pub(crate) fn register(service: Service) -> Service {
    service
        .mutation::<op::TagRole>()
        .mutation::<op::UntagRole>()
        .query::<op::ListRoleTags>()
        .mutation::<op::TagUser>()
        .mutation::<op::UntagUser>()
        .query::<op::ListUserTags>()
        .mutation::<op::TagPolicy>()
        .mutation::<op::UntagPolicy>()
        .query::<op::ListPolicyTags>()
        .mutation::<op::TagInstanceProfile>()
        .mutation::<op::UntagInstanceProfile>()
        .query::<op::ListInstanceProfileTags>()
        .mutation::<op::TagOpenIDConnectProvider>()
        .mutation::<op::UntagOpenIDConnectProvider>()
        .query::<op::ListOpenIDConnectProviderTags>()
}
