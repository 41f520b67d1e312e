//! The catalog: one row of the resource store for each object, which names the file that holds its content.

use barque_proto::blobs::v1::File;
use barque_replica::{Consistency, Replica};
use barque_state::store::{BASE_LEVEL, Commit, Condition, Key, Row, Selector, Store, StoreRejection, Write};
use barque_state::{Command, Rejection};
use prost::Message;
use std::io;
use std::sync::Arc;

pub(crate) const KIND: &str = barque_replica::BLOB_KIND;
const PRINCIPAL: &str = "barque:blobs";
/// Maximum number of objects. Each takes about 500 bytes of every master's memory.
pub const OBJECTS_MAX: u32 = 1_000_000;

/// A snapshot of the catalog.
pub(crate) struct Catalog(Store);

impl Catalog {
    /// Returns what this master has applied.
    pub(crate) fn stale(replica: &Replica) -> Self {
        Self(replica.with_state(|state| state.store().clone()))
    }

    /// Returns a snapshot with every change that was acknowledged before the call.
    pub(crate) async fn current(replica: &Replica) -> io::Result<Self> {
        replica.ready(Consistency::Linearizable).await.map_err(io::Error::other)?;
        Ok(Self::stale(replica))
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.count(KIND)
    }

    pub(crate) fn get(&self, name: &str) -> io::Result<Option<File>> {
        self.0.get(&Key::new(KIND, name)).map(|found| decode(&found.row)).transpose()
    }

    /// Returns the objects whose names start with `prefix`, sorted by name.
    pub(crate) async fn list(self, prefix: String) -> io::Result<Vec<(String, File)>> {
        crate::disk::blocking(move || {
            let rows = self.0.select(&Selector::Prefix(Key::new(KIND, prefix)), None);
            rows.map(|found| Ok((found.row.key.id.clone(), decode(&found.row)?))).collect()
        })
        .await
    }

    /// Returns the files of all objects.
    pub(crate) async fn files(self) -> io::Result<Vec<File>> {
        Ok(self.list(String::new()).await?.into_iter().map(|(_, file)| file).collect())
    }
}

pub(crate) fn decode(row: &Row) -> io::Result<File> {
    File::decode(row.body.as_slice()).map_err(io::Error::other)
}

/// Makes `file` the content of an object. If the object `must_be_new` and exists, the error is `AlreadyExists`.
pub(crate) async fn put(replica: &Replica, name: &str, file: &File, must_be_new: bool) -> io::Result<()> {
    let key = Key::new(KIND, name);
    let absent =
        must_be_new.then(|| Condition { selector: Selector::Key(key.clone()), count: 0, version: 0 });
    let row = Arc::new(Row::new(key, file.encode_to_vec()));
    commit(replica, absent, Write::Put { row, quota: OBJECTS_MAX }).await
}

pub(crate) async fn delete(replica: &Replica, name: &str) -> io::Result<()> {
    commit(replica, None, Write::Delete(Key::new(KIND, name))).await
}

pub(crate) async fn commit(replica: &Replica, condition: Option<Condition>, write: Write) -> io::Result<()> {
    let commit =
        Commit { level: BASE_LEVEL, conditions: condition.into_iter().collect(), writes: vec![write] };
    match replica.propose(PRINCIPAL, Command::Commit(commit)).await.map_err(io::Error::other)?.outcome {
        Ok(_) => Ok(()),
        Err(Rejection::Store(StoreRejection::Conflict)) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(rejection) => Err(io::Error::other(format!("failed to update the catalog: {rejection}"))),
    }
}
