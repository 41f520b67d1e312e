//! Tags of clusters and their resources.

use super::access_entry::{entry_arn, with_keys};
use super::addon::addon_arn;
use super::arn;
use super::nodegroup::nodegroup_arn;
use crate::rows::child_id;
use crate::shapes::{code, op};
use crate::stored::{AccessEntry, Addon, Cluster, Nodegroup, PodIdentityAssociation};
use barque_aws_protocol::protocol::shorten;
use barque_service_kit::tags::{self, Tag, Tagged};
use barque_service_kit::{Access, Error, Resource, Stored, Transaction, View, tag_operations};
use std::collections::BTreeMap;

type TagMap = BTreeMap<String, String>;

pub(super) fn to_map(tags: Vec<Tag>) -> TagMap {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}

pub(super) fn add<R: Resource>(
    tx: &mut Transaction<'_>,
    id: &str,
    added: Option<&TagMap>,
) -> Result<(), Error> {
    tags::add::<R>(tx, id, tags::from_map(added))
}

/// Returns the permissions for creating the resource `arn` with tags.
pub(super) fn on_create(create: Access, arn: String, tags: Option<&TagMap>) -> Vec<Access> {
    let tags = tags::from_map(tags);
    let tagging = (!tags.is_empty()).then(|| Access::on(arn).action("eks:TagResource"));
    [create].into_iter().chain(tagging).map(|access| access.request_tags(&tags)).collect()
}

enum Target {
    Cluster(Stored<Cluster>),
    Nodegroup(Stored<Nodegroup>),
    AccessEntry(Stored<AccessEntry>),
    Addon(Stored<Addon>),
    Association(Stored<PodIdentityAssociation>),
}

impl Target {
    /// Returns the resource with this ARN, if it exists.
    fn get(view: &View<'_>, resource_arn: &str) -> Result<Option<Self>, Error> {
        let resource = resource_arn.strip_prefix(&arn(view, "")).unwrap_or_default();
        Ok(match *resource.split('/').collect::<Vec<_>>() {
            ["cluster", name] => view.get(name)?.map(Self::Cluster),
            ["nodegroup", cluster, name, _] => view
                .get::<Nodegroup>(&child_id(cluster, name))?
                .filter(|group| nodegroup_arn(view, cluster, name, &group.uid) == resource_arn)
                .map(Self::Nodegroup),
            ["addon", cluster, name, _] => view
                .get::<Addon>(&child_id(cluster, name))?
                .filter(|addon| addon_arn(view, cluster, name, &addon.uid) == resource_arn)
                .map(Self::Addon),
            ["podidentityassociation", cluster, id] => {
                view.get(&child_id(cluster, id))?.map(Self::Association)
            }
            ["access-entry", cluster, _, _, _, _] => {
                let entries =
                    view.list::<AccessEntry>(&child_id(cluster, ""), None).collect::<Result<Vec<_>, _>>()?;
                let has_arn = |entry: &Stored<AccessEntry>| {
                    entry_arn(view, cluster, &entry.principal_arn, &entry.uid) == resource_arn
                };
                entries.into_iter().find(has_arn).map(Self::AccessEntry)
            }
            _ => {
                let message = format!(
                    "The resourceArn '{}' is not the ARN of a cluster or one of its resources in this \
                     account and region.",
                    shorten(resource_arn)
                );
                return Err(Error::new(code::BAD_REQUEST, message));
            }
        })
    }

    fn into_tags(self) -> Vec<Tag> {
        match self {
            Self::Cluster(Stored { tags, .. })
            | Self::Nodegroup(Stored { tags, .. })
            | Self::AccessEntry(Stored { tags, .. })
            | Self::Addon(Stored { tags, .. })
            | Self::Association(Stored { tags, .. }) => tags,
        }
    }
}

fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    let mut access = Access::on(arn.to_owned());
    let target = Target::get(view, arn)?;
    if let Some(Target::AccessEntry(entry)) = &target {
        access = with_keys(access, entry);
    }
    Ok(access.resource_tags(target.map(Target::into_tags).unwrap_or_default()))
}

fn find(view: &View<'_>, arn: &str) -> Result<Tagged, Error> {
    let missing = || Error::new(code::NOT_FOUND, format!("The resource '{}' was not found.", shorten(arn)));
    Ok(match Target::get(view, arn)?.ok_or_else(missing)? {
        Target::Cluster(cluster) => Tagged::new::<Cluster>(&cluster.id()),
        Target::Nodegroup(group) => Tagged::new::<Nodegroup>(&group.id()),
        Target::AccessEntry(entry) => Tagged::new::<AccessEntry>(&entry.id()),
        Target::Addon(addon) => Tagged::new::<Addon>(&addon.id()),
        Target::Association(association) => Tagged::new::<PodIdentityAssociation>(&association.id()),
    })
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
