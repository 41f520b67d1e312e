//! The closed loop of service scaling: load, metrics, alarms, policies, a schedule and tasks, under changes of leader.
//!
//! It covers hours in steps of 10 seconds, so it runs beside the main simulation instead of inside it. A leader plans
//! on a snapshot, and its commit can arrive after another leader's, be lost, or apply without an acknowledgement.

mod leader;

use barque_rng::{Random, mix};
use barque_scaling::{Bounds, Direction};
use barque_seed_runner::Violation;
use leader::{Commit, Effect, Settings, Stored};
use std::collections::BTreeSet;

const TICK_MS: u64 = 10_000;
const MINUTE_MS: u64 = 60_000;
/// The duration of disturbances.
const FAULTS_MS: u64 = 120 * MINUTE_MS;
/// The time within which the task count must then converge, and for which it must stay.
const SETTLING_MS: u64 = 45 * MINUTE_MS;

/// What a leader can observe besides the stored rows.
#[derive(Default)]
struct Service {
    /// The start time of each desired task. It is in the future while the task is pending.
    tasks: Vec<u64>,
    /// While a deployment lasts, twice the desired number of tasks share the load.
    deploying_until_ms: u64,
    /// The latest time at which a task started or stopped.
    changed_at_ms: u64,
    /// The utilization in each tick, or `None` if it is unknown.
    samples: Vec<Option<f64>>,
}

impl Service {
    fn running(&self, now_ms: u64) -> u32 {
        let ready = self.tasks.iter().filter(|started_ms| **started_ms <= now_ms).count() as u32;
        if now_ms < self.deploying_until_ms { 2 * ready } else { ready }
    }
}

struct World {
    rng: Random,
    now_ms: u64,
    settings: Settings,
    stored: Stored,
    service: Service,
    /// The total demand, in percent of one task.
    load: f64,
    leaderless_until_ms: u64,
    /// Proposed commits with their arrival times.
    in_flight: Vec<(u64, Commit)>,
    /// The triggers and slots that have taken effect.
    applied: BTreeSet<(Option<usize>, u64)>,
    /// The time of the latest change of the load, the bounds or the healthy tasks.
    disturbed_at_ms: u64,
    /// Whether a scale-in has used data from after the latest disturbance.
    has_scaled_in: bool,
    digest: u64,
    trace: bool,
}

/// Runs the loop for `seed`, and returns a hash of its decisions or the first violation.
pub(crate) fn run(seed: u64, trace: bool) -> Result<u64, Violation> {
    let mut rng = Random::new(mix(seed) ^ 0x5ca1e);
    let settings = Settings::generate(&mut rng);
    let mut world = World {
        stored: Stored::new(&settings, Bounds { min: 1, max: 40 }),
        rng,
        now_ms: 0,
        settings,
        service: Service::default(),
        load: 100.0,
        leaderless_until_ms: 0,
        in_flight: Vec::new(),
        applied: BTreeSet::new(),
        disturbed_at_ms: 0,
        has_scaled_in: false,
        digest: 0,
        trace,
    };
    while world.now_ms < FAULTS_MS + 2 * SETTLING_MS {
        world.tick()?;
    }
    let desired = world.stored.desired;
    let Bounds { min, max } = world.stored.bounds;
    let needed = |percent: f64| ((world.load / percent).ceil() as u32).clamp(min, max);
    let range = needed(world.settings.target)..=needed(0.9 * world.settings.target);
    world.check("the task count converges to the load", range.contains(&desired))?;
    Ok(world.digest)
}

impl World {
    fn tick(&mut self) -> Result<(), Violation> {
        if self.now_ms < FAULTS_MS {
            self.disturb();
        }
        self.run_tasks();
        let has_leader = self.now_ms >= self.leaderless_until_ms;
        let running = self.service.running(self.now_ms);
        self.service.samples.push((has_leader && running > 0).then(|| self.load / f64::from(running)));
        self.now_ms += TICK_MS;
        if has_leader {
            self.stored.evaluate(&self.settings, &self.service, self.now_ms);
            if let Some(commit) = self.stored.plan(&self.settings, &self.service, self.now_ms) {
                let is_deposed = self.now_ms < FAULTS_MS && self.rng.chance(300);
                let delay_ms = if is_deposed { self.rng.within(1..4) * TICK_MS } else { 0 };
                if !(is_deposed && self.rng.chance(300)) {
                    self.in_flight.push((self.now_ms + delay_ms, commit));
                }
            }
        }
        let arrived: Vec<_> = self.in_flight.extract_if(.., |(at_ms, _)| *at_ms <= self.now_ms).collect();
        self.rng.shuffle(arrived).into_iter().try_for_each(|(_, commit)| self.commit(commit))
    }

    fn disturb(&mut self) {
        if self.rng.chance(5) {
            self.leaderless_until_ms = self.now_ms + self.rng.within(TICK_MS..20 * MINUTE_MS);
        }
        if self.rng.chance(2) && self.now_ms > self.service.deploying_until_ms {
            self.service.deploying_until_ms = self.now_ms + self.rng.within(MINUTE_MS..20 * MINUTE_MS);
        }
        if self.rng.chance(6) {
            self.load = self.rng.within(10..2000) as f64 + 0.37;
        } else if !self.rng.chance(3) || self.service.tasks.pop().is_none() {
            return;
        }
        (self.disturbed_at_ms, self.has_scaled_in, self.service.changed_at_ms) =
            (self.now_ms, false, self.now_ms);
    }

    fn run_tasks(&mut self) {
        let service = &mut self.service;
        let desired = self.stored.desired as usize;
        let now_ms = self.now_ms;
        let is_recent = |at_ms: u64| at_ms <= now_ms && now_ms < at_ms + TICK_MS;
        if service.tasks.len() > desired
            || service.tasks.iter().chain([&service.deploying_until_ms]).any(|at| is_recent(*at))
        {
            service.changed_at_ms = now_ms;
        }
        service.tasks.resize_with(desired, || now_ms + TICK_MS + self.rng.below(self.settings.start_ms_max));
    }

    fn commit(&mut self, Commit { version, next, effect }: Commit) -> Result<(), Violation> {
        if version != self.stored.version {
            return Ok(());
        }
        let before = self.stored.desired;
        self.stored = next;
        self.stored.version += 1;
        let desired = self.stored.desired;
        let bounds = self.stored.bounds;
        self.digest = mix(self.digest ^ self.now_ms ^ u64::from(desired));
        if self.trace {
            println!("{:>9} ms scaling: {before} -> {desired} tasks: {effect:?}", self.now_ms);
        }
        self.check("the desired count is within its bounds", bounds.clamp(desired) == desired)?;
        match effect {
            Effect::Scheduled { slot_ms } => {
                (self.disturbed_at_ms, self.has_scaled_in) = (self.now_ms, false);
                let is_first = self.applied.insert((None, slot_ms));
                self.check("a scheduled action runs once per slot", is_first)
            }
            Effect::Triggered { alarm, sequence, measured_from_ms, decision } => {
                let is_first = self.applied.insert((Some(alarm), sequence));
                self.check("a trigger is applied at most once", is_first)?;
                let is_out = decision.change.direction == Direction::Out;
                self.check("scaling does not flap under constant load", !(is_out && self.has_scaled_in))?;
                self.has_scaled_in |= !is_out && measured_from_ms > self.disturbed_at_ms;
                self.check("a converged task count stays", self.now_ms < FAULTS_MS + SETTLING_MS)
            }
        }
    }

    fn check(&self, invariant: &str, holds: bool) -> Result<(), Violation> {
        if holds {
            return Ok(());
        }
        let Stored { desired, bounds, .. } = &self.stored;
        let load = self.load;
        let found = format!(
            "{desired} tasks in {bounds:?} at a load of {load} % and a target of {} %",
            self.settings.target
        );
        Err(Violation { at_ms: self.now_ms, invariant: invariant.to_owned(), found })
    }
}

#[test]
fn invariants_hold_for_more_seeds_than_the_main_simulation_runs() {
    for seed in 1..=200 {
        assert_eq!(run(seed, false).err(), None, "cargo xtask chaos replay {seed}");
    }
}
