//! Commits to the resource store, and the effects of IAM's rows on the rest of the state.

use super::change::Change;
use super::revocation;
use crate::command::{Command, CommitWith};
use crate::entry::Output;
use crate::event::{AccessChange, Event, RowChange};
use crate::iam;
use crate::rejection::Rejection;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use barque_store::{Commit, Key, Store, StoreRejection, Write};

pub(super) fn commit(change: &mut Change<'_>, command: &Commit) -> Result<Output, Rejection> {
    let before = writes_iam(command).then(|| change.state.store.clone());
    let changed = change.state.store.commit(change.index, command).map_err(Rejection::Store)?;
    if let Some(before) = before {
        let revocations = Arc::clone(&change.state.revocations);
        if let Err(rejection) = apply_iam_effects(change, &before, &changed) {
            (change.state.store, change.state.revocations) = (before, revocations);
            change.events.clear();
            return Err(rejection);
        }
    }
    change.events.extend(changed.into_iter().map(Event::ResourceChanged));
    Ok(Output::Done)
}

pub(super) fn commit_with(change: &mut Change<'_>, wrapper: &CommitWith) -> Result<Output, Rejection> {
    let CommitWith { commit, command } = wrapper;
    if writes_iam(commit)
        || matches!(
            **command,
            Command::Commit(_) | Command::CommitWith(_) | Command::ChangeNetwork(_) | Command::Conditional(_)
        )
    {
        let message = "A command cannot be combined with a change to IAM or with a second commit.";
        return Err(Rejection::Store(StoreRejection::Invalid(message.into())));
    }

    // The command may write rows too, so it must start from the committed ones.
    let before = change.state.store.clone();
    let changed = change.state.store.commit(change.index, commit).map_err(Rejection::Store)?;
    let outcome = super::dispatch(change, command);

    if outcome.as_ref().is_ok_and(|output| output.batch_rejection().is_none()) {
        change.events.extend(changed.into_iter().map(Event::ResourceChanged));
    } else {
        change.state.store = before;
    }
    outcome
}

fn writes_iam(commit: &Commit) -> bool {
    commit.writes.iter().any(|write| match write {
        Write::Put { row, .. } => row.key.kind.starts_with(iam::KIND_PREFIX),
        Write::Delete(key) => key.kind.starts_with(iam::KIND_PREFIX),
    })
}

fn apply_iam_effects(
    change: &mut Change<'_>,
    before: &Store,
    changed: &BTreeSet<Key>,
) -> Result<(), Rejection> {
    let after = change.state.store.clone();
    let entries = |index| (index_values(before, changed, index), index_values(&after, changed, index));
    let (old, new) = entries(iam::CERTIFICATE_INDEX);
    for (identity, _) in old.difference(&new) {
        revocation::add(change, identity)?;
    }
    let user: fn(String, RowChange) -> AccessChange = AccessChange::User;
    for (index, event) in [(iam::USER_INDEX, user), (iam::POLICY_INDEX, AccessChange::Policy)] {
        let (old, new) = entries(index);
        for name in old.union(&new).map(|(name, _)| *name).collect::<BTreeSet<_>>() {
            let row_change = match (old.contains(&(name, true)), new.contains(&(name, true))) {
                (false, true) => RowChange::Created,
                (true, false) => RowChange::Deleted,
                (true, true) | (false, false) => RowChange::Updated,
            };
            change.emit(event(name.into(), row_change).into());
        }
    }
    Ok(())
}

/// Returns the values that the rows `keys` have in an index, each with whether the entry is unique.
fn index_values<'s>(store: &'s Store, keys: &BTreeSet<Key>, index: &str) -> BTreeSet<(&'s str, bool)> {
    let entries = keys.iter().filter_map(|key| store.get(key)).flat_map(|stored| &stored.row.indexes);
    entries.filter(|entry| entry.name == index).map(|entry| (entry.value.as_str(), entry.is_unique)).collect()
}
