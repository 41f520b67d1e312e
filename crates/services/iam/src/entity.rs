//! What all named IAM resources have in common: names, paths, ARNs, lookup, creation and listing.

use barque_aws_protocol::shape::Empty;
use barque_model::{Arn, Scope};
use barque_service_kit::{Access, Error, Page, Resource, StoreError, Stored, Transaction, View};

use crate::shapes::{self, code};
use crate::tags;

/// A resource whose name is unique within its kind, ignoring case. Its [`Resource::id`] is [`id`] of its name.
pub(crate) trait Entity: Resource {
    /// The resource type in ARNs, such as `instance-profile`.
    const TYPE: &'static str;
    /// The action that a caller also needs to create the resource with tags. Empty if it has no tags.
    const TAG_ACTION: &'static str = "";
    /// Whether requests identify the resource by its ARN rather than by its name.
    const IS_ADDRESSED_BY_ARN: bool = false;
    /// Whether tag keys that differ only in case are the same key, as they are for users and roles.
    const HAS_CASELESS_TAG_KEYS: bool = false;

    fn name(&self) -> &str;

    /// Returns the path, which begins and ends with a slash.
    fn path(&self) -> &str;

    fn arn(&self, scope: &Scope) -> String {
        arn::<Self>(scope, self.path(), self.name())
    }

    /// Returns the name within the part of an ARN that follows `TYPE/`.
    fn name_in(resource: &str) -> &str {
        resource.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the read-only resource with this ARN that is compiled into the binary.
    fn built_in(_arn: &str) -> Option<Self> {
        None
    }

    /// Returns the ARN of the permissions boundary.
    fn boundary(&self) -> Option<&str> {
        None
    }
}

/// Returns the ID for a name.
pub(crate) fn id(name: &str) -> String {
    name.to_ascii_lowercase()
}

pub(crate) fn arn<E: Entity>(scope: &Scope, path: &str, name: &str) -> String {
    scope.global_arn("iam", format_args!("{}{path}{name}", E::TYPE))
}

/// Returns the requested path, or the default.
pub(crate) fn path(requested: Option<&str>) -> String {
    requested.unwrap_or("/").to_owned()
}

/// Generates a unique ID with a prefix such as `AROA`.
pub(crate) fn unique_id(tx: &mut Transaction<'_>, prefix: &str) -> String {
    format!("{prefix}{}", tx.random_string(b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 17))
}

/// Returns the resource with this ARN, which must include its path. Case is ignored.
pub(crate) fn get_by_arn<E: Entity>(view: &View<'_>, text: &str) -> Result<Option<Stored<E>>, Error> {
    if let Some(value) = E::built_in(text) {
        return Ok(Some(Stored { value, tags: Vec::new(), secret: None }));
    }
    let Some(resource) = text.strip_prefix(&arn::<E>(view.scope(), "/", "")) else { return Ok(None) };
    let name = E::name_in(resource);
    let found = if name.is_empty() { None } else { get_by_name::<E>(view, name)? };
    Ok(found.filter(|found| found.arn(view.scope()).eq_ignore_ascii_case(text)))
}

/// Returns the resource that a request identifies, by name or by ARN as its kind requires.
pub(crate) fn get<E: Entity>(view: &View<'_>, reference: &str) -> Result<Option<Stored<E>>, Error> {
    if E::IS_ADDRESSED_BY_ARN { get_by_arn(view, reference) } else { Ok(get_by_name(view, reference)?) }
}

/// Returns the resource with this name, ignoring case.
pub(crate) fn get_by_name<E: Entity>(view: &View<'_>, name: &str) -> Result<Option<Stored<E>>, StoreError> {
    view.get(&id(name))
}

/// Like [`get`], but fails with `NoSuchEntity`.
pub(crate) fn find<E: Entity>(view: &View<'_>, reference: &str) -> Result<Stored<E>, Error> {
    if E::IS_ADDRESSED_BY_ARN {
        parse_arn::<E>(reference)?;
    }
    get(view, reference)?.ok_or_else(|| {
        let noun = noun::<E>();
        let by = if E::IS_ADDRESSED_BY_ARN { "ARN" } else { "name" };
        Error::new(code::NO_SUCH_ENTITY, format!("The {noun} with {by} {reference} cannot be found."))
    })
}

/// Like [`find`], for a call that changes or deletes the resource.
pub(crate) fn find_stored<E: Entity>(view: &View<'_>, reference: &str) -> Result<Stored<E>, Error> {
    if E::built_in(reference).is_some() {
        return Err(Error::new(
            code::INVALID_INPUT,
            format!("{reference} is managed by AWS and is read-only."),
        ));
    }
    find(view, reference)
}

/// Returns the permission on the resource that a request identifies. If the resource exists, this has its real
/// ARN, its tags and its permissions boundary.
pub(crate) fn access<E: Entity>(view: &View<'_>, reference: &str) -> Result<Access, Error> {
    let Some(found) = get::<E>(view, reference)? else {
        if E::IS_ADDRESSED_BY_ARN {
            return Ok(Access::on(parse_arn::<E>(reference)?.to_owned()));
        }
        return Ok(Access::on(arn::<E>(view.scope(), "/", reference)));
    };
    let access = Access::on(found.arn(view.scope()));
    let access = match found.boundary() {
        Some(boundary) => access.key("iam:PermissionsBoundary", boundary),
        None => access,
    };
    Ok(access.resource_tags(found.tags))
}

/// Checks that `text` is the ARN of a resource of this kind, in any account.
pub(crate) fn parse_arn<E: Entity>(text: &str) -> Result<&str, Error> {
    let parsed = Arn::parse(text)
        .filter(|arn| arn.partition == "aws" && arn.service == "iam" && arn.region.is_empty());
    let name = parsed.and_then(|arn| arn.resource.strip_prefix(E::TYPE)?.strip_prefix('/'));
    if name.is_none_or(str::is_empty) {
        return Err(Error::new(code::INVALID_INPUT, format!("ARN {text} is not valid.")));
    }
    Ok(text)
}

/// Returns the permissions for creating a resource with tags. `access` has the new resource's ARN.
pub(crate) fn access_to_create<E: Entity>(access: Access, requested: Option<&[shapes::Tag]>) -> Vec<Access> {
    let requested = tags::from_shapes(requested.unwrap_or_default());
    if requested.is_empty() {
        return vec![access];
    }
    let access = access.request_tags(&requested);
    vec![access.clone(), access.action(E::TAG_ACTION)]
}

/// Stores a new resource with its tags and returns it. Fails with `EntityAlreadyExists`.
pub(crate) fn create<E: Entity>(
    tx: &mut Transaction<'_>,
    entity: &E,
    requested: Option<&[shapes::Tag]>,
) -> Result<Stored<E>, Error> {
    if let Some(existing) = get_by_name::<E>(tx, entity.name())? {
        return Err(already_exists(&*existing));
    }
    tx.put(entity)?;
    tags::add::<E>(tx, &entity.id(), requested.unwrap_or_default())?;
    let reference = if E::IS_ADDRESSED_BY_ARN { entity.arn(tx.scope()) } else { entity.name().to_owned() };
    find(tx, &reference)
}

/// Returns the permissions for changing a name or path: on the current ARN and on the new one.
pub(crate) fn access_to_rename<E: Entity>(
    view: &View<'_>,
    name: &str,
    new_path: Option<&str>,
    new_name: Option<&str>,
) -> Result<Vec<Access>, Error> {
    let found = get::<E>(view, name)?;
    let (path, stored_name) = found.as_ref().map_or(("/", name), |found| (found.path(), found.name()));
    let new = Access::on(arn::<E>(view.scope(), new_path.unwrap_or(path), new_name.unwrap_or(stored_name)));
    Ok(vec![access::<E>(view, name)?, new.resource_tags(found.map(|found| found.tags).unwrap_or_default())])
}

/// Replaces `old` with `new`, which may have another ID. `update_referrers` points other resources to `new`.
pub(crate) fn rename<E: Entity>(
    tx: &mut Transaction<'_>,
    old: &Stored<E>,
    new: &E,
    update_referrers: impl FnOnce(&mut Transaction<'_>) -> Result<(), Error>,
) -> Result<Empty, Error> {
    let is_moved = new.id() != old.id();
    for id in [new.name().to_owned(), new.id()].iter().filter(|id| **id != old.id()) {
        if let Some(existing) = tx.get::<E>(id)? {
            return Err(already_exists(&*existing));
        }
    }
    tx.put(new)?;
    tx.set_tags::<E>(&new.id(), old.tags.clone())?;
    update_referrers(tx)?;
    if is_moved {
        tx.delete::<E>(&old.id())?;
    }
    Ok(Empty {})
}

fn already_exists<E: Entity>(existing: &E) -> Error {
    let message = format!("The {} with name {} already exists.", noun::<E>(), existing.name());
    Error::new(code::ENTITY_ALREADY_EXISTS, message)
}

/// Parses `Marker` and `MaxItems`. `list` must be short, because a marker has at most 320 characters.
pub(crate) fn page(list: &str, marker: Option<&str>, max_items: Option<i32>) -> Result<Page, Error> {
    Page::new(list, marker, max_items.unwrap_or(100))
}

/// Returns one page of the resources whose paths start with `path_prefix`, and the next marker.
pub(crate) fn list<E: Entity, T>(
    view: &View<'_>,
    (path_prefix, marker, max_items): (Option<&str>, Option<&str>, Option<i32>),
    mut to_shape: impl FnMut(&Stored<E>) -> Result<T, Error>,
) -> Result<(Vec<T>, Option<String>), Error> {
    let page = page(E::TYPE, marker, max_items)?;
    page.collect(view.list::<E>("", page.after()), |entity| {
        entity.path().starts_with(path_prefix.unwrap_or("/")).then(|| to_shape(entity)).transpose()
    })
}

/// Returns the permission to list resources, which AWS checks on the path prefix.
pub(crate) fn access_to_list<E: Entity>(view: &View<'_>, path_prefix: Option<&str>) -> Vec<Access> {
    vec![Access::on(arn::<E>(view.scope(), path_prefix.unwrap_or("/"), ""))]
}

pub(crate) fn delete_conflict(first: &str) -> Error {
    Error::new(code::DELETE_CONFLICT, format!("Cannot delete entity, must {first} first."))
}

/// Returns the error for an exceeded quota, such as `PoliciesPerRole`.
pub(crate) fn limit_exceeded(quota: &str, limit: usize) -> Error {
    Error::new(code::LIMIT_EXCEEDED, format!("Cannot exceed quota for {quota}: {limit}"))
}

pub(crate) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn noun<E: Entity>() -> String {
    E::TYPE.replace('-', " ")
}
