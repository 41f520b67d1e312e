//! An in-memory checkpoint store, for simulated fleets and tests.

use super::store::Records;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// An in-memory checkpoint. Clones share the same state, which outlives the agent as long as a clone exists.
#[derive(Debug, Clone, Default)]
pub struct MemoryCheckpoint {
    records: Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>,
}

impl MemoryCheckpoint {
    /// Returns an independent copy, like a backup or the disk of a cloned host.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self { records: Arc::new(Mutex::new(self.records.lock().clone())) }
    }
}

#[async_trait::async_trait]
impl Records for MemoryCheckpoint {
    fn put(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> io::Result<()> {
        let mut records = self.records.lock();
        match value {
            Some(value) => drop(records.insert(key, value)),
            None => drop(records.remove(&key)),
        }
        Ok(())
    }

    fn all(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(self.records.lock().iter().map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    async fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
