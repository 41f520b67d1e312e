//! Restarts a master on an empty disk or on an old copy of its disk. Only one master is affected at a time,
//! until it has caught up and votes again.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use barque_model::Family;

use super::{Event, World};
use crate::snapshots::files;

/// How long some masters lag before another loses its disk.
const LAG_MS: u64 = 2000;
/// How long the up-to-date masters then stay off. Long enough for the rest to elect a leader, if they can.
const POWER_OFF_MS: u64 = 5000;
/// How long a master stays off for a rollback.
const ROLLBACK_MS: u64 = 4000;

/// The disk fault in progress, and the copy that a rollback restores.
#[derive(Debug, Default)]
pub(super) struct Disks {
    fault: Option<Fault>,
    /// The master and directory ID from which the copy was made.
    copy: Option<(u64, u64)>,
}

#[derive(Debug)]
enum Fault {
    LossPlanned,
    /// The master is off, and is rolled back as soon as that cannot lose a write.
    RollbackPlanned {
        master: u64,
        requested: BTreeMap<Family, u32>,
    },
    /// The master must apply this index and become a voter again.
    Recovering {
        master: u64,
        index: u64,
    },
}

impl Disks {
    pub(super) const fn are_intact(&self) -> bool {
        self.fault.is_none()
    }

    pub(super) fn cancel_planned_loss(&mut self) {
        self.fault.take_if(|fault| matches!(fault, Fault::LossPlanned));
    }
}

impl World {
    /// Returns whether every master is a voter, so that the cluster can tolerate losing one disk.
    pub(crate) fn can_replace_disk(&self) -> bool {
        self.can_change_masters() && self.masters.keys().all(|id| self.oracle.voting_directory(*id).is_some())
    }

    /// Plans a disk loss. Half of the time it arranges the worst case: the master and the lagging masters
    /// form a majority while all others are off.
    pub(crate) fn plan_disk_loss(&mut self, master: u64) {
        self.disks.fault = Some(Fault::LossPlanned);
        if self.random.chance(500) {
            return self.lose_disk(master, &[]);
        }
        let mut behind: Vec<u64> = self.masters.keys().copied().filter(|id| *id != master).collect();
        let up_to_date = behind.split_off(behind.len() / 2);
        for id in behind {
            self.isolate(id, LAG_MS);
        }
        self.schedule(LAG_MS - 100, Event::LoseDisk(master, up_to_date));
    }

    pub(super) fn lose_disk(&mut self, master: u64, others: &[u64]) {
        for id in others {
            self.lose_power(*id, POWER_OFF_MS);
        }
        let outage_ms = 50 << self.random.below(5);
        self.lose_power(master, outage_ms);
        // An earlier killed process may have left writes that the disk still tracks.
        let flushed = self.masters[&master].disk.switch_off(&mut self.random);
        self.check(flushed.map(drop));
        self.replace_disk(master, None);
    }

    /// Copies a master's disk, or plans to restore an earlier copy.
    pub(crate) fn plan_rollback(&mut self, candidate: u64) {
        // A copy whose directory ID has since been replaced is rejected outright, so it would not test a
        // rollback.
        let is_usable = |(master, id): &(u64, u64)| {
            self.masters.contains_key(master) && self.oracle.voting_directory(*master) == Some(*id)
        };
        let copied = self.disks.copy.filter(is_usable).map(|(master, _)| master);
        let master = copied.unwrap_or(candidate);
        if !self.running.contains(&master) {
            return;
        }
        if copied.is_some() {
            self.lose_power(master, ROLLBACK_MS);
            self.disks.fault = Some(Fault::RollbackPlanned { master, requested: self.oracle.requested() });
        } else {
            self.lose_power(master, 50);
            self.check(copy(&self.masters[&master].dir.join("raft"), &self.copy_dir()));
            self.disks.copy = self.oracle.voting_directory(master).map(|id| (master, id));
        }
    }

    pub(super) fn advance_disk_fault(&mut self) {
        match &self.disks.fault {
            Some(Fault::RollbackPlanned { master, .. }) if self.running.contains(master) => {
                self.disks.fault = None
            }
            Some(Fault::RollbackPlanned { master, requested }) if self.is_redundant(*master, requested) => {
                let master = *master;
                self.disks.copy = None;
                self.count("master restored from an older disk");
                self.replace_disk(master, Some(self.copy_dir()));
            }
            Some(Fault::Recovering { master, index })
                if self.oracle.has_applied(*master, *index)
                    && self.oracle.voting_directory(*master).is_some() =>
            {
                self.disks.fault = None;
            }
            Some(_) | None => {}
        }
    }

    /// Returns whether all other masters have applied a write requested after this one stopped, and therefore
    /// everything that it helped to commit. An earlier rollback can lose writes undetectably; see
    /// `deploy/docs/runbooks/master-disk-loss.md`.
    fn is_redundant(&self, master: u64, requested: &BTreeMap<Family, u32>) -> bool {
        let is_later = |(family, revision): &(Family, u32)| {
            requested.get(family).is_some_and(|before| revision > before)
        };
        let newest = self.oracle.newest_index();
        self.oracle.acknowledged_revisions().iter().any(is_later)
            && self.masters.keys().all(|id| *id == master || self.oracle.has_applied(*id, newest))
    }

    fn replace_disk(&mut self, master: u64, copy: Option<PathBuf>) {
        self.trace(format_args!(
            "the disk of master {master} is {}",
            if copy.is_some() { "rolled back" } else { "empty" }
        ));
        self.oracle.disk_replaced(master, copy.is_some());
        self.disks.fault = Some(Fault::Recovering { master, index: self.oracle.newest_index() });
        let raft = self.masters[&master].dir.join("raft");
        // Moved rather than deleted, because `snapshots` tracks files by inode and inode reuse is not
        // deterministic.
        self.scheduled += 1;
        let moved = fs::rename(&raft, self.dir.join(format!("lost-{}", self.scheduled)));
        self.check(moved.and_then(|()| copy.map_or(Ok(()), |copy| fs::rename(copy, &raft))));
    }

    fn copy_dir(&self) -> PathBuf {
        self.dir.join("copy")
    }

    fn check(&self, result: io::Result<()>) {
        if let Err(error) = result {
            self.oracle.violate("the simulator itself does not fail", error.to_string());
        }
    }
}

/// Copies a Raft directory and syncs the copy, so that it survives a later power loss.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    for part in ["log", "snapshot"] {
        let dir = to.join(part);
        fs::create_dir_all(&dir)?;
        for file in files(&from.join(part))? {
            let copied = dir.join(file.file_name().unwrap_or_default());
            fs::copy(&file, &copied)?;
            File::open(copied)?.sync_all()?;
        }
        File::open(dir)?.sync_all()?;
    }
    fs::copy(from.join("node.json"), to.join("node.json")).map(drop)
}
