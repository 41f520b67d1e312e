//! Finds an object in a listing, and suggests a similar name if it is missing.

use crate::error::Error;

/// The lowest similarity, from 0 to 1, of a suggested name. It admits two swapped letters among three.
const SIMILARITY_MIN: f32 = 0.6;

/// Returns the item for which `name_of` returns `name`. `noun` is the command whose `ls` lists the items.
pub(crate) fn find<T>(
    noun: &str,
    name: &str,
    items: impl IntoIterator<Item = T>,
    name_of: impl Fn(&T) -> String,
) -> Result<T, Error> {
    let mut others = Vec::new();
    for item in items {
        match name_of(&item) {
            found if found == name => return Ok(item),
            other => others.push(other),
        }
    }

    let suggestion = suggest(name, &others);
    Err(Error::Input(format!("there is no {noun} '{name}'{suggestion}\n  `barque {noun} ls` lists them.")))
}

/// Returns a clause that proposes the most similar of `names`, or an empty string if none is similar.
pub(crate) fn suggest(name: &str, names: &[String]) -> String {
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let closest = similar::get_close_matches(name, &names, 1, SIMILARITY_MIN);
    closest.first().map(|closest| format!("; did you mean '{closest}'?")).unwrap_or_default()
}
