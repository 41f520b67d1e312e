//! The simulated world: machines, their network and the event loop.

mod degraded;
mod lease;
mod lost_disk;
mod machines;
mod outage;
mod partition;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use barque_agent::MemoryCheckpoint;
use barque_consensus::Timing;
use turmoil::Sim;

pub(crate) use degraded::Availability;

use crate::fault::{Faults, Incident, LATENCY_MAX};
use crate::instance::Instance;
use crate::master::Master;
use crate::network::name;
use crate::operator::Operator;
use crate::oracle::{NotConverged, Oracle};
use crate::reads::Reads;
use crate::scenario::SharedScenario;
use crate::system;
use crate::workers::Lockstep;
use barque_rng::{Random, mix};

/// Duration of one simulation step.
const STEP: Duration = Duration::from_millis(10);
/// Deadline for convergence after all faults are repaired.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// Ephemeral port range. Large, because failed connections never release their port.
const PORTS: std::ops::RangeInclusive<u16> = 10_000..=65_535;
/// Number of container instances.
const INSTANCES: u64 = 3;
/// Interval between checks of the running tasks.
const TASK_CHECK_INTERVAL_MS: u64 = 12;
/// Time after the repair at which the operator restarts agents that are still disconnected. All masters that
/// they know may have been replaced in the meantime.
const RESEED_AFTER_MS: u64 = 20_000;
/// Capacity of the TCP accept and segment queues.
const TCP_CAPACITY: usize = 4096;

/// A scheduled event.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    Incident(Incident, u64),
    /// Repeats a brief partition every second, the given number of times.
    Flap(Flapping, u64),
    SwitchOn(u64),
    RepairLinks(Vec<(u64, u64)>),
    Release(u64, u64),
    SpeedUp(u64, u64),
    Restore(degraded::Degradation),
    RepairDisk(u64),
    /// A master loses its disk, and the other listed masters lose power at the same moment.
    LoseDisk(u64, Vec<u64>),
    /// A machine is removed permanently.
    RemoveMachine(u64),
    /// Disconnected agents are restarted with the current list of masters.
    ReseedAgents,
}

/// The target of a flapping partition.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Flapping {
    Leader,
    Machine(u64),
}

/// The state of one simulation.
pub(crate) struct World {
    sim: Sim<'static>,
    seed: u64,
    dir: PathBuf,
    /// Masters by machine ID. Instances use the same keys.
    pub(crate) masters: BTreeMap<u64, Master>,
    pub(crate) instances: BTreeMap<u64, Instance>,
    /// Number of machines created so far.
    machines_created: u64,
    /// Machines that are running.
    running: BTreeSet<u64>,
    /// Masters with a corrupted disk, and whether the corruption must prevent startup.
    damaged: BTreeMap<u64, bool>,
    /// Machines that were cloned or restored from an older disk, and are therefore exempt from some
    /// invariants.
    exempt: BTreeSet<u64>,
    /// Lost and rolled-back disks of masters.
    disks: lost_disk::Disks,
    /// Copies of agent checkpoints.
    backups: BTreeMap<u64, MemoryCheckpoint>,
    pub(crate) operator: Operator,
    pub(crate) faults: Faults,
    timing: Timing,
    reads: Reads,
    pub(crate) scenario: SharedScenario,
    pub(crate) random: Random,
    pub(crate) oracle: Oracle,
    /// Scheduled events, keyed by time and sequence number.
    events: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    /// Number of active cuts of each directed link.
    cuts: BTreeMap<(u64, u64), u32>,
    stalled: BTreeSet<(u64, u64)>,
    pub(crate) counts: BTreeMap<String, u64>,
    /// Whether events are printed.
    is_verbose: bool,
}

impl World {
    /// Creates the world for `seed`, with its files in `dir`.
    pub(crate) fn new(
        seed: u64,
        reads: Reads,
        scenario: SharedScenario,
        dir: &Path,
        is_verbose: bool,
    ) -> Self {
        let mut random = Random::new(seed);
        let (timing, faults) = match degraded::drill_timing(seed).filter(|_| scenario.is_none()) {
            // This profile leaves the least time between the end of a lease and the next election.
            _ if reads.lease_drills => (Timing::Lan, Faults::for_lease_drills()),
            Some(timing) => (timing, Faults::none()),
            None => (Timing::default(), Faults::generate(&mut random)),
        };
        let sim = turmoil::Builder::new()
            .rng_seed(random.next_u64())
            .tick_duration(STEP)
            .min_message_latency(Duration::ZERO)
            .max_message_latency(LATENCY_MAX)
            .ephemeral_ports(PORTS)
            .tcp_capacity(TCP_CAPACITY)
            .simulation_duration(Duration::MAX)
            .build();
        let masters = random.pick(&[3, 3, 5]).unwrap_or(3);
        let mut world = Self {
            sim,
            seed,
            dir: dir.to_owned(),
            masters: BTreeMap::new(),
            instances: BTreeMap::new(),
            machines_created: 0,
            running: BTreeSet::new(),
            damaged: BTreeMap::new(),
            exempt: BTreeSet::new(),
            disks: lost_disk::Disks::default(),
            backups: BTreeMap::new(),
            operator: Operator::new((1..=masters).collect()),
            faults,
            timing,
            reads,
            scenario,
            random,
            oracle: Oracle::default(),
            events: BTreeMap::new(),
            scheduled: 0,
            cuts: BTreeMap::new(),
            stalled: BTreeSet::new(),
            counts: BTreeMap::new(),
            is_verbose,
        };
        for _ in 0..masters {
            world.add_master();
        }
        for _ in 0..INSTANCES {
            world.add_instance(None);
        }
        world
    }

    /// Injects faults for `span`, repairs them and waits for convergence. Returns the time to converge.
    pub(crate) fn run(&mut self, span: Duration) -> Duration {
        self.prepare_scenario();
        let span = span + self.sim.elapsed();

        self.schedule_incidents();
        if self.reads.lease_drills {
            self.run_lease_drills(span);
        } else if degraded::drill_timing(self.seed).is_some() && self.scenario.is_none() {
            self.run_drills(span);
            self.run_host_drill();
        }
        while self.sim.elapsed() < span && self.oracle.violation().is_none() {
            self.step();
        }
        self.repair_all();
        let repaired_at = self.sim.elapsed();
        self.schedule(RESEED_AFTER_MS, Event::ReseedAgents);
        while let Err(missing) = self.check_converged() {
            if self.oracle.violation().is_some() {
                break;
            }
            if self.sim.elapsed() - repaired_at > CONVERGENCE_TIMEOUT {
                self.oracle
                    .violate("the system converges within a minute of the repair", missing.to_string());
            }
            self.step();
        }
        self.sim.elapsed() - repaired_at
    }

    fn prepare_scenario(&mut self) {
        while self.scenario.as_ref().is_some_and(|it| !it.is_prepared()) && self.oracle.violation().is_none()
        {
            if self.sim.elapsed() > CONVERGENCE_TIMEOUT {
                self.oracle.violate(
                    "the system works without faults",
                    "the scenario's setup has stalled".to_owned(),
                );
            }
            self.step();
        }
    }

    fn check_converged(&self) -> Result<(), NotConverged> {
        if !self.can_change_masters() {
            return Err(NotConverged::Membership);
        }
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        self.oracle.check_converged(&masters, &self.running_tasks())?;

        self.scenario
            .as_ref()
            .and_then(|it| it.unsettled())
            .map_or(Ok(()), |it| Err(NotConverged::Scenario(it)))
    }

    /// Returns the elapsed virtual time.
    pub(crate) fn elapsed(&self) -> Duration {
        self.sim.elapsed()
    }

    pub(crate) fn workers(&self, machine: u64) -> Lockstep {
        let clock_percent = self.reads.clock_percent(self.seed, machine);
        Lockstep { delay_ms_max: self.faults.delay_ms_max, clock_percent }
    }

    pub(crate) fn schedule(&mut self, wait_ms: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((self.now_ms() + wait_ms, self.scheduled), event);
    }

    pub(crate) fn count(&mut self, kind: &str) {
        *self.counts.entry(kind.to_owned()).or_default() += 1;
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.sim.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn trace(&self, message: std::fmt::Arguments<'_>) {
        if self.is_verbose {
            println!("{:>9} ms  {message}", self.now_ms());
        }
    }

    fn step(&mut self) {
        let now = self.sim.elapsed();
        system::set_time(now);
        self.oracle.set_time(now);
        if let Err(error) = self.sim.step() {
            self.oracle.violate("the simulator itself does not fail", error.to_string());
        }
        if self.now_ms().is_multiple_of(TASK_CHECK_INTERVAL_MS) {
            self.running_tasks();
        }
        self.supervise_machines();
        self.advance_disk_fault();
        let now_ms = self.now_ms();
        while let Some(next) = self.events.first_entry()
            && next.key().0 <= now_ms
        {
            let event = next.remove();
            self.handle(event);
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Incident(incident, mean_ms) => self.incident(incident, mean_ms),
            Event::Flap(target, times) => self.flap(target, times),
            Event::SwitchOn(id) => self.switch_on(id),
            Event::RepairLinks(links) => self.repair_links(&links),
            Event::Release(a, b) => {
                self.trace(format_args!("the link between {a} and {b} resumes"));
                self.sim.release(name(a), name(b));
                self.stalled.remove(&(a, b));
            }
            Event::SpeedUp(a, b) => self.set_jitter(a, b, LATENCY_MAX),
            Event::Restore(fault) => self.restore_links(&fault),
            Event::RepairDisk(id) => self.repair_disk(id),
            Event::LoseDisk(id, others) => self.lose_disk(id, &others),
            Event::RemoveMachine(id) => self.remove_machine(id),
            Event::ReseedAgents => self.reseed_agents(),
        }
    }

    /// Returns the hash of everything that happened.
    pub(crate) fn digest(&self) -> u64 {
        mix(self.oracle.digest() ^ self.random.clone().next_u64())
    }
}
