//! The health of the installation, as any master can report it from memory.

use crate::alarms::{AlarmKind, HealthAlarm};
use crate::replica::Replica;
use barque_consensus::MemberHealth;
use barque_model::InstanceStatus;
use barque_state::State;
use std::collections::{BTreeMap, BTreeSet};

/// A member that lacks more committed entries is lagging. Heavy load alone leaves a member a few batches
/// behind.
const LAG_ENTRIES_MAX: u64 = 10_000;
/// Maximum number of instances that an alarm names.
const NAMES_MAX: usize = 5;

/// The health of the installation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// Whether this master is in contact with a leader that has a quorum.
    pub has_quorum: bool,
    /// Number of further voters that can fail before the quorum is lost.
    pub failure_tolerance: u32,
    /// Reachability and lag by node ID.
    pub members: BTreeMap<u64, MemberHealth>,
    /// The active alarms, most severe first. Duplicate agents are tracked by `barque-dispatcher` instead.
    pub alarms: Vec<HealthAlarm>,
}

impl Replica {
    /// Returns the health of the installation without waiting, even if there is no leader.
    #[must_use]
    pub fn health(&self) -> Health {
        let consensus = self.consensus();
        let (status, members, readiness) =
            (consensus.status(), consensus.member_health(), consensus.readiness());
        let mut alarms = self.alarms().all();
        let mut raise = |kind, master: &str, message| {
            alarms.push(HealthAlarm { kind, master: master.to_owned(), message })
        };
        match readiness {
            Err(cause) => {
                let name = consensus.name().unwrap_or_else(|| "this master".to_owned());
                raise(AlarmKind::NoQuorum, &name, format!("no quorum: {name} cannot serve because {cause}"));
            }
            Ok(()) => {
                if let Some(message) = self.with_state(disconnected_agents) {
                    raise(AlarmKind::AgentsDisconnected, "", message);
                }
            }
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
        for (name, message) in self.disk_shortages_by_name() {
            raise(AlarmKind::DiskFull, &name, message);
        }
        alarms.sort();
        let has_quorum = readiness.is_ok();
        let failure_tolerance = if has_quorum { failure_tolerance(&status.voters, &members) } else { 0 };
        Health { has_quorum, failure_tolerance, members, alarms }
    }
}

fn failure_tolerance(voters: &BTreeSet<u64>, members: &BTreeMap<u64, MemberHealth>) -> u32 {
    let is_healthy = |member: &&MemberHealth| member.is_reachable && member.lag_entries <= LAG_ENTRIES_MAX;
    let healthy = voters.iter().filter_map(|id| members.get(id)).filter(is_healthy).count();
    u32::try_from(healthy.saturating_sub(voters.len() / 2 + 1)).unwrap_or(u32::MAX)
}

/// Describes the ACTIVE instances whose agents are disconnected. An operator drains an instance before
/// maintenance, so a DRAINING one raises no alarm.
fn disconnected_agents(state: &State) -> Option<String> {
    let lost =
        state.instances().filter(|instance| instance.status == InstanceStatus::Active && !instance.connected);
    let mut names: Vec<&str> = lost.map(|instance| instance.name.as_str()).collect();
    names.sort_unstable();
    let listed = names.iter().take(NAMES_MAX).copied().collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => None,
        1 => Some(format!("the agent of instance {listed} is disconnected")),
        count if count <= NAMES_MAX => Some(format!("the agents of instances {listed} are disconnected")),
        count => Some(format!("the agents of {count} instances are disconnected, including {listed}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one letter per member: a healthy `v`oter, a `d`ead voter, a `s`low voter or a healthy `l`earner.
    fn tolerance(letters: &str) -> u32 {
        let members = || (0_u64..).zip(letters.chars());
        let health = |letter| MemberHealth {
            is_reachable: letter != 'd',
            lag_entries: if letter == 's' { LAG_ENTRIES_MAX + 1 } else { 0 },
            matched_index: 0,
        };
        let voters = members().filter(|(_, letter)| *letter != 'l').map(|(id, _)| id).collect();
        failure_tolerance(&voters, &members().map(|(id, letter)| (id, health(letter))).collect())
    }

    #[test]
    fn failure_tolerance_counts_only_healthy_voters() {
        let clusters = ["v", "vv", "vvv", "vvd", "vvs", "vdd", "vvdl", "vvvv", "vvvvv", "vvvvd"];
        assert_eq!(clusters.map(tolerance), [0, 0, 1, 0, 0, 0, 0, 1, 2, 1]);
    }
}
