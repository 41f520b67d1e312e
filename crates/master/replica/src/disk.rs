//! Room on the masters' disks. One that has little left raises an alarm that all of them hear, and while it lasts nothing
//! new is taken: each entry of the log goes to every disk. What frees room, what agents report and what keeps running
//! services whole goes on.

use barque_state::command::{ServiceChanges, UpdateService};
use barque_state::{Command, State};
use barque_storage::{Reserve, Space};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// How often a master looks at its disk.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// What another master said of its disk counts for so long: one that is gone must not stop the others for ever.
const HEARSAY_KEPT: Duration = Duration::from_secs(10);
/// More than this is enough, however large the disk: a log, two snapshots and the archive of a large installation.
const ENOUGH_BYTES: u64 = 4 << 30;

/// With less free the disk of a master is nearly full, whose limit is so many percent.
#[must_use]
pub fn free_bytes_min(total_bytes: u64, free_percent_min: u64) -> u64 {
    (total_bytes / 100).saturating_mul(free_percent_min).min(ENOUGH_BYTES)
}

/// A master whose disk is nearly full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskShortage {
    /// Its Raft id.
    pub node_id: u64,
    /// What is left.
    pub free_bytes: u64,
    /// What the disk has in all.
    pub total_bytes: u64,
}

/// What this master knows of all disks.
#[derive(Debug)]
pub struct Disks {
    node_id: u64,
    /// An alarm is raised while less than this is free.
    free_percent_min: u64,
    known: Mutex<BTreeMap<u64, (Instant, DiskShortage)>>,
    short: watch::Sender<bool>,
}

impl Disks {
    pub(crate) fn new(node_id: u64, free_percent_min: u32) -> Self {
        Self {
            node_id,
            free_percent_min: free_percent_min.into(),
            known: Mutex::default(),
            short: watch::Sender::new(false),
        }
    }

    /// Begins to look at the disk of a data directory, until nobody holds this any more.
    pub(crate) fn look_at(self: &Arc<Self>, reserve: Reserve) -> std::io::Result<()> {
        let weak = Arc::downgrade(self);
        std::thread::Builder::new().name("disk".to_owned()).spawn(move || look(&weak, &reserve)).map(drop)
    }

    /// The shortage of this master, if it has one.
    #[must_use]
    pub fn own(&self) -> Option<DiskShortage> {
        self.known.lock().get(&self.node_id).map(|(_, shortage)| *shortage)
    }

    /// All shortages known here, in order of the masters' ids.
    #[must_use]
    pub fn shortages(&self) -> Vec<DiskShortage> {
        self.known.lock().values().map(|(_, shortage)| *shortage).collect()
    }

    /// Whether there is any, as it changes.
    #[must_use]
    pub fn is_short(&self) -> watch::Receiver<bool> {
        self.short.subscribe()
    }

    /// Another master says how its disk is.
    pub fn hear(&self, node_id: u64, shortage: Option<DiskShortage>) {
        if node_id != self.node_id {
            self.note(node_id, shortage);
        }
    }

    fn note(&self, node_id: u64, shortage: Option<DiskShortage>) {
        let mut known = self.known.lock();
        match shortage {
            Some(shortage) => drop(known.insert(node_id, (Instant::now(), shortage))),
            None => drop(known.remove(&node_id)),
        }
        known.retain(|id, (at, _)| *id == self.node_id || at.elapsed() < HEARSAY_KEPT);
        let is_short = !known.is_empty();
        self.short.send_if_modified(|short| std::mem::replace(short, is_short) != is_short);
    }

    /// Judges the own disk. Once short, it needs a quarter more than the limit to be well again, so that it does not
    /// change its mind each second.
    fn judge(&self, space: Space) -> bool {
        let limit = free_bytes_min(space.total_bytes, self.free_percent_min);
        let was_short = self.own().is_some();
        let is_short = space.free_bytes < if was_short { limit + limit / 4 } else { limit };
        let Space { free_bytes, total_bytes } = space;
        let shortage = DiskShortage { node_id: self.node_id, free_bytes, total_bytes };
        self.note(self.node_id, is_short.then_some(shortage));
        match (was_short, is_short) {
            (false, true) => {
                tracing::error!(free_bytes, total_bytes, "the disk is nearly full: nothing new is taken");
            }
            (true, false) => tracing::info!(free_bytes, total_bytes, "the disk has room again"),
            (true, true) | (false, false) => {}
        }
        is_short
    }
}

fn look(disks: &Weak<Disks>, reserve: &Reserve) {
    while let Some(disks) = disks.upgrade() {
        let looked = reserve.space().and_then(|space| {
            let is_short = disks.judge(space);
            if is_short { Ok(()) } else { reserve.fill() }
        });
        if let Err(error) = looked {
            tracing::debug!(%error, "the disk cannot be looked at, or gives no reserve");
        }
        drop(disks);
        std::thread::sleep(LOOK_EVERY);
    }
}

/// Whether a command may be proposed though a disk is nearly full: what masters and agents do by themselves, and what
/// takes something away.
pub(crate) fn goes_on(state: &State, principal: &str, command: &Command) -> bool {
    principal.starts_with("barque:")
        || matches!(
            command,
            Command::DeleteCluster(_)
                | Command::DeregisterTaskDefinition(_)
                | Command::DeleteTaskDefinition(_)
                | Command::SetInstanceStatus(_)
                | Command::DeregisterInstance(_)
                | Command::StopTasks(_)
                | Command::ForgetStoppedTasks(_)
                | Command::DeleteService(_)
                | Command::DeleteUser(_)
                | Command::DeleteAccessKey(_)
                | Command::SetAccessKeyStatus(_)
                | Command::ChangeUserPolicies(_)
                | Command::DeletePolicy(_)
                | Command::RevokeIdentity(_)
        )
        || matches!(command, Command::UpdateService(update) if scales_in(state, update))
}

fn scales_in(state: &State, UpdateService { key, changes, .. }: &UpdateService) -> bool {
    let Some(desired_count) = changes.desired_count else { return false };
    let only_count = ServiceChanges { desired_count: Some(desired_count), ..ServiceChanges::default() };
    *changes == only_count && state.service(key).is_some_and(|service| desired_count < service.desired_count)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disks() -> Disks {
        Disks::new(1, 10)
    }

    /// Judges one disk of so many MiB as its free room changes: `!` for an alarm.
    fn judge(total_mib: u64, free_mib: &[u64]) -> String {
        let disks = disks();
        let space = |free: &u64| Space { free_bytes: free << 20, total_bytes: total_mib << 20 };
        free_mib.iter().map(|free| if disks.judge(space(free)) { '!' } else { '.' }).collect()
    }

    #[test]
    fn the_alarm_ends_only_with_some_room_to_spare() {
        assert_eq!(judge(1000, &[500, 100, 99, 101, 124, 126, 101]), "..!!!..");
    }

    #[test]
    fn some_gigabytes_are_enough_on_any_disk() {
        assert_eq!(judge(1 << 20, &[5000, 4000]), ".!");
    }

    #[test]
    fn the_alarm_of_one_master_is_that_of_all() {
        let disks = disks();
        let is_short = disks.is_short();
        disks.hear(2, Some(DiskShortage { node_id: 2, free_bytes: 1, total_bytes: 100 }));
        assert!(*is_short.borrow() && disks.own().is_none());
        disks.hear(2, None);
        assert!(!*is_short.borrow());
    }
}
