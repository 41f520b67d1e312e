//! A world: machines, the network between them, and what happens to both in the course of time.

mod degraded;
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

pub(crate) use degraded::Service;

use crate::fault::{Faults, Incident, LATENCY_MAX};
use crate::instance::Instance;
use crate::master::Master;
use crate::network::name;
use crate::operator::Operator;
use crate::oracle::{NotConverged, Oracle};
use crate::system;
use crate::workers::Lockstep;
use barque_rng::{Random, mix};

/// The world goes on in steps of this length.
const STEP: Duration = Duration::from_millis(10);
/// Once everything is mended, all is well after this time at the latest.
const HEALED_AFTER_MAX: Duration = Duration::from_secs(60);
/// Ports that a connection may come from. Those that came to nothing keep theirs.
const PORTS: std::ops::RangeInclusive<u16> = 10_000..=65_535;
/// Machines that run containers.
const INSTANCES: u64 = 3;
/// How often somebody looks what runs on them.
const LOOK_EVERY_MS: u64 = 12;
/// Once everything is mended, the operator looks after agents that are still missed after this time: while they heard nobody, all masters
/// may have been replaced that they know.
const REMINDED_AFTER_MS: u64 = 20_000;
/// Connections and segments that may wait.
const WAITING_MAX: usize = 4096;

/// What happens later.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    Incident(Incident, u64),
    /// The same again each second, so many times.
    Flap(Flapping, u64),
    SwitchOn(u64),
    Mend(Vec<(u64, u64)>),
    Release(u64, u64),
    SpeedUp(u64, u64),
    Restore(degraded::Degradation),
    MendDisk(u64),
    /// A master loses its disk, and these others lose power at the same moment.
    LoseDisk(u64, Vec<u64>),
    /// A machine goes for ever.
    TakeAway(u64),
    /// Agents that nobody hears are told of the masters that there are now.
    Remind,
}

/// Who is gone for a moment each second.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Flapping {
    Leader,
    Machine(u64),
}

/// A world.
pub(crate) struct World {
    sim: Sim<'static>,
    seed: u64,
    dir: PathBuf,
    /// By machine, as the instances are.
    pub(crate) masters: BTreeMap<u64, Master>,
    pub(crate) instances: BTreeMap<u64, Instance>,
    /// How many machines there have ever been.
    machines_made: u64,
    /// Machines that run.
    running: BTreeSet<u64>,
    /// Masters on whose disks something is not as they left it, and whether that must keep them from starting.
    damaged: BTreeMap<u64, bool>,
    /// Machines that have had a clone, or an older disk: what they do then is not their fault.
    excused: BTreeSet<u64>,
    /// Lost and rolled-back disks of masters.
    disks: lost_disk::Disks,
    /// Copies of agents' disks.
    backups: BTreeMap<u64, MemoryCheckpoint>,
    pub(crate) operator: Operator,
    pub(crate) faults: Faults,
    timing: Timing,
    pub(crate) random: Random,
    pub(crate) oracle: Oracle,
    /// What happens later, by time and order.
    events: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    /// How many incidents cut each way between two machines.
    cuts: BTreeMap<(u64, u64), u32>,
    stalled: BTreeSet<(u64, u64)>,
    pub(crate) counts: BTreeMap<String, u64>,
    /// Whether it tells what happens.
    is_loud: bool,
}

impl World {
    /// That of a seed, with its files in `dir`.
    pub(crate) fn new(seed: u64, dir: &Path, is_loud: bool) -> Self {
        let mut random = Random::new(seed);
        let drill_timing = degraded::drill_timing(seed);
        let faults = if drill_timing.is_some() { Faults::none() } else { Faults::draw(&mut random) };
        let sim = turmoil::Builder::new()
            .rng_seed(random.next_u64())
            .tick_duration(STEP)
            .min_message_latency(Duration::ZERO)
            .max_message_latency(LATENCY_MAX)
            .ephemeral_ports(PORTS)
            .tcp_capacity(WAITING_MAX)
            .simulation_duration(Duration::MAX)
            .build();
        let masters = random.pick(&[3, 3, 5]).unwrap_or(3);
        let mut world = Self {
            sim,
            seed,
            dir: dir.to_owned(),
            masters: BTreeMap::new(),
            instances: BTreeMap::new(),
            machines_made: 0,
            running: BTreeSet::new(),
            damaged: BTreeMap::new(),
            excused: BTreeSet::new(),
            disks: lost_disk::Disks::default(),
            backups: BTreeMap::new(),
            operator: Operator::of((1..=masters).collect()),
            faults,
            timing: drill_timing.unwrap_or_default(),
            random,
            oracle: Oracle::default(),
            events: BTreeMap::new(),
            scheduled: 0,
            cuts: BTreeMap::new(),
            stalled: BTreeSet::new(),
            counts: BTreeMap::new(),
            is_loud,
        };
        for _ in 0..masters {
            world.add_master();
        }
        for _ in 0..INSTANCES {
            world.add_instance(None);
        }
        world
    }

    /// Lets everything go wrong for a while, mends it, and waits until all is well. Answers with how long that took.
    pub(crate) fn live(&mut self, span: Duration) -> Duration {
        self.schedule_incidents();
        if degraded::drill_timing(self.seed).is_some() {
            self.run_drills(span);
        }
        while self.sim.elapsed() < span && self.oracle.violation().is_none() {
            self.step();
        }
        self.mend_all();
        let mended_at = self.sim.elapsed();
        self.after(REMINDED_AFTER_MS, Event::Remind);
        while let Err(missing) = self.is_well() {
            if self.oracle.violation().is_some() {
                break;
            }
            if self.sim.elapsed() - mended_at > HEALED_AFTER_MAX {
                self.oracle.violate("all is well a minute after everything was mended", missing.to_string());
            }
            self.step();
        }
        self.sim.elapsed() - mended_at
    }

    fn is_well(&self) -> Result<(), NotConverged> {
        if !self.can_change_masters() {
            return Err(NotConverged::Membership);
        }
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        self.oracle.is_well(&masters, &self.running_tasks())
    }

    /// How old it is.
    pub(crate) fn age(&self) -> Duration {
        self.sim.elapsed()
    }

    pub(crate) const fn workers(&self) -> Lockstep {
        Lockstep { delay_ms_max: self.faults.delay_ms_max }
    }

    pub(crate) fn after(&mut self, wait_ms: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((self.now_ms() + wait_ms, self.scheduled), event);
    }

    pub(crate) fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.sim.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn tell(&self, what: std::fmt::Arguments<'_>) {
        if self.is_loud {
            println!("{:>9} ms  {what}", self.now_ms());
        }
    }

    fn step(&mut self) {
        let now = self.sim.elapsed();
        system::set_time(now);
        self.oracle.set_time(now);
        if let Err(error) = self.sim.step() {
            self.oracle.violate("the simulation works", error.to_string());
        }
        if self.now_ms().is_multiple_of(LOOK_EVERY_MS) {
            self.running_tasks();
        }
        self.look_after_machines();
        self.advance_disk_fault();
        let now_ms = self.now_ms();
        while let Some(next) = self.events.first_entry()
            && next.key().0 <= now_ms
        {
            let event = next.remove();
            self.happen(event);
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Incident(incident, mean_ms) => self.incident(incident, mean_ms),
            Event::Flap(who, times) => self.flap(who, times),
            Event::SwitchOn(id) => self.switch_on(id),
            Event::Mend(links) => self.mend(&links),
            Event::Release(a, b) => {
                self.tell(format_args!("the link between {a} and {b} goes on"));
                self.sim.release(name(a), name(b));
                self.stalled.remove(&(a, b));
            }
            Event::SpeedUp(a, b) => self.set_jitter(a, b, LATENCY_MAX),
            Event::Restore(fault) => self.restore_links(&fault),
            Event::MendDisk(id) => self.mend_disk(id),
            Event::LoseDisk(id, others) => self.lose_disk(id, &others),
            Event::TakeAway(id) => self.take_away(id),
            Event::Remind => self.remind(),
        }
    }

    /// A fold of all that happened.
    pub(crate) fn digest(&self) -> u64 {
        mix(self.oracle.digest() ^ self.random.clone().next_u64())
    }
}
