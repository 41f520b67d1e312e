//! Fault kinds and their schedule. Each run enables a random subset at random rates (swarm testing), so that
//! rare combinations are also covered.

use crate::world::{Event, World};
use barque_rng::Random;

/// Fault parameters of one run. Rates are per thousand messages or actions.
#[derive(Debug, Clone, Default)]
pub(crate) struct Faults {
    /// Rate of lost messages, each of which breaks its connection.
    pub(crate) lost: u64,
    /// Rate of duplicated messages.
    pub(crate) repeated: u64,
    /// Whether messages can be reordered.
    pub(crate) reordered: bool,
    /// Maximum message delay.
    pub(crate) delay_ms_max: u64,
    /// Maximum apply lag of a master.
    pub(crate) lag_ms_max: u64,
    /// Maximum duration of a runtime action other than a pull.
    pub(crate) action_ms_max: u64,
    /// Rate of runtime actions that fail, or that succeed but report a failure.
    pub(crate) runtime_failures: u64,
    /// Rate of container exit events that the runtime drops.
    pub(crate) events_lost: u64,
    /// Rate of agent crashes that lose unsynced records.
    pub(crate) records_lost: u64,
    /// Enabled incidents, each with its mean interval in milliseconds.
    incidents: Vec<(Incident, u64)>,
}

/// A fault that affects a machine or a master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incident {
    MasterCrash,
    MasterCut,
    MasterReplaced,
    LeaderChange,
    ClockJump,
    AgentCrash,
    AgentCut,
    AgentFlaps,
    AgentDiskRollback,
    AgentCloned,
    Reboot,
    Blackout,
    ContainerExit,
    MachineBreaks,
}

const INCIDENTS: [Incident; 14] = [
    Incident::MasterCrash,
    Incident::MasterCut,
    Incident::MasterReplaced,
    Incident::LeaderChange,
    Incident::ClockJump,
    Incident::AgentCrash,
    Incident::AgentCut,
    Incident::AgentFlaps,
    Incident::AgentDiskRollback,
    Incident::AgentCloned,
    Incident::Reboot,
    Incident::Blackout,
    Incident::ContainerExit,
    Incident::MachineBreaks,
];

const TEN_YEARS_MS: i64 = 10 * 365 * 24 * 60 * 60 * 1000;

impl Incident {
    /// Returns whether the incident is disruptive enough that it should be rare.
    const fn is_severe(self) -> bool {
        matches!(self, Self::MasterReplaced | Self::AgentDiskRollback | Self::AgentCloned | Self::Blackout)
    }

    const fn name(self) -> &'static str {
        match self {
            Self::MasterCrash => "master crashed",
            Self::MasterCut => "master partitioned",
            Self::MasterReplaced => "master replaced",
            Self::LeaderChange => "leader changed",
            Self::ClockJump => "clock jumped",
            Self::AgentCrash => "agent crashed",
            Self::AgentCut => "agent partitioned",
            Self::AgentFlaps => "agent flapped",
            Self::AgentDiskRollback => "agent restored from an older disk",
            Self::AgentCloned => "agent cloned",
            Self::Reboot => "machine rebooted",
            Self::Blackout => "everything crashed at once",
            Self::ContainerExit => "container exited",
            Self::MachineBreaks => "machine cannot pull",
        }
    }
}

impl Faults {
    /// Enables about half of the fault kinds, at rates that differ by orders of magnitude.
    pub(crate) fn generate(random: &mut Random) -> Self {
        let mut rate = |max: u64| if random.chance(500) { random.below(max) } else { 0 };
        let lost = rate(20);
        let repeated = rate(100);
        let runtime_failures = rate(100);
        let events_lost = rate(300);
        let records_lost = rate(1000);
        let delay_ms_max = 5 + rate(1500);
        let lag_ms_max = 10 + rate(3000);
        let action_ms_max = 90 + rate(2400);
        let mut incidents = Vec::new();
        for incident in INCIDENTS {
            let is_enabled = random.chance(if incident.is_severe() { 250 } else { 500 });
            if is_enabled {
                let mean_ms = 1000 << random.below(6);
                incidents.push((incident, if incident.is_severe() { 16_000 + mean_ms } else { mean_ms }));
            }
        }
        let reordered = random.chance(500);
        Self {
            lost,
            repeated,
            reordered,
            delay_ms_max,
            lag_ms_max,
            action_ms_max,
            runtime_failures,
            events_lost,
            records_lost,
            incidents,
        }
    }

    /// Returns parameters that inject no faults.
    pub(crate) fn none() -> Self {
        Self { delay_ms_max: 5, lag_ms_max: 10, action_ms_max: 90, ..Self::default() }
    }
}

impl World {
    /// Schedules the first occurrence of each enabled incident.
    pub(crate) fn schedule_incidents(&mut self) {
        for (incident, mean_ms) in self.faults.incidents.clone() {
            let wait = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
            self.schedule(wait, Event::Incident(incident, mean_ms));
        }
    }

    pub(crate) fn incident(&mut self, incident: Incident, mean_ms: u64) {
        let wait = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
        self.schedule(wait, Event::Incident(incident, mean_ms));
        let master = self.any_master();
        let machine = self.any_machine();
        // From 50 ms to longer than the heartbeat timeout.
        let outage_ms = 50 << self.random.below(10);
        self.count(incident.name());
        match incident {
            Incident::MasterCrash => self.crash_master(master, outage_ms),
            Incident::MasterCut => self.cut_master(master, outage_ms),
            Incident::MasterReplaced => self.replace_master(master, outage_ms),
            Incident::LeaderChange => self.elect(),
            Incident::ClockJump => self.masters[master].skew_ms = self.random_skew_ms(),
            Incident::AgentCrash => self.crash_agent(machine, outage_ms),
            Incident::AgentCut => self.cut_agent(machine, outage_ms),
            Incident::AgentFlaps => {
                for second in 0..self.random.within(5..30) {
                    self.schedule(second * 1000, Event::CutLink { machine, outage_ms: 500 });
                }
            }
            Incident::AgentDiskRollback => self.roll_back_disk(machine, outage_ms),
            Incident::AgentCloned => self.clone_machine(machine),
            Incident::Reboot => self.reboot(machine, outage_ms),
            Incident::Blackout => self.black_out(),
            Incident::ContainerExit => self.kill_random_container(machine),
            Incident::MachineBreaks => {
                self.machines
                    .iter_mut()
                    .enumerate()
                    .for_each(|(index, candidate)| candidate.is_broken = index == machine);
            }
        }
    }

    /// Returns a skew in either direction, usually up to a minute and occasionally ten years.
    fn random_skew_ms(&mut self) -> i64 {
        let skew_ms = i64::try_from(self.random.below(120_000)).unwrap_or_default() - 60_000;
        if self.random.chance(200) { skew_ms.signum() * TEN_YEARS_MS } else { skew_ms }
    }

    /// Cuts the power of all machines, which restart at different times.
    fn black_out(&mut self) {
        for master in 0..self.masters.len() {
            let outage_ms = self.random.within(100..5000);
            self.crash_master(master, outage_ms);
        }
        for machine in 0..self.machines.len() {
            let outage_ms = self.random.within(100..5000);
            self.reboot(machine, outage_ms);
        }
    }
}
