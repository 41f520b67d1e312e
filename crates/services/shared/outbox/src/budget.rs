//! Bounds what the queues keep in the blob store, which they share with images and logs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use barque_context::{Consistency, MasterContext};
use barque_replica::AlarmKind;
use barque_service_kit::control::skip_undecodable;
use barque_service_kit::{StoreError, View, read};

use crate::delivery::is_full;
use crate::payload::INLINE_BYTES_MAX;
use crate::stored::Delivery;

/// The index, with a single value, of the deliveries whose payloads are in the blob store.
pub(crate) const LARGE_INDEX: &str = "large";
/// The largest budget. It also bounds the number of rows that an admission reads.
const BUDGET_BYTES_MAX: u64 = 128 << 20;

struct Budget(AtomicU64);

impl Default for Budget {
    fn default() -> Self {
        Self(AtomicU64::new(BUDGET_BYTES_MAX))
    }
}

/// Sets the size of all payloads in the blob store beyond which this master admits no more. It is capped at 128 MiB.
pub fn set_budget(master: &MasterContext, budget_bytes: u64) {
    master.local::<Budget>().0.store(budget_bytes.min(BUDGET_BYTES_MAX), Relaxed);
}

/// Returns whether a queue has room for a payload, and raises an alarm otherwise. Call it before
/// [`Payload::store`](crate::Payload::store). Concurrent calls can exceed the budget by their own payloads.
///
/// # Errors
///
/// Returns an error if the queues cannot be read.
pub async fn admit(master: &MasterContext, queue: &str, size_bytes: usize) -> Result<bool, StoreError> {
    let budget_bytes = master.local::<Budget>().0.load(Relaxed);
    let has_room = read(master, Consistency::Stale, |view| {
        let fits =
            size_bytes <= INLINE_BYTES_MAX || size_bytes as u64 <= room_bytes(view, queue, budget_bytes)?;
        Ok::<_, StoreError>(fits && !is_full(view, queue))
    })
    .await?;

    if !has_room {
        let message = format!("the queue of {queue} was full, so deliveries were refused");
        master.replica().alarms().record_incident(AlarmKind::QueueFull, message);
    }
    Ok(has_room)
}

/// A queue may hold as much as is still free, so the largest one is refused first and always leaves room for others.
fn room_bytes(view: &View<'_>, queue: &str, budget_bytes: u64) -> Result<u64, StoreError> {
    // The targets of one event share a blob.
    let mut blobs = BTreeMap::new();
    let mut own_bytes = 0;

    for delivery in view.find::<Delivery>(LARGE_INDEX, LARGE_INDEX, None) {
        let Some(delivery) = skip_undecodable(delivery)?.map(|it| it.value) else { continue };
        if delivery.queue == queue {
            own_bytes += delivery.blob_bytes;
        }
        blobs.insert(delivery.blob, delivery.blob_bytes);
    }

    Ok(budget_bytes.saturating_sub(blobs.values().sum::<u64>() + own_bytes))
}
