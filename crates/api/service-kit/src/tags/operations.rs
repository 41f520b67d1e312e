//! The operations that add, remove and list the tags of one resource.

use super::Tag;
use crate::resource::Resource;
use crate::transaction::Transaction;
use crate::view::View;
use barque_aws_protocol::Error;

type ListFn = fn(&View<'_>, &str) -> Result<Vec<Tag>, Error>;
type AddFn = fn(&mut Transaction<'_>, &str, Vec<Tag>) -> Result<(), Error>;
type RemoveFn = fn(&mut Transaction<'_>, &str, &[String]) -> Result<(), Error>;

/// A resource of any kind that a tagging operation names.
#[derive(Debug)]
pub struct Tagged {
    id: String,
    list: ListFn,
    add: AddFn,
    remove: RemoveFn,
}

impl Tagged {
    /// Refers to the resource of kind `R` with this ID.
    #[must_use]
    pub fn new<R: Resource>(id: &str) -> Self {
        Self { id: id.to_owned(), list: super::of::<R>, add: super::add::<R>, remove: super::remove::<R> }
    }

    /// Returns the tags, with the order and errors of [`of`](super::of).
    pub fn list(&self, view: &View<'_>) -> Result<Vec<Tag>, Error> {
        (self.list)(view, &self.id)
    }

    /// Adds tags, with the limits and errors of [`add`](super::add).
    pub fn add(&self, tx: &mut Transaction<'_>, added: Vec<Tag>) -> Result<(), Error> {
        (self.add)(tx, &self.id, added)
    }

    /// Removes tags, with the errors of [`remove`](super::remove).
    pub fn remove(&self, tx: &mut Transaction<'_>, keys: &[String]) -> Result<(), Error> {
        (self.remove)(tx, &self.id, keys)
    }
}

/// Implements a service's three tagging operations, including their condition keys. It is a macro because each
/// service has its own generated shapes.
///
/// | Argument | Value |
/// |---|---|
/// | `master` | The operations that add, remove and list tags |
/// | `members` | The model's names of the resource, the added tags and the removed keys |
/// | `fields` | The input fields of the resource and the removed keys |
/// | `access` | `fn(&View, &str) -> Result<Access, Error>`: the permission on a resource, which need not exist |
/// | `find` | `fn(&View, &str) -> Result<Tagged, Error>`: the resource, or the service's error if it is missing |
/// | `prepare` | Optional `fn(&mut Transaction, &str) -> Result<(), Error>`, which runs before a change |
/// | `decode` | `fn(&Input) -> Result<Vec<Tag>, Error>`: the added tags, within the service's own limits |
/// | `encode` | Converts a tag to an element of the output's `tags` |
#[macro_export]
macro_rules! tag_operations {
    (
        operations: [$tag:ty, $untag:ty, $list:ty],
        members: [$resource_member:literal, $tags_member:literal, $keys_member:literal],
        fields: [$resource:ident, $keys:ident],
        access: $access:ident,
        find: $find:ident,
        $(prepare: $prepare:ident,)?
        decode: $decode:expr,
        encode: $encode:expr,
    ) => {
        // The block keeps these names out of the service's module.
        const _: () = {
            use $crate::tags::Tag;
            use $crate::{Access, Caller, Error, Mutation, Query, Transaction, View};

            type Decode<I> = fn(&I) -> Result<Vec<Tag>, Error>;

            impl Mutation for $tag {
                const FIELDS: &'static [&'static str] = &[$resource_member, $tags_member];

                fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                    let decode: Decode<Self::Input> = $decode;
                    Ok(vec![$access(view, &input.$resource)?.request_tags(&decode(input)?)])
                }

                fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
                    let decode: Decode<Self::Input> = $decode;
                    let resource = $find(tx, &input.$resource)?;

                    $($prepare(tx, &input.$resource)?;)?
                    resource.add(tx, decode(input)?)?;
                    Ok(Self::Output {})
                }
            }

            impl Mutation for $untag {
                const FIELDS: &'static [&'static str] = &[$resource_member, $keys_member];

                fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                    Ok(vec![$access(view, &input.$resource)?.tag_keys(input.$keys.clone())])
                }

                fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
                    let resource = $find(tx, &input.$resource)?;

                    $($prepare(tx, &input.$resource)?;)?
                    resource.remove(tx, &input.$keys)?;
                    Ok(Self::Output {})
                }
            }

            impl Query for $list {
                const FIELDS: &'static [&'static str] = &[$resource_member];

                fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                    Ok(vec![$access(view, &input.$resource)?])
                }

                fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                    let tags = $find(view, &input.$resource)?.list(view)?;
                    Ok(Self::Output { tags: Some(tags.into_iter().map($encode).collect()) })
                }
            }
        };
    };
}
