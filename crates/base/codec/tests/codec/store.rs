//! Samples and strategies for the resource store.

use std::sync::Arc;

use barque_codec::feature_level::{LevelError, check_proposal};
use barque_codec::{FEATURE_LEVEL, decode_entry, encode_entry};
use barque_model_codec::DecodeError;
use barque_state::store::{
    BASE_LEVEL, Commit, Condition, IndexEntry, Key, Reference, Row, Selector, StoreRejection, VersionedRow,
    Write,
};
use barque_state::{Command, Rejection, RequestOutcome, StateParts};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::arbitrary::{self, text};
use crate::{golden, samples};

fn key(id: &str) -> Key {
    Key::new("test:thing", id)
}

fn row(id: &str, references: Vec<Reference>) -> Arc<Row> {
    Arc::new(Row {
        key: key(id),
        body: vec![1, 2, 3],
        secret: vec![4, 5],
        tags: samples::tags(),
        indexes: vec![IndexEntry::unique("name", id), IndexEntry::new("path", "/")],
        references,
        owner: String::new(),
    })
}

fn index(name: &str, value: &str) -> Selector {
    Selector::Index { kind: "test:thing".into(), name: name.into(), value: value.into() }
}

fn commit(conditions: Vec<Condition>, writes: Vec<Write>) -> Command {
    Command::Commit(Commit { level: BASE_LEVEL, conditions, writes })
}

/// Returns a commit that is applied together with another command.
pub(crate) fn sample_with_command() -> Command {
    use barque_state::command::{CommitWith, ReleaseDrain};
    let commit = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![Write::Delete(key("a"))] };
    let command = Command::ReleaseDrain(ReleaseDrain { tasks: vec![barque_model::TaskId(1)] });
    Command::CommitWith(CommitWith { commit, command: command.into() })
}

/// Returns a commit with every kind of condition and write.
pub(crate) fn sample() -> Command {
    let selectors = [
        Selector::Key(key("a")),
        Selector::Prefix(key("")),
        index("path", "/"),
        Selector::Referrers(key("a")),
    ];
    let references = vec![Reference::restrict(key("a")), Reference::cascade(key("b"))];
    commit(
        selectors.map(|selector| Condition { selector, count: 1, version: 7 }).into(),
        vec![Write::Put { row: row("c", references), quota: 10 }, Write::Delete(key("d"))],
    )
}

/// Returns a state with rows and every rejection of the store.
pub(crate) fn sample_parts() -> StateParts {
    let rejections = [
        StoreRejection::Conflict,
        StoreRejection::Duplicate { index: "name".into(), existing: key("a") },
        StoreRejection::MissingReference(key("a")),
        StoreRejection::InUse { key: key("a"), referrer: key("b") },
        StoreRejection::QuotaExceeded { kind: "test:thing".into(), quota: 10 },
        StoreRejection::Full,
        StoreRejection::Invalid("too large".into()),
    ];
    let outcomes = rejections.into_iter().map(|each| RequestOutcome::Rejected(Rejection::Store(each)));
    StateParts {
        feature_level: BASE_LEVEL,
        rows: vec![
            VersionedRow { version: 7, row: row("a", Vec::new()) },
            VersionedRow { version: 8, row: row("b", vec![Reference::cascade(key("a"))]) },
        ],
        requests: samples::numbered(outcomes),
        ..StateParts::default()
    }
}

/// Returns the commands of the recorded log, in which the first has index 1.
pub(crate) fn script() -> Vec<Command> {
    let put = |id, references| Write::Put { row: row(id, references), quota: 3 };
    let read = |selector, count, version| vec![Condition { selector, count, version }];
    let namesake = Row { key: key("x"), ..Row::clone(&row("a", Vec::new())) };
    vec![
        Command::RaiseFeatureLevel(BASE_LEVEL),
        commit(read(Selector::Key(key("a")), 0, 0), vec![put("a", vec![])]),
        commit(read(Selector::Key(key("a")), 0, 0), vec![put("a", vec![])]),
        commit(vec![], vec![Write::Put { row: Arc::new(namesake), quota: 3 }]),
        commit(vec![], vec![put("c", vec![Reference::restrict(key("b"))])]),
        commit(read(Selector::Prefix(key("")), 1, 2), vec![put("b", vec![Reference::cascade(key("a"))])]),
        commit(read(index("path", "/"), 2, 6), vec![put("c", vec![Reference::restrict(key("b"))])]),
        commit(vec![], vec![put("d", vec![])]),
        commit(vec![], vec![put("", vec![])]),
        commit(vec![], vec![Write::Delete(key("a"))]),
        commit(read(Selector::Referrers(key("b")), 1, 7), vec![put("c", vec![]), Write::Delete(key("a"))]),
    ]
}

fn any_key() -> impl Strategy<Value = Key> {
    (text(), text()).prop_map(|(kind, id)| Key { kind, id })
}

fn any_row() -> impl Strategy<Value = Arc<Row>> {
    let bytes = || vec(any::<u8>(), 0..8);
    let entry = (text(), text(), any::<bool>()).prop_map(|(name, value, is_unique)| IndexEntry {
        name,
        value,
        is_unique,
    });
    let reference =
        prop_oneof![any_key().prop_map(Reference::restrict), any_key().prop_map(Reference::cascade)];
    (any_key(), bytes(), bytes(), arbitrary::tags(), vec(entry, 0..3), vec(reference, 0..3), "[a-z/]{0,8}")
        .prop_map(|(key, body, secret, tags, indexes, references, owner)| {
            Arc::new(Row { key, body, secret, tags, indexes, references, owner })
        })
}

pub(crate) fn any_rows() -> BoxedStrategy<Vec<VersionedRow>> {
    vec((any::<u64>(), any_row()).prop_map(|(version, row)| VersionedRow { version, row }), 0..3).boxed()
}

pub(crate) fn any_commit() -> BoxedStrategy<Command> {
    let selector = prop_oneof![
        any_key().prop_map(Selector::Key),
        any_key().prop_map(Selector::Prefix),
        any_key().prop_map(Selector::Referrers),
        (text(), text(), text()).prop_map(|(kind, name, value)| Selector::Index { kind, name, value }),
    ];
    let condition = (selector, any::<u64>(), any::<u64>()).prop_map(|(selector, count, version)| Condition {
        selector,
        count,
        version,
    });
    let write = prop_oneof![
        (any_row(), any::<u32>()).prop_map(|(row, quota)| Write::Put { row, quota }),
        any_key().prop_map(Write::Delete),
    ];
    (0..=*FEATURE_LEVEL.end(), vec(condition, 0..3), vec(write, 0..3))
        .prop_map(|(level, conditions, writes)| Command::Commit(Commit { level, conditions, writes }))
        .boxed()
}

/// Bodies are opaque, so only the commit's level reveals that they have fields from a later release.
#[test]
fn commit_requires_the_level_of_its_bodies() {
    let at = |level| Command::Commit(Commit { level, conditions: Vec::new(), writes: Vec::new() });
    let level = *FEATURE_LEVEL.end();
    let needed = FEATURE_LEVEL.end() + 1;
    assert_eq!(check_proposal(&at(needed), level), Err(LevelError::TooLow { needed, level }));
    let bytes = encode_entry(&golden::entry(at(needed)));
    assert_eq!(decode_entry(1, &bytes), Err(DecodeError::UnknownCommand));
}
