//! The leader's loop that creates scheduled backups, and raises the alarm for overdue ones.
//!
//! The stores say when the last backup was made, so a new leader continues the schedule.

use crate::{BackupSchedule, Progress, Volume};
use barque_context::{Caller, MasterContext, OperationError};
use barque_model::{Timestamp, VolumeKey};
use barque_replica::{AlarmKind, Replica};
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Key, Resource};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PRINCIPAL: &str = "barque:volume-backups";
/// The longest delay after a failure, and between two checks that every master has every backup.
const CHECK_INTERVAL_MS: u64 = 5 * 60_000;
/// A backup is overdue one interval after it became due, or after this time if that is shorter.
const GRACE_MS_MAX: u64 = 60 * 60_000;

/// Why each overdue volume has no current backup.
type Causes = Arc<Mutex<BTreeMap<String, String>>>;

pub(crate) struct Scheduler {
    master: MasterContext,
    causes: Causes,
}

/// What the loop remembers about one schedule.
#[derive(Default)]
pub(crate) struct Memory {
    /// When the backup that is still owed became due, on the wall clock.
    due_at: Option<Timestamp>,
    alarm: Option<Alarm>,
}

/// One volume's part of the alarm. It ends when dropped, and so with the leadership.
struct Alarm {
    replica: Replica,
    causes: Causes,
    volume: String,
}

impl Scheduler {
    pub(crate) fn new(master: MasterContext) -> Self {
        Self { master, causes: Causes::default() }
    }

    /// Creates a backup if one is due. Returns the time until the next one.
    async fn run(
        &self,
        volume: &Volume,
        schedule: &BackupSchedule,
        memory: &mut Memory,
    ) -> Result<u64, OperationError> {
        let interval_ms = u64::from(schedule.interval_s) * 1000;
        let now = self.master.replica().wall_clock();
        let due_at = *memory.due_at.get_or_insert(now);
        let listing = volume.backups()?.synchronize(&schedule.volume, Some(schedule.keep as usize)).await;

        // A backup from a clock that was far ahead must not suspend the schedule.
        let mut next = listing.backups.iter().map(|backup| backup.created_at.plus_ms(interval_ms));
        let due_at = next.find(|at| *at <= now.plus_ms(2 * interval_ms)).unwrap_or(due_at);
        if now < due_at {
            return Ok(due_at.since_ms(now));
        }
        memory.due_at = Some(due_at);

        let mut backup = std::pin::pin!(volume.back_up(true));
        let grace = Duration::from_millis(interval_ms.min(GRACE_MS_MAX));
        if let Ok(created) = tokio::time::timeout(grace, &mut backup).await {
            created?;
        } else {
            self.raise(memory, &schedule.volume, "the backup is still in progress".to_owned());
            backup.await?;
        }
        Ok(now.plus_ms(interval_ms).since_ms(self.master.replica().wall_clock()))
    }

    fn raise(&self, memory: &mut Memory, volume: &str, cause: String) {
        let alarm = memory.alarm.get_or_insert_with(|| Alarm {
            replica: self.master.replica().clone(),
            causes: Arc::clone(&self.causes),
            volume: volume.to_owned(),
        });
        alarm.publish(Some(cause));
    }
}

impl Reconciler for Scheduler {
    type Key = Key;
    type Memory = Memory;

    /// Each backup keeps a core of the leader busy, and buffers up to 100 MiB.
    const CONCURRENCY_MAX: usize = 4;

    fn name(&self) -> &'static str {
        "volume-backups"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<BackupSchedule>(state, "")
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Key> {
        control::changed(events, &[BackupSchedule::KIND]).cloned().collect()
    }

    async fn reconcile(&self, leader: &Leader, row: &Key, memory: &mut Memory) -> PassResult {
        let key = match row.id.split_once('/') {
            Some((cluster, name)) => VolumeKey::Shared { cluster: cluster.parse()?, name: name.to_owned() },
            None => VolumeKey::FileSystem(row.id.clone()),
        };
        let caller = Caller { principal: PRINCIPAL.to_owned() };
        let volume = Volume { master: self.master.clone(), caller, key, progress: Progress::default() };
        let Some(schedule) = volume.schedule().await? else { return Ok(None) };

        let interval_ms = u64::from(schedule.interval_s) * 1000;
        let has_data = volume.find().await?.is_some_and(|record| record.is_provisioned);
        let outcome = if has_data { self.run(&volume, &schedule, memory).await } else { Ok(interval_ms) };

        // A failure is not returned, because the driver's quick retries would pause the volume's tasks each time.
        let delay_ms = outcome.as_ref().map_or(interval_ms, |delay_ms| *delay_ms);
        match outcome {
            Ok(_) => *memory = Memory::default(),
            Err(error) => {
                tracing::error!(volume = schedule.volume, %error, "failed to back up a volume");
                let late_ms = memory.due_at.map_or(0, |at| leader.replica.wall_clock().since_ms(at));
                if late_ms >= interval_ms.min(GRACE_MS_MAX) {
                    self.raise(memory, &schedule.volume, error.message);
                }
            }
        }
        Ok(Some(leader.now().plus_ms(delay_ms.min(CHECK_INTERVAL_MS))))
    }
}

impl Alarm {
    fn publish(&self, cause: Option<String>) {
        let mut causes = self.causes.lock();
        match cause {
            Some(cause) => causes.insert(self.volume.clone(), cause),
            None => causes.remove(&self.volume),
        };

        let message = causes.first_key_value().map(|(volume, cause)| match causes.len() {
            1 => format!("the backup of the volume {volume} is overdue: {cause}"),
            count => format!("the backups of {count} volumes are overdue, such as {volume}: {cause}"),
        });
        self.replica.alarms().set(AlarmKind::VolumeBackupOverdue, message);
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.publish(None);
    }
}
