//! Stores the first and last event times of streams, in batches and at a bounded rate. As on AWS, they are eventually
//! consistent, and reads of events do not depend on them.

use barque_context::MasterContext;
use barque_service_kit::{Error, Resource, StoreError, transact};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::shapes::code;
use crate::stored::{Activity, Stream};
use crate::{HOUR_MS, caller};

const PASS_INTERVAL: Duration = Duration::from_secs(5);
/// How long the activity of a stream that already has some stays in memory.
const DELAY: Duration = Duration::from_secs(5 * 60);
/// Maximum size of the names in one pass. The condition, the key and the message of a write each repeat the name.
const PASS_BYTES_MAX: usize = 64 << 10;
const ROW_OVERHEAD_BYTES: usize = 64;
/// How far the stored activity of an automatic stream can be behind an acknowledged batch.
const LAG_MS_MAX: u64 = 12 * HOUR_MS;

impl Activity {
    fn merge(self, other: Option<Self>) -> Self {
        let other = other.unwrap_or(self);
        Self {
            first_event_at_ms: self.first_event_at_ms.min(other.first_event_at_ms),
            last_event_at_ms: self.last_event_at_ms.max(other.last_event_at_ms),
            last_ingested_at_ms: self.last_ingested_at_ms.max(other.last_ingested_at_ms),
        }
    }
}

#[derive(Clone)]
struct Update {
    id: String,
    activity: Activity,
    due_at: Instant,
}

/// The activity that this master has not stored yet.
#[derive(Default)]
pub(crate) struct Unsaved {
    /// By the UID of the stream.
    updates: Mutex<BTreeMap<u64, Update>>,
    added: Notify,
}

impl Unsaved {
    pub(crate) fn add(&self, stream: &Stream, activity: Activity) {
        let due_at = Instant::now() + stream.activity.map_or(Duration::ZERO, |_| DELAY);
        let mut updates = self.updates.lock();
        let update =
            updates.entry(stream.uid).or_insert_with(|| Update { id: stream.id(), activity, due_at });
        update.activity = activity.merge(Some(update.activity));
        self.added.notify_one();
    }

    /// Adds the unsaved activity to a stored stream.
    pub(crate) fn complete(&self, stream: Stream) -> Stream {
        let merged =
            self.updates.lock().get(&stream.uid).map(|update| update.activity.merge(stream.activity));
        Stream { activity: merged.or(stream.activity), ..stream }
    }

    /// Returns the updates that have been due for longest.
    fn due(&self) -> Vec<(u64, Update)> {
        let updates = self.updates.lock();
        let now = Instant::now();
        let mut size_bytes = 0;
        let mut due: Vec<_> = updates.iter().filter(|(_, update)| update.due_at <= now).collect();
        due.sort_unstable_by_key(|(_, update)| update.due_at);
        let fitting = due.into_iter().take_while(|(_, update)| {
            size_bytes += update.id.len() + ROW_OVERHEAD_BYTES;
            size_bytes <= PASS_BYTES_MAX
        });
        fitting.map(|(uid, update)| (*uid, update.clone())).collect()
    }

    async fn save(&self, master: &MasterContext) -> Result<(), StoreError> {
        let due = self.due();
        if due.is_empty() {
            return Ok(());
        }
        transact(master, &caller(), |tx| {
            for (uid, update) in &due {
                if let Some(stream) = tx.get::<Stream>(&update.id)?.filter(|stream| stream.uid == *uid) {
                    tx.put(&Stream {
                        activity: Some(update.activity.merge(stream.activity)),
                        ..stream.value
                    })?;
                }
            }
            Ok::<_, StoreError>(())
        })
        .await?;
        let mut updates = self.updates.lock();
        for (uid, saved) in due {
            if let Some(newer) = updates.remove(&uid).filter(|update| update.activity != saved.activity) {
                updates.insert(uid, Update { due_at: Instant::now() + DELAY, ..newer });
            }
        }
        Ok(())
    }
}

/// Stores the activity of a batch at once if its automatic stream has long been silent. [`super::upkeep`] would
/// otherwise mistake the stream for empty, and delete it with the batch.
pub(crate) async fn save_if_stale(
    master: &MasterContext,
    stream: &Stream,
    activity: Activity,
) -> Result<(), Error> {
    if !stream.is_automatic || activity.last_ingested_at_ms <= stream.active_at_ms() + LAG_MS_MAX {
        return Ok(());
    }
    transact(master, &caller(), |tx| {
        let missing = || Error::new(code::RESOURCE_NOT_FOUND, "The specified log stream does not exist.");
        let current = tx.get::<Stream>(&stream.id())?.filter(|current| current.uid == stream.uid);
        let current = current.ok_or_else(missing)?.value;
        Ok(tx.put(&Stream { activity: Some(activity.merge(current.activity)), ..current })?)
    })
    .await
}

pub(crate) async fn run(master: MasterContext) -> Infallible {
    let unsaved = master.local::<Unsaved>();
    loop {
        while unsaved.updates.lock().is_empty() {
            unsaved.added.notified().await;
        }
        sleep(PASS_INTERVAL).await;
        if let Err(error) = unsaved.save(&master).await {
            tracing::warn!(%error, "failed to store the activity of log streams; retrying");
        }
    }
}
