//! What may go wrong. Each world draws its own subset with its own rates, so that quiet corners get their turn too.

use std::time::Duration;

use crate::disk::Operation;
use crate::operator::Change;
use crate::system;
use crate::world::{Event, Flapping, World};
use barque_rng::Random;

/// The longest a message takes in a network that is well.
pub(crate) const LATENCY_MAX: Duration = Duration::from_millis(3);
/// Masters in a cluster at the least and at the most.
const MASTERS_MIN: usize = 3;
const MASTERS_MAX: usize = 5;
const TEN_YEARS_S: i64 = 10 * 365 * 24 * 60 * 60;

/// Something that happens to machines or to the network between them.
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
    MachineRenewed,
    MachineRestored,
    MachineCloned,
    DiskLost,
    DiskRolledBack,
}

const INCIDENTS: [(Incident, &str); 30] = [
    (Incident::PowerLost, "machine lost power"),
    (Incident::PowerLostByAll, "all machines lost power"),
    (Incident::Killed, "process killed"),
    (Incident::CutOff, "machine cut off"),
    (Incident::CutApart, "two machines cut apart"),
    (Incident::CutOneWay, "link cut in one direction"),
    (Incident::Split, "network split in two"),
    (Incident::Ring, "masters in a ring"),
    (Incident::Stalled, "link stalled, nothing lost"),
    (Incident::Slow, "link slow"),
    (Incident::SustainedLatency, "sustained latency"),
    (Incident::OneWayConnections, "connections open in one direction only"),
    (Incident::DiskFull, "disk full"),
    (Incident::DiskSlow, "disk slow"),
    (Incident::SyncFailed, "sync failed"),
    (Incident::WriteFailed, "write failed"),
    (Incident::ReadFailed, "read failed"),
    (Incident::ClockJumped, "clock jumped"),
    (Incident::LeaderFlapped, "leader cut off each second"),
    (Incident::AgentFlapped, "agent cut off each second"),
    (Incident::ContainerEnded, "container ended"),
    (Incident::DiskDamaged, "file of a stopped master damaged"),
    (Incident::MasterAdded, "master added"),
    (Incident::MasterRemoved, "master removed"),
    (Incident::MasterReplaced, "master replaced"),
    (Incident::MachineRenewed, "agent lost its memory"),
    (Incident::MachineRestored, "agent got an older disk"),
    (Incident::MachineCloned, "agent cloned"),
    (Incident::DiskLost, "master lost its disk"),
    (Incident::DiskRolledBack, "master stopped to copy or restore its disk"),
];

impl Incident {
    /// Whether so much comes of it that it should be rare.
    const fn is_grave(self) -> bool {
        self as u8 >= Self::DiskDamaged as u8
    }

    fn words(self) -> &'static str {
        INCIDENTS.iter().find(|(each, _)| *each == self).map_or("", |(_, words)| *words)
    }
}

/// How often what happens.
#[derive(Debug, Clone)]
pub(crate) struct Faults {
    /// Kinds of incidents, with the mean time between two of them.
    incidents: Vec<(Incident, u64)>,
    /// The longest that a thread waits for its turn.
    pub(crate) delay_ms_max: u64,
    /// The longest that somebody who writes pauses: most of what a world costs is what is written in it.
    pub(crate) write_pause_ms_max: u64,
}

impl Faults {
    /// No incidents, and threads that run promptly: the background of network drills.
    pub(crate) const fn none() -> Self {
        Self { incidents: Vec::new(), delay_ms_max: 1, write_pause_ms_max: 3000 }
    }

    /// Some of the kinds, at rates that differ by orders of magnitude.
    pub(crate) fn draw(random: &mut Random) -> Self {
        let mut incidents = Vec::new();
        for (incident, _) in INCIDENTS {
            if random.chance(350) {
                let mean_ms = 2000 << random.below(5);
                incidents.push((incident, if incident.is_grave() { 8000 + mean_ms } else { mean_ms }));
            }
        }
        let (delay_ms_max, write_pause_ms_max) = (1 << random.below(7), 1000 << random.below(3));
        Self { incidents, delay_ms_max, write_pause_ms_max }
    }
}

impl World {
    /// Lets all kinds of incidents begin.
    pub(crate) fn schedule_incidents(&mut self) {
        for (incident, mean_ms) in self.faults.incidents.clone() {
            let wait_ms = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
            self.after(wait_ms, Event::Incident(incident, mean_ms));
        }
    }

    pub(crate) fn incident(&mut self, incident: Incident, mean_ms: u64) {
        let wait_ms = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
        self.after(wait_ms, Event::Incident(incident, mean_ms));
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        let instances: Vec<u64> = self.instances.keys().copied().collect();
        let machine = self.random.pick(&self.machines()).unwrap_or_default();
        let others: Vec<u64> = self.machines().into_iter().filter(|other| *other != machine).collect();
        let other = self.random.pick(&others).unwrap_or_default();
        let master = self.random.pick(&masters).unwrap_or_default();
        let instance = self.random.pick(&instances).unwrap_or_default();
        // From a blink to longer than anybody waits.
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
            Incident::CutOff => self.cut_off(machine, outage_ms),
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
            Incident::ClockJumped => self.set_clock(machine),
            Incident::LeaderFlapped => self.begin_to_flap(Flapping::Leader),
            Incident::AgentFlapped => self.begin_to_flap(Flapping::Machine(instance)),
            Incident::ContainerEnded => self.instances[&instance].end_container(),
            Incident::MachineRenewed => self.begin_anew(instance, outage_ms),
            Incident::MachineCloned => self.clone_machine(instance, outage_ms),
            Incident::MachineRestored if self.has_backup(instance) => self.restore(instance, outage_ms),
            Incident::DiskDamaged if self.can_change_masters() => self.damage(master, outage_ms),
            Incident::DiskLost if self.can_replace_disk() => self.plan_disk_loss(master),
            Incident::DiskRolledBack if self.can_replace_disk() => self.plan_rollback(master),
            Incident::MasterReplaced if self.can_change_masters() => {
                let new = self.add_master();
                self.operator.want(Change::Replace { old: master, new });
            }
            Incident::MasterAdded if self.can_change_masters() && masters.len() < MASTERS_MAX => {
                let new = self.add_master();
                self.operator.want(Change::Add(new));
            }
            Incident::MasterRemoved if self.can_change_masters() && masters.len() > MASTERS_MIN => {
                self.operator.want(Change::Remove(master));
            }
            Incident::MachineRestored
            | Incident::DiskDamaged
            | Incident::DiskLost
            | Incident::DiskRolledBack
            | Incident::MasterReplaced
            | Incident::MasterAdded
            | Incident::MasterRemoved => return,
        }
        self.tell(format_args!("{}", incident.words()));
        self.count(incident.words());
    }

    fn begin_to_flap(&mut self, who: Flapping) {
        let times = self.random.within(5..30);
        self.after(0, Event::Flap(who, times));
    }

    /// Sets a clock wrong: up to a minute as a rule, and now and then ten years, both ways.
    fn set_clock(&mut self, machine: u64) {
        let skew_s = i64::try_from(self.random.below(120)).unwrap_or_default() - 60;
        let skew_s = if self.random.chance(200) { skew_s.signum() * TEN_YEARS_S } else { skew_s };
        self.tell(format_args!("the clock of machine {machine} is {skew_s} s ahead"));
        system::set_skew(machine, skew_s);
    }
}
