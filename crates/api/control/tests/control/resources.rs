//! The service kit's transactions on a real master, and `ResourceService` that shows their results.

use std::sync::Arc;

use barque_model::Tag;
use barque_operations::{Caller, Consistency, ErrorKind, OperationError};
use barque_proto::control::v1::resource_service_client::ResourceServiceClient;
use barque_proto::control::v1::{
    DiscardResourceRequest, GetResourceRequest, ListResourceKindsRequest, ListResourcesRequest,
};
use barque_service_kit::{
    BASE_LEVEL, Catalog, CatalogError, IndexEntry, Kind, Reference, Resource, StoreError, StoreRejection,
    Stored, Transaction, View,
};
use barque_state::Command;
use barque_state::store::{Commit, Row, Write};
use futures::future::join_all;
use prost::Message;
use tonic::Code;

use crate::world::World;

/// A resource kind that borrows the descriptor of `Tag`. A value of the form `in:PARENT` or `uses:OTHER`
/// is a reference, and one of the form `alias:NAME` is unique.
#[derive(Clone, PartialEq, Message)]
struct Note {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
}

impl prost::Name for Note {
    const NAME: &'static str = "Tag";
    const PACKAGE: &'static str = "barque.types.v1";
}

impl Resource for Note {
    const KIND: &'static str = "test:note";
    const QUOTA: u32 = 8;

    fn id(&self) -> String {
        self.key.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.value
            .strip_prefix("alias:")
            .map(|alias| IndexEntry::unique("alias", alias))
            .into_iter()
            .collect()
    }

    fn references(&self) -> Vec<Reference> {
        let parent = self.value.strip_prefix("in:").map(Self::key).map(Reference::cascade);
        parent
            .or(self.value.strip_prefix("uses:").map(Self::key).map(Reference::restrict))
            .into_iter()
            .collect()
    }

    fn feature_level(&self) -> u32 {
        BASE_LEVEL + u32::from(self.value == "later")
    }
}

const NOTE: Kind = Kind::of::<Note>(barque_proto::DESCRIPTORS);

pub(crate) fn catalog() -> Catalog {
    Catalog::new([NOTE]).unwrap()
}

fn note(key: &str, value: &str) -> Note {
    Note { key: key.into(), value: value.into() }
}

fn ids(notes: impl Iterator<Item = Result<Stored<Note>, StoreError>>) -> Vec<String> {
    notes.map(|note| note.unwrap().id()).collect()
}

async fn transact<T>(
    world: &World,
    mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    barque_service_kit::transact(&world.operations, &Caller { principal: "root".into() }, mutation).await
}

async fn read<T>(
    world: &World,
    query: impl FnOnce(&View<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    barque_service_kit::read(&world.operations, Consistency::Linearizable, query).await
}

async fn put_raw(world: &World, row: Row) {
    let writes = vec![Write::Put { row: Arc::new(row), quota: u32::MAX }];
    world.propose(Command::Commit(Commit { level: BASE_LEVEL, conditions: Vec::new(), writes })).await;
}

fn raw(world: &World, id: &str) -> Row {
    world.operations.replica().with_state(|state| Row::clone(&state.store().get(&Note::key(id)).unwrap().row))
}

#[tokio::test]
async fn concurrent_updates_are_not_lost() {
    let world = World::start().await;
    let append = |tx: &mut Transaction<'_>| {
        let old = tx.get::<Note>("log")?.map(|stored| stored.value.value).unwrap_or_default();
        tx.put(&note("log", &format!("{old}x")))
    };
    assert_eq!(join_all((0..12).map(|_| transact(&world, append))).await, vec![Ok(()); 12]);
    assert_eq!(read(&world, |view| view.get::<Note>("log")).await.unwrap().unwrap().value.value.len(), 12);
}

#[tokio::test]
async fn concurrent_creations_respect_list_reads_unique_indexes_and_quotas() {
    let world = World::start().await;
    let limited = |tx: &mut Transaction<'_>| {
        let is_allowed = tx.list::<Note>("few/", None).count() < 2;
        let id = tx.uuid();
        if is_allowed { tx.put(&note(&format!("few/{id}"), "")) } else { Ok(()) }
    };
    join_all((0..6).map(|_| transact(&world, limited))).await;
    assert_eq!(read(&world, |view| Ok(view.list::<Note>("", None).count())).await, Ok(2));

    for (value, expected) in [("alias:same", 1), ("", 5)] {
        let create = |tx: &mut Transaction<'_>| {
            let id = tx.random_string(b"abcdefgh", 32);
            // The service must see the violation at the write, so that it can map it to AWS's error.
            Ok(tx.put(&note(&id, value)).is_ok())
        };
        let created = join_all((0..8).map(|_| transact(&world, create))).await;
        assert_eq!(created.into_iter().map(Result::unwrap).filter(|is_ok| *is_ok).count(), expected);
    }
}

#[tokio::test]
async fn transaction_reads_its_own_writes_and_changes_nothing_on_error() {
    let world = World::start().await;
    let outcome = transact(&world, |tx| {
        for (key, value) in [("a", "alias:first"), ("a/1", "in:a"), ("a/2", "in:a"), ("b", "uses:a/1")] {
            tx.put(&note(key, value))?;
        }
        assert_eq!(ids(tx.list("a", Some("a"))), ["a/1", "a/2"]);
        assert_eq!(ids(tx.find("alias", "first", None)), ["a"]);
        assert_eq!(ids(tx.referrers(&Note::key("a"), Some("a/1"))), ["a/2"]);
        let in_use = StoreRejection::InUse { key: Note::key("a/1"), referrer: Note::key("b") };
        assert_eq!(tx.delete::<Note>("a"), Err(in_use.into()));
        assert!(tx.delete::<Note>("b")? && tx.delete::<Note>("a")? && !tx.delete::<Note>("a/2")?);
        tx.put(&note("c", ""))?;
        tx.put(&note("d", "in:a"))
    });
    assert_eq!(outcome.await, Err(StoreRejection::MissingReference(Note::key("a")).into()));
    assert_eq!(read(&world, |view| Ok(view.list::<Note>("", None).count())).await, Ok(0));
}

#[tokio::test]
async fn failed_proposal_is_not_retried() {
    let world = World::start().await;
    let mut attempts = 0;
    let outcome = transact(&world, |tx| {
        attempts += 1;
        world.operations.replica().halt("stopped by the test");
        tx.put(&note("a", ""))
    });
    assert!(matches!(outcome.await, Err(StoreError::Operation(_))));
    assert_eq!(attempts, 1);
}

#[tokio::test]
async fn writes_wait_for_their_feature_level() {
    let world = World::start().await;
    transact(&world, |tx| tx.put(&note("a", ""))).await.unwrap();

    let error = OperationError::from(transact(&world, |tx| tx.put(&note("a", "later"))).await.unwrap_err());
    assert_eq!(error.kind, ErrorKind::UnsupportedFeature);
    assert!(error.message.contains("level 2") && error.message.contains("upgrade --finalize"), "{error}");
}

#[tokio::test]
async fn unknown_fields_are_never_dropped() {
    let world = World::start().await;
    let body = [note("a", "").encode_to_vec(), vec![0x18, 1]].concat();
    put_raw(&world, Row::new(Note::key("a"), body)).await;
    assert!(matches!(read(&world, |view| view.get::<Note>("a")).await, Err(StoreError::Undecodable { .. })));
    let overwritten = transact(&world, |tx| tx.put(&note("a", "new"))).await;
    assert!(matches!(overwritten, Err(StoreError::Undecodable { .. })));
    assert_eq!(transact(&world, |tx| tx.delete::<Note>("a")).await, Ok(true));
}

#[tokio::test]
async fn only_an_undecodable_resource_can_be_discarded() {
    let world = World::start().await;
    let notes = [("a", ""), ("part", "in:a"), ("user", "uses:part"), ("other", "")];
    let create =
        |tx: &mut Transaction<'_>| notes.iter().try_for_each(|(key, value)| tx.put(&note(key, value)));
    transact(&world, create).await.unwrap();

    let discard = async |cascade| {
        let request = DiscardResourceRequest { kind: Note::KIND.into(), id: "a".into(), cascade };
        let response = ResourceServiceClient::new(world.channel.clone()).discard_resource(request).await;
        response.map(|it| it.into_inner().deleted).map_err(|status| status.message().to_owned())
    };
    assert!(discard(true).await.unwrap_err().contains("is intact"));

    put_raw(&world, Row::new(Note::key("a"), vec![0xff])).await;
    assert!(discard(false).await.unwrap_err().contains("test:note/user"));
    assert_eq!(discard(true).await.unwrap(), ["test:note/a", "test:note/part", "test:note/user"]);
    assert_eq!(read(&world, |view| Ok(ids(view.list("", None)))).await.unwrap(), ["other"]);
}

#[tokio::test]
async fn secret_is_encrypted_bound_to_its_resource_and_never_served() {
    const MARKER: &[u8] = b"marker-secret";
    let world = World::start().await;
    let tags = vec![Tag { key: "team".into(), value: "sea".into() }];
    let create = |tx: &mut Transaction<'_>| {
        tx.put(&note("a", "old"))?;
        tx.set_tags::<Note>("a", tags.clone())?;
        tx.set_secret::<Note>("a", Some(MARKER))
    };
    transact(&world, create).await.unwrap();
    transact(&world, |tx| tx.put(&note("a", "new"))).await.unwrap();
    let open = |id| read(&world, move |view| view.open(&view.get::<Note>(id)?.unwrap().secret.unwrap()));
    assert_eq!(open("a").await.unwrap(), MARKER);

    let row = raw(&world, "a");
    let contains = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).any(|window| window == part);
    let mut snapshot = Vec::new();
    world.operations.replica().copy().await.unwrap().write(&mut snapshot).unwrap();
    assert!(contains(&snapshot, &row.secret) && !contains(&snapshot, MARKER));

    let request = GetResourceRequest { kind: Note::KIND.into(), id: "a".into(), stale: false };
    let response = ResourceServiceClient::new(world.channel.clone()).get_resource(request).await.unwrap();
    let resource = response.into_inner().resource.unwrap();
    assert_eq!((resource.json.as_str(), resource.tags.len()), (r#"{"key":"a","value":"new"}"#, 1));
    assert!(resource.has_secret && !contains(&resource.encode_to_vec(), &row.secret));

    put_raw(&world, Row { key: Note::key("b"), ..row }).await;
    assert_eq!(open("b").await, Err(StoreError::Undecryptable(Note::key("b"))));
}

#[tokio::test]
async fn lists_resources_in_pages_and_reports_changes() {
    let world = World::start().await;
    let mut watch = world.operations.watch(None, None).await.unwrap();
    let create = |tx: &mut Transaction<'_>| {
        ["a", "b1", "b2", "b3", "c"].iter().try_for_each(|id| tx.put(&note(id, "")))
    };
    transact(&world, create).await.unwrap();
    let changes = watch.next().await.unwrap().unwrap();
    let event = &changes.last().unwrap().events[0];
    assert_eq!((event.kind(), event.id().as_str()), ("ResourceChanged", "test:note/a"));

    let mut client = ResourceServiceClient::new(world.channel.clone());
    let kinds =
        client.list_resource_kinds(ListResourceKindsRequest::default()).await.unwrap().into_inner().kinds;
    assert_eq!((kinds[0].name.as_str(), kinds[0].count), (Note::KIND, 5));
    let mut request = ListResourcesRequest {
        kind: Note::KIND.into(),
        id_prefix: "b".into(),
        page_size: 2,
        ..Default::default()
    };
    for (expected, is_last) in [(&["b1", "b2"][..], false), (&["b3"], true)] {
        let page = client.list_resources(request.clone()).await.unwrap().into_inner();
        assert_eq!(page.resources.iter().map(|each| each.id.as_str()).collect::<Vec<_>>(), expected);
        assert_eq!(page.next_page_token.is_empty(), is_last);
        request.page_token = page.next_page_token;
    }
    for (kind, code) in [(Note::KIND, Code::NotFound), ("test:other", Code::InvalidArgument)] {
        let request = GetResourceRequest { kind: kind.into(), id: "z".into(), stale: false };
        assert_eq!(client.get_resource(request).await.unwrap_err().code(), code);
    }
}

#[test]
fn catalog_rejects_duplicate_kind_and_describes_fields() {
    assert_eq!(Catalog::new([NOTE, NOTE]).unwrap_err(), CatalogError::Duplicate(Note::KIND));
    let expected = [
        "field barque.types.v1.Tag.key 1 singular string",
        "field barque.types.v1.Tag.value 2 singular string",
        "kind test:note barque.types.v1.Tag",
    ];
    assert_eq!(Vec::from_iter(catalog().schema()), expected);
}
