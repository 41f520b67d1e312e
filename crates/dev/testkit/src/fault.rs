//! What may go wrong. Each world draws its own subset with its own rates, so that quiet corners get their turn too.

use crate::world::{Event, World};
use barque_rng::Random;

/// Rates of what goes wrong with single messages and actions, in a thousand.
#[derive(Debug, Clone, Default)]
pub(crate) struct Faults {
    /// A message is lost, and its connection with it.
    pub(crate) lost: u64,
    /// A message arrives twice.
    pub(crate) repeated: u64,
    /// Messages overtake each other.
    pub(crate) reordered: bool,
    /// A message takes up to so long.
    pub(crate) delay_ms_max: u64,
    /// A master is up to so much late with applying.
    pub(crate) lag_ms_max: u64,
    /// A runtime takes up to so long for anything but images.
    pub(crate) action_ms_max: u64,
    /// A runtime fails to do something, or does it and fails to say so.
    pub(crate) runtime_failures: u64,
    /// A runtime does not tell that a container has ended.
    pub(crate) events_lost: u64,
    /// An agent that crashes loses what it had not synced.
    pub(crate) records_lost: u64,
    /// What happens now and then, with the mean time between.
    incidents: Vec<(Incident, u64)>,
}

/// Something that happens to a machine or a master.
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
    AgentForgets,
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
    Incident::AgentForgets,
    Incident::AgentCloned,
    Incident::Reboot,
    Incident::Blackout,
    Incident::ContainerExit,
    Incident::MachineBreaks,
];

const TEN_YEARS_MS: i64 = 10 * 365 * 24 * 60 * 60 * 1000;

impl Incident {
    /// Whether so much comes of it that it should be rare.
    const fn is_grave(self) -> bool {
        matches!(self, Self::MasterReplaced | Self::AgentForgets | Self::AgentCloned | Self::Blackout)
    }

    const fn name(self) -> &'static str {
        match self {
            Self::MasterCrash => "master crashed",
            Self::MasterCut => "master cut off",
            Self::MasterReplaced => "master replaced",
            Self::LeaderChange => "leader changed",
            Self::ClockJump => "clock jumped",
            Self::AgentCrash => "agent crashed",
            Self::AgentCut => "agent cut off",
            Self::AgentFlaps => "agent flapped",
            Self::AgentForgets => "agent got an older disk",
            Self::AgentCloned => "agent cloned",
            Self::Reboot => "machine rebooted",
            Self::Blackout => "everything crashed at once",
            Self::ContainerExit => "container ended",
            Self::MachineBreaks => "machine cannot pull",
        }
    }
}

impl Faults {
    /// Half of the kinds, at rates that differ by orders of magnitude.
    pub(crate) fn draw(random: &mut Random) -> Self {
        let mut rate = |most: u64| if random.chance(500) { random.below(most) } else { 0 };
        let (lost, repeated, runtime_failures) = (rate(20), rate(100), rate(100));
        let (events_lost, records_lost) = (rate(300), rate(1000));
        let (delay_ms_max, lag_ms_max) = (5 + rate(1500), 10 + rate(3000));
        let action_ms_max = 90 + rate(2400);
        let mut incidents = Vec::new();
        for incident in INCIDENTS {
            let is_drawn = random.chance(if incident.is_grave() { 250 } else { 500 });
            if is_drawn {
                let mean_ms = 1000 << random.below(6);
                incidents.push((incident, if incident.is_grave() { 16_000 + mean_ms } else { mean_ms }));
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

    /// A network as it should be.
    pub(crate) fn none() -> Self {
        Self { delay_ms_max: 5, lag_ms_max: 10, action_ms_max: 90, ..Self::default() }
    }
}

impl World {
    /// Lets all kinds of incidents begin.
    pub(crate) fn schedule_incidents(&mut self) {
        for (incident, mean_ms) in self.faults.incidents.clone() {
            let wait = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
            self.after(wait, Event::Incident(incident, mean_ms));
        }
    }

    pub(crate) fn incident(&mut self, incident: Incident, mean_ms: u64) {
        let wait = self.random.within(mean_ms / 2..mean_ms * 3 / 2);
        self.after(wait, Event::Incident(incident, mean_ms));
        let master = self.any_master();
        let machine = self.any_machine();
        // From a blink to longer than anybody waits before he calls an agent lost.
        let outage_ms = 50 << self.random.below(10);
        self.count(incident.name());
        match incident {
            Incident::MasterCrash => self.crash_master(master, outage_ms),
            Incident::MasterCut => self.cut_master(master, outage_ms),
            Incident::MasterReplaced => self.replace_master(master, outage_ms),
            Incident::LeaderChange => self.elect(),
            Incident::ClockJump => self.masters[master].skew_ms = self.draw_skew_ms(),
            Incident::AgentCrash => self.crash_agent(machine, outage_ms),
            Incident::AgentCut => self.cut_agent(machine, outage_ms),
            Incident::AgentFlaps => {
                for second in 0..self.random.within(5..30) {
                    self.after(second * 1000, Event::CutLink { machine, outage_ms: 500 });
                }
            }
            Incident::AgentForgets => self.bring_back_disk(machine, outage_ms),
            Incident::AgentCloned => self.clone_machine(machine),
            Incident::Reboot => self.reboot(machine, outage_ms),
            Incident::Blackout => self.black_out(),
            Incident::ContainerExit => self.end_some_container(machine),
            Incident::MachineBreaks => {
                self.machines.iter_mut().enumerate().for_each(|(at, it)| it.is_broken = at == machine);
            }
        }
    }

    /// Up to a minute as a rule, and now and then ten years, both ways.
    fn draw_skew_ms(&mut self) -> i64 {
        let skew_ms = i64::try_from(self.random.below(120_000)).unwrap_or_default() - 60_000;
        if self.random.chance(200) { skew_ms.signum() * TEN_YEARS_MS } else { skew_ms }
    }

    /// The power is gone everywhere, and comes back here and there.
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
