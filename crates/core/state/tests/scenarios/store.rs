//! The resource store: scenarios for its limits, and a comparison with a model that has no indexes.

use crate::{apply_and_show, check};
use barque_model::Tag;
use barque_state::builder::Builder;
use barque_state::store::limits::{
    ID_BYTES_MAX, READ_UNITS_MAX, ROW_BYTES_MAX, STORE_BYTES_MAX, WRITE_UNITS_MAX,
};
use barque_state::store::{
    BASE_LEVEL, Commit, Condition, IndexEntry, Key, OnDelete, Reference, Row, Selector, Store,
    StoreRejection, VersionedRow, Write,
};
use barque_state::{Command, State};
use expect_test::expect;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::sync::Arc;

fn key(id: &str) -> Key {
    Key::new("test:thing", id)
}

fn row(id: &str, references: &[Reference]) -> Row {
    Row { references: references.to_vec(), ..Row::new(key(id), Vec::new()) }
}

fn put(row: Row) -> Write {
    Write::Put { row: Arc::new(row), quota: u32::MAX }
}

fn commit(writes: Vec<Write>) -> Commit {
    Commit { level: BASE_LEVEL, conditions: Vec::new(), writes }
}

fn store_of(rows: impl Iterator<Item = Row>) -> Store {
    rows.map(|row| VersionedRow { version: 1, row: Arc::new(row) }).collect()
}

/// Puts rows of `owner` until one is rejected, and returns their number.
fn fill(store: &mut Store, owner: &str, body: &[u8], quota: u32) -> usize {
    let mut put = |number: &usize| {
        let row = Row { owner: owner.into(), ..Row::new(key(&format!("{owner}-{number}")), body.to_vec()) };
        store.commit(1, &commit(vec![Write::Put { row: Arc::new(row), quota }])).is_ok()
    };
    (0..).take_while(|number| put(number)).count()
}

#[test]
fn each_owner_leaves_a_part_of_a_quota() {
    let mut store = Store::default();

    let counts =
        ["user/ann", "role/ci", "user/bob", "user/eve", ""].map(|owner| fill(&mut store, owner, &[], 100));

    assert_eq!(counts, [76, 16, 3, 0, 5]);
    assert_eq!(store, store.rows().cloned().collect(), "a snapshot restores the same totals");
}

#[test]
fn one_owner_leaves_a_part_of_the_store() {
    let mut store = Store::default();

    // The zeroed bodies are never read, so they take little memory.
    for number in 0.. {
        let row = Row {
            owner: "user/ann".into(),
            ..Row::new(key(&number.to_string()), vec![0; ROW_BYTES_MAX - 1000])
        };
        if let Err(rejection) = store.commit(1, &commit(vec![put(row)])) {
            assert_eq!(rejection, StoreRejection::Full);
            break;
        }
    }

    assert!(store.size_bytes() < STORE_BYTES_MAX / 100 * 81);
    assert_eq!(fill(&mut store, "user/bob", &[], 10_000).min(1), 1);
}

#[test]
fn delete_cascades_unless_a_surviving_row_restricts_it() {
    let cascade = |id| Reference::cascade(key(id));
    let restrict = |id| Reference::restrict(key(id));
    let rows = [
        row("repository", &[]),
        row("image", &[cascade("repository")]),
        row("index", &[cascade("repository"), restrict("image")]),
        row("task", &[restrict("image")]),
    ];
    let delete = |id| Write::Delete(key(id));
    let commits = [
        rows.map(put).into(),
        vec![put(row("other", &[])), delete("repository")],
        vec![delete("task"), delete("repository"), delete("missing")],
    ];
    check(
        |world| commits.map(|writes| apply_and_show(world, Command::Commit(commit(writes)))).concat(),
        expect![[r#"
            done
              ResourceChanged test:thing/image
              ResourceChanged test:thing/index
              ResourceChanged test:thing/repository
              ResourceChanged test:thing/task
            rejected: Resource test:thing/image is in use by test:thing/task.
            done
              ResourceChanged test:thing/image
              ResourceChanged test:thing/index
              ResourceChanged test:thing/repository
              ResourceChanged test:thing/task
        "#]],
    );
}

#[test]
fn rejects_commits_beyond_the_limits() {
    let children =
        (0..WRITE_UNITS_MAX / 3 + 1).map(|id| row(&id.to_string(), &[Reference::cascade(key("root"))]));
    let mut store = store_of(children.chain([row("root", &[])]));
    let before = store.clone();
    let scan = Condition { selector: Selector::Prefix(key("")), count: READ_UNITS_MAX, version: 1 };
    let commits = [
        commit(vec![put(row("", &[]))]),
        commit(vec![put(row(&"x".repeat(ID_BYTES_MAX + 1), &[]))]),
        commit(vec![put(Row::new(key("large"), vec![0; ROW_BYTES_MAX]))]),
        commit(vec![Write::Delete(key("root"))]),
        Commit { conditions: vec![scan], ..commit(Vec::new()) },
    ];
    let messages = commits.map(|commit| format!("{}\n", store.commit(2, &commit).unwrap_err()));
    expect![[r#"
        The resource ID must be 1 to 2560 bytes long.
        The resource ID must be 1 to 2560 bytes long.
        The resource's size of 262223 bytes exceeds the limit of 262144.
        The request affects more than 10000 resources and references. Split it, or delete dependent resources first.
        The request depends on more than 20000 resources.
    "#]]
    .assert_eq(&messages.concat());
    assert!(store == before);
}

#[test]
fn full_store_accepts_only_commits_that_do_not_grow_it() {
    // The zeroed body is never read, so it occupies no physical memory.
    let mut store = store_of([Row::new(key("large"), vec![0; STORE_BYTES_MAX]), row("a", &[])].into_iter());
    assert_eq!(store.commit(2, &commit(vec![put(row("b", &[]))])), Err(StoreRejection::Full));
    store.commit(3, &commit(vec![Write::Delete(key("a")), put(row("b", &[]))])).unwrap();
}

#[test]
fn digest_covers_every_part_of_a_row() {
    let base = || row("a", &[]);
    let rows = [
        base(),
        row("b", &[]),
        Row { body: vec![1], ..base() },
        Row { secret: vec![1], ..base() },
        Row { owner: "user/ann".into(), ..base() },
        Row { tags: vec![Tag { key: "k".into(), value: "v".into() }], ..base() },
        Row { indexes: vec![IndexEntry::new("name", "v")], ..base() },
        Row { indexes: vec![IndexEntry::unique("name", "v")], ..base() },
        row("a", &[Reference::cascade(key("a"))]),
        row("a", &[Reference::restrict(key("a"))]),
    ];
    let digest = |row: &Row| {
        let mut world = Builder::new("default");
        world.accept(Command::Commit(commit(vec![put(row.clone())])));
        world.state().digest()
    };
    assert_eq!(rows.iter().map(digest).collect::<BTreeSet<_>>().len(), rows.len());
}

#[test]
fn check_reports_dangling_reference() {
    let mut parts = State::default().to_parts();
    parts.rows.push(VersionedRow { version: 1, row: Arc::new(row("a", &[Reference::cascade(key("b"))])) });
    let expected = ["row test:thing/a: The referenced resource test:thing/b does not exist."];
    assert_eq!(State::from_parts(parts).check(), expected);
}

/// The store's specification, which scans all rows for every decision.
#[derive(Debug, Clone, Default)]
struct Model(BTreeMap<Key, VersionedRow>);

impl Model {
    fn select(&self, selector: &Selector) -> Vec<&VersionedRow> {
        let matches = |row: &Row| match selector {
            Selector::Key(key) => row.key == *key,
            Selector::Prefix(prefix) => row.key.kind == prefix.kind && row.key.id.starts_with(&prefix.id),
            Selector::Index { kind, name, value } => {
                row.key.kind == *kind
                    && row.indexes.iter().any(|each| each.name == *name && each.value == *value)
            }
            Selector::Referrers(key) => row.references.iter().any(|each| each.target == *key),
        };
        self.0.values().filter(|each| matches(&each.row)).collect()
    }

    fn rows(&self) -> impl Iterator<Item = &Row> {
        self.0.values().map(|each| &*each.row)
    }

    fn is_dangling(&self, row: &Row, on_delete: OnDelete) -> bool {
        row.references.iter().any(|each| each.on_delete == on_delete && !self.0.contains_key(&each.target))
    }

    /// Applies a write and returns the changed keys. Only the variant of a rejection is meaningful.
    fn write(&mut self, version: u64, write: &Write) -> Result<Vec<Key>, StoreRejection> {
        match write {
            Write::Put { row, quota } => self.put(version, row, *quota).map(|()| vec![row.key.clone()]),
            Write::Delete(key) => self.delete(key),
        }
    }

    fn put(&mut self, version: u64, row: &Arc<Row>, quota: u32) -> Result<(), StoreRejection> {
        let is_new = self.0.insert(row.key.clone(), VersionedRow { version, row: row.clone() }).is_none();
        let others: Vec<&Row> =
            self.rows().filter(|other| other.key.kind == row.key.kind && other.key != row.key).collect();
        if is_new && others.len() >= quota as usize {
            return Err(StoreRejection::QuotaExceeded { kind: String::new(), quota });
        }
        if self.is_dangling(row, OnDelete::Cascade) || self.is_dangling(row, OnDelete::Restrict) {
            return Err(StoreRejection::MissingReference(key("")));
        }
        let collides = |theirs: &IndexEntry| {
            let is_same = |ours: &&IndexEntry| ours.name == theirs.name && ours.value == theirs.value;
            row.indexes.iter().filter(is_same).any(|ours| ours.is_unique || theirs.is_unique)
        };
        if others.iter().flat_map(|other| &other.indexes).any(collides) {
            return Err(StoreRejection::Duplicate { index: String::new(), existing: key("") });
        }
        Ok(())
    }

    fn delete(&mut self, root: &Key) -> Result<Vec<Key>, StoreRejection> {
        let mut deleted: Vec<Key> = self.0.remove(root).map(|_| root.clone()).into_iter().collect();
        loop {
            let is_orphan = |row: &&Row| {
                let restricts = |target: &Key| row.references.contains(&Reference::restrict(target.clone()));
                row.references.iter().any(|each| deleted.contains(&each.target) && !restricts(&each.target))
            };
            let Some(orphan) = self.rows().find(is_orphan).map(|row| row.key.clone()) else { break };
            self.0.remove(&orphan);
            deleted.push(orphan);
        }
        if self.rows().any(|row| self.is_dangling(row, OnDelete::Restrict)) {
            return Err(StoreRejection::InUse { key: key(""), referrer: key("") });
        }
        Ok(deleted)
    }
}

fn any_key() -> impl Strategy<Value = Key> {
    (select(&["a", "ab"][..]), select(&["x", "xy", "y"][..])).prop_map(|(kind, id)| Key::new(kind, id))
}

fn any_entry() -> impl Strategy<Value = IndexEntry> {
    (select(&["i", "j"][..]), select(&["1", "11"][..]), prop::bool::weighted(0.3))
        .prop_map(|(name, value, is_unique)| IndexEntry { is_unique, ..IndexEntry::new(name, value) })
}

fn any_selector() -> impl Strategy<Value = Selector> {
    prop_oneof![
        any_key().prop_map(Selector::Key),
        any_key().prop_map(Selector::Prefix),
        any_key().prop_map(Selector::Referrers),
        (any_key(), any_entry()).prop_map(|(key, entry)| Selector::Index {
            kind: key.kind,
            name: entry.name,
            value: entry.value
        }),
    ]
}

fn any_write() -> impl Strategy<Value = Write> {
    let reference = prop_oneof![3 => any_key().prop_map(Reference::cascade), 1 => any_key().prop_map(Reference::restrict)];
    let put = (any_key(), vec(any_entry(), 0..3), vec(reference, 0..3), 2..6_u32).prop_map(
        |(key, indexes, references, quota)| Write::Put {
            row: Arc::new(Row { indexes, references, ..Row::new(key, Vec::new()) }),
            quota,
        },
    );
    prop_oneof![5 => put, 1 => any_key().prop_map(Write::Delete)]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each commit reads a snapshot that is up to three commits old. It must conflict exactly if the rows
    /// that it read have changed since.
    #[test]
    fn store_matches_model(steps in vec((0..4_usize, vec(any_selector(), 0..3), vec(any_write(), 1..3), any_key()), 80)) {
        let mut history = vec![(Store::default(), Model::default())];
        for (version, (age, reads, writes, start)) in (1..).zip(steps) {
            let (mut store, mut model) = history.last().unwrap().clone();
            let (old_store, old_model) = &history[history.len().saturating_sub(age + 1)];
            let conditions = reads.iter().map(|read| old_store.condition(read.clone())).collect();
            let mut next = model.clone();
            let expected = if reads.iter().all(|read| old_model.select(read) == model.select(read)) {
                writes.iter().map(|write| next.write(version, write)).collect::<Result<Vec<_>, _>>()
            } else {
                Err(StoreRejection::Conflict)
            };
            match (store.commit(version, &Commit { conditions, ..commit(writes) }), expected) {
                (Ok(changed), Ok(expected)) => {
                    prop_assert_eq!(changed, expected.concat().into_iter().collect());
                    model = next;
                }
                (Err(actual), Err(expected)) if discriminant(&actual) == discriminant(&expected) => {}
                (actual, expected) => prop_assert!(false, "{actual:?} instead of {expected:?}"),
            }
            prop_assert_eq!(&store, &model.0.values().cloned().collect::<Store>());
            prop_assert_eq!(store.check(), Vec::<String>::new());
            for read in &reads {
                let mut expected = model.select(read);
                expected.retain(|each| each.row.key >= start);
                prop_assert_eq!(store.select(read, Some(&start)).collect::<Vec<_>>(), expected);
            }
            history.push((store, model));
        }
    }
}
