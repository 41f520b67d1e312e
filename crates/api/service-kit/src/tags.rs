//! Tagging, for resources of any kind. The service's model constrains the length and characters of a tag.

mod operations;

pub use operations::Tagged;

use crate::code::TOO_MANY_TAGS;
use crate::resource::Resource;
use crate::transaction::Transaction;
use crate::view::View;
use barque_aws_protocol::Error;
pub use barque_model::Tag;
use std::collections::BTreeMap;

/// Maximum number of tags per resource.
pub const TAGS_MAX: usize = 50;

/// Converts an optional input member that maps keys to values.
#[must_use]
pub fn from_map(map: Option<&BTreeMap<String, String>>) -> Vec<Tag> {
    map.into_iter().flatten().map(|(key, value)| Tag { key: key.clone(), value: value.clone() }).collect()
}

/// Returns the tags of a resource, sorted by key. A resource that does not exist has none.
///
/// # Errors
///
/// Returns an error if the resource cannot be decoded.
pub fn of<R: Resource>(view: &View<'_>, id: &str) -> Result<Vec<Tag>, Error> {
    Ok(view.get::<R>(id)?.map(|resource| resource.tags).unwrap_or_default())
}

/// Adds tags to an existing resource, replacing the values of keys that it already has.
///
/// # Errors
///
/// Returns a validation error for a reserved or repeated key, and [`TOO_MANY_TAGS`].
pub fn add<R: Resource>(tx: &mut Transaction<'_>, id: &str, added: Vec<Tag>) -> Result<(), Error> {
    let mut merged = BTreeMap::new();
    for tag in added {
        if tag.key.get(..4).is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws:")) {
            return Err(Error::invalid("Tag keys that begin with 'aws:' are reserved."));
        }
        if let Some(repeated) = merged.insert(tag.key.clone(), tag) {
            return Err(Error::invalid(format!("The tag key '{}' occurs more than once.", repeated.key)));
        }
    }
    for tag in of::<R>(tx, id)? {
        merged.entry(tag.key.clone()).or_insert(tag);
    }
    if merged.len() > TAGS_MAX {
        return Err(Error::new(TOO_MANY_TAGS, format!("A resource can have at most {TAGS_MAX} tags.")));
    }
    Ok(tx.set_tags::<R>(id, merged.into_values().collect())?)
}

/// Removes tags from an existing resource. Keys that it does not have are skipped, as on AWS.
///
/// # Errors
///
/// Returns an error if the resource does not exist or cannot be decoded.
pub fn remove<R: Resource>(tx: &mut Transaction<'_>, id: &str, keys: &[String]) -> Result<(), Error> {
    let mut tags = of::<R>(tx, id)?;
    tags.retain(|tag| !keys.contains(&tag.key));
    Ok(tx.set_tags::<R>(id, tags)?)
}
