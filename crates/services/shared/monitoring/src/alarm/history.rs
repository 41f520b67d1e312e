//! The history of all alarms: a ring of the newest items.

use barque_service_kit::{IndexEntry, Resource, StoreError, Transaction};
use serde_json::Value;

use crate::stored::{Alarm, AlarmHistoryCursor, AlarmHistoryItem};

/// The index of items by the name of their alarm.
pub const ALARM_INDEX: &str = "alarm";
/// Number of items that are kept.
const ITEMS_MAX: u64 = 10_000;
/// The size above which an item's data is left out, which is also AWS's limit.
const DATA_BYTES_MAX: usize = 4095;
const CURSOR_ID: &str = "cursor";

/// `HistoryItemType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemType {
    /// The alarm was created, updated or deleted.
    ConfigurationUpdate,
    /// Its state changed.
    StateUpdate,
    /// An action was started.
    Action,
}

impl Resource for AlarmHistoryItem {
    const KIND: &'static str = "cloudwatch:alarm-history-item";

    fn id(&self) -> String {
        item_id(self.sequence)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::new(ALARM_INDEX, &self.alarm_name)]
    }
}

impl Resource for AlarmHistoryCursor {
    const KIND: &'static str = "cloudwatch:alarm-history-cursor";

    fn id(&self) -> String {
        CURSOR_ID.to_owned()
    }
}

fn item_id(sequence: u64) -> String {
    format!("{sequence:020}")
}

/// Adds an item, and removes the oldest if the history is full.
///
/// # Errors
///
/// Returns an error if the store rejects the item.
pub fn add(
    tx: &mut Transaction<'_>,
    alarm: &Alarm,
    item_type: ItemType,
    summary: String,
    data: &Value,
) -> Result<(), StoreError> {
    let sequence = tx.get::<AlarmHistoryCursor>(CURSOR_ID)?.map_or(0, |cursor| cursor.next_sequence);
    if let Some(oldest) = sequence.checked_sub(ITEMS_MAX) {
        tx.delete::<AlarmHistoryItem>(&item_id(oldest))?;
    }
    let item_type = match item_type {
        ItemType::ConfigurationUpdate => "ConfigurationUpdate",
        ItemType::StateUpdate => "StateUpdate",
        ItemType::Action => "Action",
    };
    tx.put(&AlarmHistoryItem {
        alarm_name: alarm.name.clone(),
        sequence,
        at_ms: tx.now().0,
        alarm_type: alarm.type_name().to_owned(),
        item_type: item_type.to_owned(),
        summary,
        data: Some(data.to_string())
            .filter(|data| data.len() <= DATA_BYTES_MAX)
            .unwrap_or_else(|| "{}".to_owned()),
    })?;
    tx.put(&AlarmHistoryCursor { next_sequence: sequence + 1 })
}
