//! Runs openraft's unmodified storage test suite against the real log, snapshot files and apply thread.

use crate::fixture::{Journal, open};
use barque_storage::{DurableMachine, LogStore, TypeConfig};
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, DurableMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, DurableMachine), StorageError<TypeConfig>> {
        let dir = TempDir::new().expect("a temporary directory");
        let storage = open(dir.path()).expect("a new directory opens");
        let machine = storage.machine(Journal::default()).expect("the apply worker starts");
        Ok((dir, storage.log, machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openrafts_store_suite_passes() {
    Suite::test_all(Builder).await.expect("the suite passes");
}
