//! Secrets and their versions: names, lookups and permissions.

pub(crate) mod delete;
mod list;
mod metadata;
mod read;
mod write;

use barque_service_kit::{Access, Error, IndexEntry, Reference, Resource, Stored, View, tags};
use std::collections::BTreeMap;

use crate::shapes::{Tag, code};
use crate::stored::{Secret, SecretVersion};

const CURRENT: &str = "AWSCURRENT";
const PREVIOUS: &str = "AWSPREVIOUS";
/// Stands for the random suffix of a secret that does not exist, so that `NAME-??????` matches in a policy.
const UNKNOWN_SUFFIX: &str = "XXXXXX";
/// The index of the secrets that are scheduled for deletion, all under one value.
const DELETED_INDEX: &str = "deleted";

impl Resource for Secret {
    const KIND: &'static str = "secretsmanager:secret";

    fn id(&self) -> String {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.is_deleted().then(|| IndexEntry::new(DELETED_INDEX, "true")).into_iter().collect()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &self.name)?.action("secretsmanager:DescribeSecret")])
    }
}

impl Resource for SecretVersion {
    const KIND: &'static str = "secretsmanager:secret-version";
    const QUOTA: u32 = 1_000_000;

    fn id(&self) -> String {
        format!("{}:{}", self.name, self.version_id)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Secret::key(&self.name))]
    }
}

impl Secret {
    fn arn(&self, view: &View<'_>) -> String {
        format!("{}{}-{}", arn_prefix(view), self.name, self.suffix)
    }

    const fn is_deleted(&self) -> bool {
        self.deleted_at_ms != 0
    }

    const fn is_expired(&self, view: &View<'_>) -> bool {
        self.is_deleted() && self.expires_at_ms <= view.now().0
    }

    /// Returns the prefix of the IDs of the secret's versions.
    fn version_prefix(&self) -> String {
        format!("{}:", self.name)
    }

    fn version(&self, view: &View<'_>, version_id: &str) -> Result<Option<Stored<SecretVersion>>, Error> {
        Ok(view.get(&(self.version_prefix() + version_id))?)
    }

    fn stages_of(&self, version_id: &str) -> Vec<String> {
        self.stages.iter().filter(|(_, id)| *id == version_id).map(|(stage, _)| stage.clone()).collect()
    }

    fn stages_by_version(&self) -> Option<BTreeMap<String, Vec<String>>> {
        let entries = self.stages.values().map(|id| (id.clone(), self.stages_of(id)));
        (!self.stages.is_empty()).then(|| entries.collect())
    }
}

fn arn_prefix(view: &View<'_>) -> String {
    view.scope().arn("secretsmanager", "secret:")
}

fn check_name(name: &str) -> Result<(), Error> {
    if !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-/_+=.@!".contains(&byte))
    {
        return Ok(());
    }
    Err(Error::invalid(
        "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@!",
    ))
}

/// Looks up a secret by name, by ARN, or by ARN without the suffix.
fn lookup(view: &View<'_>, secret_id: &str) -> Result<Option<Stored<Secret>>, Error> {
    let get =
        |name: &str| Ok::<_, Error>(view.get::<Secret>(name)?.filter(|secret| !secret.is_expired(view)));
    if !secret_id.starts_with("arn:") {
        check_name(secret_id)?;
        return get(secret_id);
    }
    let Some(resource) = secret_id.strip_prefix(&arn_prefix(view)) else { return Ok(None) };
    if let Some((name, suffix)) = resource.rsplit_once('-')
        && let Some(secret) = get(name)?.filter(|secret| secret.suffix == suffix)
    {
        return Ok(Some(secret));
    }
    get(resource)
}

/// Returns a secret, which may be scheduled for deletion.
fn find(view: &View<'_>, secret_id: &str) -> Result<Stored<Secret>, Error> {
    let message = "Secrets Manager can't find the specified secret.";
    lookup(view, secret_id)?.ok_or_else(|| Error::new(code::RESOURCE_NOT_FOUND, message))
}

/// Returns a secret that is not scheduled for deletion.
fn find_active(view: &View<'_>, secret_id: &str) -> Result<Stored<Secret>, Error> {
    let secret = find(view, secret_id)?;
    if secret.is_deleted() {
        // Terraform matches "marked for deletion".
        let message = "You can't perform this operation on the secret because it was marked for deletion.";
        return Err(Error::new(code::INVALID_REQUEST, message));
    }
    Ok(secret)
}

/// Returns the permission for an operation on a secret. A denial omits the suffix, which would reveal that the
/// secret exists.
fn access(view: &View<'_>, secret_id: &str) -> Result<Access, Error> {
    let Some(secret) = lookup(view, secret_id)? else { return Ok(access_to_missing(view, secret_id)) };
    let arn = secret.arn(view);
    Ok(Access::on(arn.clone())
        .shown_as(arn_prefix(view) + &secret.name)
        .key("secretsmanager:SecretId", arn)
        .resource_policy(non_empty(&secret.policy))
        .resource_tags(secret.tags))
}

fn access_to_missing(view: &View<'_>, secret_id: &str) -> Access {
    if secret_id.starts_with("arn:") {
        return Access::on(secret_id.to_owned()).key("secretsmanager:SecretId", secret_id);
    }
    let partial = arn_prefix(view) + secret_id;
    let arn = format!("{partial}-{UNKNOWN_SUFFIX}");
    Access::on(arn.clone()).shown_as(partial).key("secretsmanager:SecretId", arn)
}

/// Adds a condition key that exists only if the request has the value.
fn with_key(access: Access, key: &str, value: Option<impl ToString>) -> Access {
    value.into_iter().fold(access, |access, value| access.key(key, value))
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn parse_tags(tags: &[Tag]) -> Result<Vec<tags::Tag>, Error> {
    let parse = |tag: &Tag| {
        let key =
            tag.key.clone().ok_or_else(|| Error::new(code::INVALID_PARAMETER, "A tag must have a key."))?;
        Ok(tags::Tag { key, value: tag.value.clone().unwrap_or_default() })
    };
    tags.iter().map(parse).collect()
}

fn tag_shapes(secret: &Stored<Secret>) -> Option<Vec<Tag>> {
    let shape = |tag: &tags::Tag| Tag { key: Some(tag.key.clone()), value: Some(tag.value.clone()) };
    (!secret.tags.is_empty()).then(|| secret.tags.iter().map(shape).collect())
}
