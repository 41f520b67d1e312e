//! Control loops: the driver's interface, and ways to find a loop's keys without decoding rows.

pub use barque_controller::{
    EVERYTHING, Leader, Loop, PassResult, Periodic, ProviderError, Reconciler, contain, contain_row, drive,
    repeat,
};
pub use barque_model::Timestamp;
pub use barque_state::{Event, State};

use crate::resource::Resource;
use crate::store_error::StoreError;
use barque_store::{Key, Selector};

/// Returns the keys of the rows of a kind whose IDs start with `prefix`.
#[must_use]
pub fn keys<R: Resource>(state: &State, prefix: &str) -> Vec<Key> {
    select(state, &Selector::Prefix(R::key(prefix)))
}

/// Returns the keys of the rows of a kind that have `value` in the index `name`.
#[must_use]
pub fn indexed_keys<R: Resource>(state: &State, name: &str, value: &str) -> Vec<Key> {
    select(state, &Selector::Index { kind: R::KIND.into(), name: name.into(), value: value.into() })
}

fn select(state: &State, selector: &Selector) -> Vec<Key> {
    state.store().select(selector, None).map(|found| found.row.key.clone()).collect()
}

/// Returns the keys of the rows of `kinds` that `events` have put or deleted.
pub fn changed<'a>(events: &'a [&Event], kinds: &'a [&str]) -> impl Iterator<Item = &'a Key> {
    events.iter().filter_map(|event| {
        let Event::ResourceChanged(key) = event else { return None };
        kinds.contains(&key.kind.as_str()).then_some(key)
    })
}

/// Returns a row's values in the index `name`. A deleted row has none.
pub fn index_values<'a>(
    state: &'a State,
    key: &Key,
    name: &'a str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let entries = state.store().get(key).into_iter().flat_map(|found| &found.row.indexes);
    entries.filter(move |entry| entry.name == name).map(|entry| entry.value.as_str())
}

/// Turns the failure to decode a row into `None`. In a pass, the loop's alarm then names the row until it is replaced
/// or deleted. The caller must keep any data that the row may reference.
///
/// # Errors
///
/// Returns any other error of `result`.
pub fn skip_undecodable<T>(result: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    if let Err(StoreError::Undecodable { key, reason }) = &result {
        barque_controller::skip_row(key, &format!("it cannot be decoded: {reason}"));
        return Ok(None);
    }
    result.map(Some)
}

/// [`skip_undecodable`] for the items of a list, which have no other errors.
#[must_use]
pub fn decodable<T>(row: Result<T, StoreError>) -> Option<T> {
    skip_undecodable(row).ok().flatten()
}
