//! Fault kinds and their schedule. Each run enables a random subset at random rates (swarm testing), so that
//! rare combinations are also covered.

use std::time::Duration;

use crate::disk::Operation;
use crate::operator::Change;
use crate::system;
use crate::world::{Event, Flapping, World};
use barque_rng::Random;

/// Maximum message latency on a healthy network.
pub(crate) const LATENCY_MAX: Duration = Duration::from_millis(3);
/// Bounds on the number of masters.
const MASTERS_MIN: usize = 3;
const MASTERS_MAX: usize = 5;
const TEN_YEARS_S: i64 = 10 * 365 * 24 * 60 * 60;

/// A fault that affects machines or the network between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incident {
    PowerLost,
    PowerLostByAll,
    Killed,
    CutOff,
    CutApart,
    CutOneWay,
    Split,
    Ring,
    Stalled,
    Slow,
    SustainedLatency,
    OneWayConnections,
    DiskFull,
    DiskSlow,
    SyncFailed,
    WriteFailed,
    ReadFailed,
    ClockJumped,
    LeaderFlapped,
    AgentFlapped,
    ContainerEnded,
    DiskDamaged,
    MasterAdded,
    MasterRemoved,
    MasterReplaced,
    MachineReset,
    MachineRestored,
    MachineCloned,
    DiskLost,
    DiskRolledBack,
}

const INCIDENTS: [(Incident, &str); 30] = [
    (Incident::PowerLost, "machine lost power"),
    (Incident::PowerLostByAll, "all machines lost power"),
    (Incident::Killed, "process killed"),
    (Incident::CutOff, "machine partitioned"),
    (Incident::CutApart, "two machines partitioned from each other"),
    (Incident::CutOneWay, "link cut in one direction"),
    (Incident::Split, "network split in two"),
    (Incident::Ring, "masters in a ring"),
    (Incident::Stalled, "link stalled without loss"),
    (Incident::Slow, "link slow"),
    (Incident::SustainedLatency, "sustained latency"),
    (Incident::OneWayConnections, "connections open in one direction only"),
    (Incident::DiskFull, "disk full"),
    (Incident::DiskSlow, "disk slow"),
    (Incident::SyncFailed, "sync failed"),
    (Incident::WriteFailed, "write failed"),
    (Incident::ReadFailed, "read failed"),
    (Incident::ClockJumped, "clock jumped"),
    (Incident::LeaderFlapped, "leader partitioned every second"),
    (Incident::AgentFlapped, "agent partitioned every second"),
    (Incident::ContainerEnded, "container exited"),
    (Incident::DiskDamaged, "file of a stopped master corrupted"),
    (Incident::MasterAdded, "master added"),
    (Incident::MasterRemoved, "master removed"),
    (Incident::MasterReplaced, "master replaced"),
    (Incident::MachineReset, "agent lost its state"),
    (Incident::MachineRestored, "agent restored from an older disk"),
    (Incident::MachineCloned, "agent cloned"),
    (Incident::DiskLost, "master lost its disk"),
    (Incident::DiskRolledBack, "master stopped to copy or restore its disk"),
];

impl Incident {
    /// Returns whether the incident is disruptive enough that it should be rare.
    const fn is_severe(self) -> bool {
        self as u8 >= Self::DiskDamaged as u8
    }

    fn label(self) -> &'static str {
        INCIDENTS.iter().find(|(incident, _)| *incident == self).map_or("", |(_, words)| *words)
    }
}

/// The fault schedule of one run.
#[derive(Debug, Clone)]
pub(crate) struct Faults {
    /// Enabled incidents, each with its mean interval in milliseconds.
    incidents: Vec<(Incident, u64)>,
    /// Maximum scheduling delay of a thread.
    pub(crate) delay_ms_max: u64,
    /// Maximum pause between a user's writes. Writes dominate the cost of a run.
    pub(crate) write_pause_ms_max: u64,
    /// Maximum pause between a user's reads.
    pub(crate) read_pause_ms_max: u64,
}

impl Faults {
    /// Returns a schedule without incidents or scheduling delays, as the baseline for network drills.
    pub(crate) const fn none() -> Self {
        Self { incidents: Vec::new(), delay_ms_max: 1, write_pause_ms_max: 3000, read_pause_ms_max: 500 }
    }

    /// Like [`Faults::none`], with requests frequent enough to find a stale read within one lease.
    pub(crate) fn for_lease_drills() -> Self {
        Self { write_pause_ms_max: 300, read_pause_ms_max: 60, ..Self::none() }
    }

    /// Picks a random subset of incidents, at rates that differ by orders of magnitude.
    pub(crate) fn generate(random: &mut Random) -> Self {
        let mut incidents = Vec::new();
        for (incident, _) in INCIDENTS {
            if random.chance(350) {
                let mean_ms = 2000 << random.below(5);
                incidents.push((incident, if incident.is_severe() { 8000 + mean_ms } else { mean_ms }));
            }
        }
        let delay_ms_max = 1 << random.below(7);
        let write_pause_ms_max = 1000 << random.below(3);
        Self { incidents, delay_ms_max, write_pause_ms_max, ..Self::none() }
    }
}

impl World {
    /// Schedules the first occurrence of each enabled incident.
    pub(crate) fn schedule_incidents(&mut self) {
        for (incident, mean_ms) in self.faults.incidents.clone() {
            let wait_ms = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
            self.schedule(wait_ms, Event::Incident(incident, mean_ms));
        }
    }

    pub(crate) fn incident(&mut self, incident: Incident, mean_ms: u64) {
        let wait_ms = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
        self.schedule(wait_ms, Event::Incident(incident, mean_ms));
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        let instances: Vec<u64> = self.instances.keys().copied().collect();
        let machine = self.random.pick(&self.machines()).unwrap_or_default();
        let others: Vec<u64> = self.machines().into_iter().filter(|other| *other != machine).collect();
        let other = self.random.pick(&others).unwrap_or_default();
        let master = self.random.pick(&masters).unwrap_or_default();
        let instance = self.random.pick(&instances).unwrap_or_default();
        // From 50 ms to longer than any timeout.
        let outage_ms = 50 << self.random.below(9);
        match incident {
            Incident::PowerLost => self.fail_power(machine, outage_ms),
            Incident::PowerLostByAll => {
                for machine in self.machines() {
                    let outage_ms = 50 + self.random.below(outage_ms);
                    self.lose_power(machine, outage_ms);
                }
            }
            Incident::Killed => self.kill(machine, outage_ms),
            Incident::CutOff => self.isolate(machine, outage_ms),
            Incident::CutApart => self.cut(vec![(machine, other), (other, machine)], outage_ms),
            Incident::CutOneWay => self.cut(vec![(machine, other)], outage_ms),
            Incident::Split => self.split(outage_ms),
            Incident::Ring => self.make_ring(outage_ms),
            Incident::Stalled => self.stall(machine, other, outage_ms),
            Incident::Slow => self.slow_down(machine, other, outage_ms),
            Incident::SustainedLatency => self.degrade_at_random(machine, true, outage_ms),
            Incident::OneWayConnections => self.degrade_at_random(machine, false, outage_ms),
            Incident::DiskFull => self.fill_disk(master, outage_ms),
            Incident::DiskSlow => self.slow_disk(master, outage_ms),
            Incident::SyncFailed => self.masters[&master].disk.fail_next(Operation::Sync),
            Incident::WriteFailed => self.masters[&master].disk.fail_next(Operation::Write),
            Incident::ReadFailed => self.masters[&master].disk.fail_next(Operation::Read),
            Incident::ClockJumped => self.skew_clock(machine),
            Incident::LeaderFlapped => self.start_flapping(Flapping::Leader),
            Incident::AgentFlapped => self.start_flapping(Flapping::Machine(instance)),
            Incident::ContainerEnded => self.instances[&instance].kill_container(),
            Incident::MachineReset => self.reset_instance(instance, outage_ms),
            Incident::MachineCloned => self.clone_machine(instance, outage_ms),
            Incident::MachineRestored if self.has_backup(instance) => self.restore(instance, outage_ms),
            Incident::DiskDamaged if self.can_change_masters() => self.damage(master, outage_ms),
            Incident::DiskLost if self.can_replace_disk() => self.plan_disk_loss(master),
            Incident::DiskRolledBack if self.can_replace_disk() => self.plan_rollback(master),
            Incident::MasterReplaced if self.can_change_masters() => {
                let new = self.add_master();
                self.operator.request(Change::Replace { old: master, new });
            }
            Incident::MasterAdded if self.can_change_masters() && masters.len() < MASTERS_MAX => {
                let new = self.add_master();
                self.operator.request(Change::Add(new));
            }
            Incident::MasterRemoved if self.can_change_masters() && masters.len() > MASTERS_MIN => {
                self.operator.request(Change::Remove(master));
            }
            Incident::MachineRestored
            | Incident::DiskDamaged
            | Incident::DiskLost
            | Incident::DiskRolledBack
            | Incident::MasterReplaced
            | Incident::MasterAdded
            | Incident::MasterRemoved => return,
        }
        self.trace(format_args!("{}", incident.label()));
        self.count(incident.label());
    }

    fn start_flapping(&mut self, target: Flapping) {
        let times = self.random.within(5..30);
        self.schedule(0, Event::Flap(target, times));
    }

    /// Skews clocks in either direction: all by ten years, or one, usually by up to a minute.
    fn skew_clock(&mut self, machine: u64) {
        let skew_s = i64::try_from(self.random.below(120)).unwrap_or_default() - 60;
        let is_large = self.random.chance(200);

        // A faulty time server moves all clocks, so that the masters cannot outvote the jump.
        let is_shared = self.random.chance(500);
        let skew_s = if is_large || is_shared { skew_s.signum() * TEN_YEARS_S } else { skew_s };

        let affected = if is_shared { self.machines() } else { vec![machine] };
        for machine in affected {
            self.trace(format_args!("the clock of machine {machine} is {skew_s} s ahead"));
            system::set_skew(machine, skew_s);
        }
    }
}
