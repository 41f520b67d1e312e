//! The masters' disks. A master that runs low on space, or whose disk stops responding, raises an alarm on all
//! masters. New work is rejected only while the masters that have space are no quorum. Commands that free space,
//! agent reports and the reconciliation of running services continue even then.

use barque_state::command::{ServiceChanges, UpdateService};
use barque_state::store::Write;
use barque_state::{Command, State, iam};
use barque_storage::{Reserve, Space};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;

/// Interval between checks of the local disk.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between test writes, which find a stalled disk even while the log is idle.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// A disk is stalled once a check has taken this long, which is also when requests time out.
const STALLED_AFTER: Duration = Duration::from_secs(10);
/// How long another master's disk report stays valid, so that a dead master cannot block the others
/// indefinitely.
const REMOTE_REPORT_TTL: Duration = Duration::from_secs(10);
/// Cap on the required free space: enough for the log, two snapshots and the archive of a large installation.
const FREE_BYTES_REQUIRED_MAX: u64 = 4 << 30;

/// Returns the free space below which a master's disk counts as nearly full, given its limit in percent.
#[must_use]
pub fn free_bytes_min(total_bytes: u64, free_percent_min: u64) -> u64 {
    (total_bytes / 100).saturating_mul(free_percent_min).min(FREE_BYTES_REQUIRED_MAX)
}

/// A master whose disk is nearly full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskShortage {
    /// The master's Raft node ID.
    pub node_id: u64,
    /// Free space in bytes.
    pub free_bytes: u64,
    /// Total capacity in bytes.
    pub total_bytes: u64,
}

/// This master's view of all masters' disks.
#[derive(Debug)]
pub struct Disks {
    node_id: u64,
    /// The alarm is raised while less than this percentage is free.
    free_percent_min: u64,
    known: Mutex<BTreeMap<u64, (Instant, DiskShortage)>>,
    short: watch::Sender<bool>,
    /// When the check that is in progress began.
    checking_since: Mutex<Option<Instant>>,
}

impl Disks {
    pub(crate) fn new(node_id: u64, free_percent_min: u32) -> Self {
        Self {
            node_id,
            free_percent_min: free_percent_min.into(),
            known: Mutex::default(),
            short: watch::Sender::new(false),
            checking_since: Mutex::default(),
        }
    }

    /// Starts a thread that monitors the data directory's disk until `self` is dropped.
    pub(crate) fn start_monitor(self: &Arc<Self>, data_dir: PathBuf) -> std::io::Result<()> {
        let weak = Arc::downgrade(self);
        std::thread::Builder::new().name("disk".to_owned()).spawn(move || monitor(&weak, &data_dir)).map(drop)
    }

    /// Returns whether this master's disk has stopped completing writes.
    pub(crate) fn is_stalled(&self) -> bool {
        self.checking_since.lock().is_some_and(|since| since.elapsed() >= STALLED_AFTER)
    }

    /// Returns this master's shortage, if any.
    #[must_use]
    pub fn local_shortage(&self) -> Option<DiskShortage> {
        self.known.lock().get(&self.node_id).map(|(_, shortage)| *shortage)
    }

    /// Returns all known shortages, ordered by node ID.
    #[must_use]
    pub fn shortages(&self) -> Vec<DiskShortage> {
        self.known.lock().values().map(|(_, shortage)| *shortage).collect()
    }

    /// Subscribes to whether any master's disk is nearly full. While one is, the receiver is notified every second.
    #[must_use]
    pub fn watch_shortage(&self) -> watch::Receiver<bool> {
        self.short.subscribe()
    }

    /// Records another master's report about its disk.
    pub fn record_remote(&self, node_id: u64, shortage: Option<DiskShortage>) {
        if node_id != self.node_id {
            self.record(node_id, shortage);
        }
    }

    fn record(&self, node_id: u64, shortage: Option<DiskShortage>) {
        let mut known = self.known.lock();
        match shortage {
            Some(shortage) => drop(known.insert(node_id, (Instant::now(), shortage))),
            None => drop(known.remove(&node_id)),
        }
        known.retain(|id, (at, _)| *id == self.node_id || at.elapsed() < REMOTE_REPORT_TTL);
        let is_short = !known.is_empty();
        self.short.send_if_modified(|short| std::mem::replace(short, is_short) || is_short);
    }

    /// Updates the alarm for the local disk and returns whether it is raised. It clears only at 25% above the
    /// limit, so that it does not flap.
    pub fn evaluate(&self, space: Space) -> bool {
        let limit = free_bytes_min(space.total_bytes, self.free_percent_min);
        let was_short = self.local_shortage().is_some();
        let is_short = space.free_bytes < if was_short { limit + limit / 4 } else { limit };
        let Space { free_bytes, total_bytes } = space;
        let shortage = DiskShortage { node_id: self.node_id, free_bytes, total_bytes };
        self.record(self.node_id, is_short.then_some(shortage));
        match (was_short, is_short) {
            (false, true) => {
                tracing::error!(free_bytes, total_bytes, "the disk is nearly full");
            }
            (true, false) => tracing::info!(free_bytes, total_bytes, "the disk has enough free space again"),
            (true, true) | (false, false) => {}
        }
        is_short
    }
}

fn monitor(disks: &Weak<Disks>, data_dir: &Path) {
    let reserve = Reserve::for_data_dir(data_dir);
    let mut probed_at = Instant::now();

    while let Some(disks) = disks.upgrade() {
        *disks.checking_since.lock() = Some(Instant::now());

        let result = reserve.space().and_then(|space| {
            let is_short = disks.evaluate(space);
            if is_short { Ok(()) } else { reserve.fill() }
        });
        let probed = if probed_at.elapsed() >= PROBE_INTERVAL {
            probed_at = Instant::now();
            probe(data_dir)
        } else {
            Ok(())
        };
        if let Err(error) = result.and(probed) {
            tracing::debug!(%error, "failed to check the disk or allocate its reserve");
        }

        *disks.checking_since.lock() = None;
        drop(disks);
        std::thread::sleep(CHECK_INTERVAL);
    }
}

/// Syncs a write that needs no free space.
fn probe(data_dir: &Path) -> std::io::Result<()> {
    let directory = File::open(data_dir)?;
    directory.set_modified(SystemTime::now())?;
    directory.sync_all()
}

/// Returns whether a command may be proposed while a disk is nearly full: commands from masters and agents,
/// and those that remove something.
pub(crate) fn is_allowed_when_disk_full(state: &State, principal: &str, command: &Command) -> bool {
    let command = command.unconditional();
    principal.starts_with("barque:")
        || matches!(
            command,
            Command::DeleteCluster(_)
                | Command::DeregisterTaskDefinition(_)
                | Command::DeleteTaskDefinition(_)
                | Command::SetInstanceStatus(_)
                | Command::DeregisterInstance(_)
                | Command::StopTasks(_)
                | Command::PurgeStoppedTasks(_)
                | Command::DeleteService(_)
                | Command::RevokeIdentity(_)
        )
        || matches!(command, Command::UpdateService(update) if scales_in(state, update))
        || matches!(command, Command::ChangeNetwork(change) if change.changes.iter().all(removes_network)
            && change.commit.writes.iter().all(|write| removes(state, write)))
        || matches!(command, Command::Commit(commit) if commit.writes.iter().all(|write| removes(state, write)))
}

fn removes_network(change: &barque_state::command::NetworkChange) -> bool {
    use barque_state::command::NetworkChange as Change;
    matches!(change, Change::ChangeRules { allowed, .. } if allowed.is_empty())
        || matches!(
            change,
            Change::DeleteVpc(_)
                | Change::DeleteSubnet(_)
                | Change::DeleteSecurityGroup(_)
                | Change::DeleteInterface(_)
        )
}

/// Updates of IAM's rows count as removals, because they are how a key is deactivated or a policy detached.
fn removes(state: &State, write: &Write) -> bool {
    match write {
        Write::Delete(_) => true,
        Write::Put { row, .. } => {
            row.key.kind.starts_with(iam::KIND_PREFIX) && state.store().get(&row.key).is_some()
        }
    }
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

    /// Evaluates a disk of `total_mib` at each free space value, printing `!` for an alarm.
    fn evaluate(total_mib: u64, free_mib: &[u64]) -> String {
        let disks = disks();
        let space = |free: &u64| Space { free_bytes: free << 20, total_bytes: total_mib << 20 };
        free_mib.iter().map(|free| if disks.evaluate(space(free)) { '!' } else { '.' }).collect()
    }

    #[test]
    fn alarm_clears_with_hysteresis() {
        assert_eq!(evaluate(1000, &[500, 100, 99, 101, 124, 126, 101]), "..!!!..");
    }

    #[test]
    fn required_free_space_is_capped() {
        assert_eq!(evaluate(1 << 20, &[5000, 4000]), ".!");
    }

    #[test]
    fn remote_shortage_raises_alarm() {
        let disks = disks();
        let is_short = disks.watch_shortage();
        disks.record_remote(2, Some(DiskShortage { node_id: 2, free_bytes: 1, total_bytes: 100 }));
        assert!(*is_short.borrow() && disks.local_shortage().is_none());
        disks.record_remote(2, None);
        assert!(!*is_short.borrow());
    }
}
