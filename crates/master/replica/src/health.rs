//! The health of the installation, as any master can report it from memory.

mod instances;

use crate::alarms::{AlarmKind, HealthAlarm};
use crate::replica::Replica;
use barque_consensus::MemberHealth;
use std::collections::{BTreeMap, BTreeSet};

/// The kind of the rows in the embedded blob store's catalog.
pub const BLOB_KIND: &str = "blobs:object";

/// A member that lacks more committed entries is lagging. Heavy load alone leaves a member a few batches
/// behind.
const LAG_ENTRIES_MAX: u64 = 10_000;
/// The alarms with which a master cannot stand in for another.
const FAULTS: [AlarmKind; 4] =
    [AlarmKind::MasterUnreachable, AlarmKind::MasterLagging, AlarmKind::DiskFull, AlarmKind::DiskStalled];

/// The health of the installation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// Whether this master is in contact with a leader that has a quorum.
    pub has_quorum: bool,
    /// Number of further voters that can fail before the quorum is lost.
    pub failure_tolerance: u32,
    /// Reachability and lag by node ID.
    pub members: BTreeMap<u64, MemberHealth>,
    /// By node ID, why a member does not count towards the failure tolerance.
    pub faults: BTreeMap<u64, String>,
    /// The active alarms, most severe first. Duplicate agents are tracked by `barque-dispatcher` instead.
    pub alarms: Vec<HealthAlarm>,
}

impl Replica {
    /// Returns the health of the installation without waiting, even if there is no leader.
    #[must_use]
    pub fn health(&self) -> Health {
        let consensus = self.consensus();
        let status = consensus.status();
        let members = consensus.member_health();
        let readiness = consensus.readiness();
        let mut alarms = self.alarms().all();
        if readiness.is_ok() {
            let now = self.now();
            alarms.extend(self.with_state(|state| instances::alarms(state, now)));
        }

        let mut raise = |kind, master: &str, message| alarms.push(HealthAlarm::new(kind, master, message));
        if let Err(cause) = readiness {
            let name = consensus.name().unwrap_or_else(|| "this master".to_owned());
            raise(AlarmKind::NoQuorum, &name, format!("no quorum: {name} cannot serve because {cause}"));
        }
        for (id, node) in &status.members {
            let (Some(member), name) = (members.get(id), &node.name) else { continue };
            if !member.is_reachable {
                raise(AlarmKind::MasterUnreachable, name, format!("master {name} is unreachable"));
            } else if node.is_rejoining {
                let message = format!("master {name} is rebuilding its data and does not vote");
                raise(AlarmKind::MasterLagging, name, message);
            } else if member.lag_entries > LAG_ENTRIES_MAX {
                let message = format!("master {name} is {} log entries behind", member.lag_entries);
                raise(AlarmKind::MasterLagging, name, message);
            }
        }
        for (id, ahead_ms) in self.clock_skews_ms() {
            let Some(node) = status.members.get(&id) else { continue };
            let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
            let message = format!(
                "the clock of {} is {} s {direction} the majority's",
                node.name,
                ahead_ms.abs() / 1000
            );
            raise(AlarmKind::ClockSkew, &node.name, message);
        }
        for (name, message) in self.disk_shortages_by_name() {
            raise(AlarmKind::DiskFull, &name, message);
        }
        let has_quorum = readiness.is_ok();

        let needs_blobs = self.with_state(|state| state.store().count(BLOB_KIND) > 0);
        let mut faults = BTreeMap::new();
        for (id, node) in &status.members {
            let lacks_blobs = needs_blobs && members.get(id).is_some_and(|member| !member.has_blobs);
            faults.extend(fault_of(&node.name, lacks_blobs, &mut alarms).map(|fault| (*id, fault)));
        }
        alarms.sort();

        let failure_tolerance = if has_quorum { failure_tolerance(&status.voters, &faults) } else { 0 };
        Health { has_quorum, failure_tolerance, members, faults, alarms }
    }
}

/// Returns why a master cannot stand in for another, and makes sure that an alarm says so.
fn fault_of(master: &str, lacks_blobs: bool, alarms: &mut Vec<HealthAlarm>) -> Option<String> {
    // A master also raises `BlobsDegraded` for objects that no master has, which is not a fault of its own.
    let is_fault = |kind| FAULTS.contains(&kind) || lacks_blobs && kind == AlarmKind::BlobsDegraded;
    if let Some(alarm) = alarms.iter().filter(|alarm| alarm.master == master && is_fault(alarm.kind)).min() {
        return Some(alarm.message.clone());
    }

    // The master's own alarm takes seconds to arrive, and its absence must not count as a confirmation.
    let message =
        lacks_blobs.then(|| format!("master {master} has not confirmed that it holds the blobs"))?;
    alarms.push(HealthAlarm::new(AlarmKind::BlobsDegraded, master, message.clone()));
    Some(message)
}

fn failure_tolerance(voters: &BTreeSet<u64>, faults: &BTreeMap<u64, String>) -> u32 {
    let healthy = voters.iter().filter(|id| !faults.contains_key(id)).count();
    u32::try_from(healthy.saturating_sub(voters.len() / 2 + 1)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one letter per member: a healthy `v`oter, a `d`ead voter or a healthy `l`earner.
    fn tolerance(letters: &str) -> u32 {
        let members = || (0_u64..).zip(letters.chars());
        let dead = members().filter(|(_, letter)| *letter == 'd');
        let voters = members().filter(|(_, letter)| *letter != 'l').map(|(id, _)| id).collect();
        failure_tolerance(&voters, &dead.map(|(id, _)| (id, String::new())).collect())
    }

    #[test]
    fn failure_tolerance_counts_only_healthy_voters() {
        let clusters = ["v", "vv", "vvv", "vvd", "vdd", "vvdl", "vvvv", "vvvvv", "vvvvd"];
        assert_eq!(clusters.map(tolerance), [0, 0, 1, 0, 0, 0, 1, 2, 1]);
    }
}
