//! Stores a batch of events, and passes it to the filters and the export.

use barque_chunks::{ChunkError, Record};
use barque_context::{Consistency, MasterContext};
use barque_service_kit::{Code, Error, read};
use parking_lot::Mutex;
use prost::Message as _;
use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

use crate::event::{EventId, Input};
use crate::status::{Counter, count, report};
use crate::stored::{Activity, Events, Group, Stream};
use crate::stream::activity::{Unsaved, save_if_stale};
use crate::{DAY_MS, HOUR_MS, LOGS, export, filter};

/// The default rate at which one master accepts events for one group.
const GROUP_MIB_PER_S: u32 = 16;
/// How far a group may run ahead of its rate.
const BURST: Duration = Duration::from_secs(4);
const EVENTS_MAX: usize = 10_000;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// What each event adds to the size of a batch.
pub(crate) const EVENT_OVERHEAD_BYTES: usize = 26;
/// The number of tracked groups at which those that are within their rate are forgotten.
const TRACKED_GROUPS_MAX: usize = 50_000;

/// The stream that receives a batch.
pub(crate) struct Destination {
    pub(crate) group: Group,
    pub(crate) stream: Stream,
    pub(crate) now_ms: u64,
    has_filters: bool,
}

/// Stored events.
pub(crate) struct Appended {
    pub(crate) group: Group,
    pub(crate) events: Events,
    start_ms: u64,
}

impl Appended {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (EventId, &str)> {
        self.events.iter(self.start_ms)
    }

    /// Returns the approximate size in memory.
    pub(crate) fn size_bytes(&self) -> usize {
        let names_bytes = self.group.name.len() + self.events.stream.len();
        size_of::<Self>() + names_bytes + self.events.text.len() + self.events.len() * EVENT_OVERHEAD_BYTES
    }
}

struct Rates {
    mib_per_s: u32,
    /// The time up to which each group has used its rate.
    used_until: HashMap<String, Instant>,
}

impl Default for Rates {
    fn default() -> Self {
        Self { mib_per_s: GROUP_MIB_PER_S, used_until: HashMap::new() }
    }
}

impl Rates {
    fn take(&mut self, group: &Group, size_bytes: usize) -> Result<(), Error> {
        let now = Instant::now();
        let mib_per_s = self.mib_per_s;
        if self.used_until.len() >= TRACKED_GROUPS_MAX {
            self.used_until.retain(|_, until| *until > now);
        }
        let used_until = self.used_until.entry(group.uid.clone()).or_insert(now);
        let cost = Duration::from_secs(size_bytes as u64) / (1 << 20) / mib_per_s;
        let until = now.max(*used_until) + cost;
        if until > now + BURST {
            let message =
                format!("Rate exceeded: a master accepts {mib_per_s} MiB per second for each log group.");
            return Err(Error::new(Code::Throttled, message));
        }
        *used_until = until;
        Ok(())
    }
}

/// Sets the rate at which this master accepts events for one group. `None` selects the default.
pub fn set_group_rate(master: &MasterContext, mib_per_s: Option<NonZeroU32>) {
    master.local::<Mutex<Rates>>().lock().mib_per_s = mib_per_s.map_or(GROUP_MIB_PER_S, NonZeroU32::get);
}

fn size_bytes(inputs: &[Input<'_>]) -> usize {
    inputs.iter().map(|input| input.message.len() + EVENT_OVERHEAD_BYTES).sum()
}

/// Checks AWS's limits on a batch.
pub(crate) fn check_size(inputs: &[Input<'_>]) -> Result<(), Error> {
    let size_bytes = size_bytes(inputs);
    if size_bytes > BATCH_BYTES_MAX || inputs.len() > EVENTS_MAX {
        return Err(Error::invalid(format!(
            "Upload too large: {} events of {size_bytes} bytes exceed the limit of {EVENTS_MAX} events and \
             {BATCH_BYTES_MAX} bytes.",
            inputs.len()
        )));
    }
    Ok(())
}

impl Destination {
    pub(crate) async fn find(master: &MasterContext, group: &str, stream: &str) -> Result<Self, Error> {
        read(master, Consistency::Linearizable, |view| {
            let group = Group::find(view, group)?;
            let stream = Stream::find(view, &group, stream)?;
            let has_filters = filter::exists(view, &group);
            Ok(Self { group, stream, has_filters, now_ms: view.now().0 })
        })
        .await
    }

    pub(crate) fn is_too_old(&self, input: &Input<'_>) -> bool {
        input.timestamp_ms < self.now_ms.saturating_sub(14 * DAY_MS)
    }

    pub(crate) fn is_expired(&self, input: &Input<'_>) -> bool {
        input.timestamp_ms < self.group.expires_before_ms(self.now_ms)
    }

    pub(crate) fn is_too_new(&self, input: &Input<'_>) -> bool {
        input.timestamp_ms > self.now_ms + 2 * HOUR_MS
    }

    /// Stores the events whose timestamps are acceptable.
    pub(crate) async fn append(
        self,
        master: &MasterContext,
        source: u64,
        mut inputs: Vec<Input<'_>>,
    ) -> Result<(), Error> {
        let offered = inputs.len();
        let name = &self.group.name;
        inputs.retain(|input| !self.is_too_old(input) && !self.is_expired(input) && !self.is_too_new(input));
        report(
            master,
            Counter::Rejected,
            offered - inputs.len(),
            name,
            "their timestamps are too old or too new",
        );
        let times = inputs.iter().map(|input| input.timestamp_ms);
        let Some((start_ms, end_ms)) = times.clone().min().zip(times.max()) else { return Ok(()) };
        let events = Events {
            stream: self.stream.name.clone(),
            ingested_at_ms: self.now_ms,
            source,
            ..Events::default()
        };
        let events = events.with(start_ms, &inputs);
        let partition = self.group.uid.clone();
        let data = events.encode_to_vec().into();
        let record = Record { partition, key: self.stream.uid, start_ms, end_ms, data };
        self.store(master, record, size_bytes(&inputs)).await.inspect_err(|error| {
            if error.code == Code::Throttled {
                report(master, Counter::Throttled, inputs.len(), name, &error.message);
            }
        })?;
        count(master, Counter::Stored, inputs.len());
        let activity = Activity {
            first_event_at_ms: start_ms,
            last_event_at_ms: end_ms,
            last_ingested_at_ms: self.now_ms,
        };
        save_if_stale(master, &self.stream, activity).await?;
        master.local::<Unsaved>().add(&self.stream, activity);
        let appended = Arc::new(Appended { group: self.group, events, start_ms });
        export::offer(master, &appended);
        if self.has_filters {
            master.local::<filter::Backlog>().0.push(appended);
        }
        Ok(())
    }

    async fn store(&self, master: &MasterContext, record: Record, size_bytes: usize) -> Result<(), Error> {
        // Alarms depend on metric filters, so senders wait for them.
        if self.has_filters && master.local::<filter::Backlog>().0.is_full() {
            return Err(ChunkError::Throttled.into());
        }
        master.local::<Mutex<Rates>>().lock().take(&self.group, size_bytes)?;
        Ok(LOGS.append(master, vec![record]).await?)
    }
}
