//! Deletes finished commands after 30 days, or earlier to stay within the budget.

use barque_context::{Caller, Consistency, MasterContext};
use barque_service_kit::control::{
    self, EVERYTHING, Event, Leader, PassResult, Reconciler, State, Timestamp, decodable,
};
use barque_service_kit::{Resource, StoreError, View, read, transact};

use crate::stored::{Command, Usage};

/// The size above which output is no longer stored. Quotas bound everything else that a command stores.
pub(super) const BUDGET_BYTES: u64 = 64 << 20;
/// The size that a command and each of its invocations count, besides the arguments and the output.
pub(crate) const ROW_BYTES: u64 = 2 << 10;
/// The size at which clean-up starts, early enough that new output fits.
const HIGH_WATER_BYTES: u64 = 56 << 20;
/// The size at which clean-up stops. The gap keeps its scans rare.
const LOW_WATER_BYTES: u64 = 48 << 20;
const RETENTION_MS: u64 = 30 * 24 * 60 * 60 * 1000;
/// Maximum number of commands and invocations that one transaction deletes, besides its first command.
const BATCH_ROWS_MAX: i32 = 500;
const EXPIRY_INTERVAL_MS: u64 = 10 * 60_000;

pub(crate) struct Retention(pub(crate) MasterContext);

impl Reconciler for Retention {
    type Key = &'static str;
    /// When to look for expired commands next.
    type Memory = Timestamp;

    fn name(&self) -> &'static str {
        "command-retention"
    }

    fn all(&self, _: &State) -> Vec<Self::Key> {
        vec![EVERYTHING]
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Self::Key> {
        control::changed(events, &[Command::KIND, Usage::KIND]).map(|_| EVERYTHING).collect()
    }

    async fn reconcile(&self, leader: &Leader, _: &Self::Key, due_at: &mut Timestamp) -> PassResult {
        let is_due = *due_at <= leader.now();
        clean_up(&self.0, &super::caller(), is_due).await?;

        if is_due {
            *due_at = leader.now().plus_ms(EXPIRY_INTERVAL_MS);
        }
        Ok(leader.replica.with_state(|state| state.store().count(Command::KIND) > 0).then_some(*due_at))
    }
}

pub(super) fn used_bytes(view: &View<'_>) -> Result<u64, StoreError> {
    Ok(view.get::<Usage>(&Usage::default().id())?.map_or(0, |usage| usage.size_bytes))
}

/// Deletes the oldest commands if space is short. With `is_due`, deletes expired commands in any case.
async fn clean_up(master: &MasterContext, caller: &Caller, is_due: bool) -> Result<(), StoreError> {
    let mut obsolete = read(master, Consistency::Stale, |view| select(view, is_due)).await?;
    while !obsolete.is_empty() {
        let mut rows = 0;
        let fitting = obsolete.iter().take_while(|command| {
            rows += 1 + command.target_count;
            rows <= BATCH_ROWS_MAX
        });
        let count = fitting.count().max(1);
        let batch: Vec<Command> = obsolete.drain(..count).collect();
        transact(master, caller, |tx| {
            let mut size_bytes = used_bytes(tx)?;
            for command in &batch {
                if tx.delete::<Command>(&command.command_id)? {
                    size_bytes = size_bytes.saturating_sub(command.size_bytes);
                }
            }
            tx.put(&Usage { size_bytes })
        })
        .await?;
    }
    Ok(())
}

/// Returns the commands to delete, oldest first.
fn select(view: &View<'_>, is_due: bool) -> Result<Vec<Command>, StoreError> {
    let mut size_bytes = used_bytes(view)?;
    let is_short = size_bytes > HIGH_WATER_BYTES;
    if !is_short && !is_due {
        return Ok(Vec::new());
    }
    let newest_first: Vec<_> = view.list::<Command>("", None).filter_map(decodable).collect();
    let finished =
        newest_first.into_iter().rev().map(|each| each.value).filter(|each| each.state().is_final());
    let obsolete = finished.take_while(|command| {
        let needs_space = is_short && size_bytes > LOW_WATER_BYTES;
        size_bytes = size_bytes.saturating_sub(command.size_bytes);
        needs_space || command.requested_at_ms.saturating_add(RETENTION_MS) <= view.now().0
    });
    Ok(obsolete.collect())
}
