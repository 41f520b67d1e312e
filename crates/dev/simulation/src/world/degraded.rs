//! Sustained network faults, and the liveness that must hold while they last.
//!
//! Ordinary runs mix these faults with all others and check liveness only after the repair. Every fifth seed
//! instead runs drills: one isolated fault at a time, during which the cluster must keep accepting writes.

use std::collections::BTreeSet;
use std::time::Duration;

use barque_consensus::Timing;

use super::{Event, World};
use crate::fault::LATENCY_MAX;
use crate::network::{self, name};
use crate::system;

/// Fault-free time before each drill.
const QUIET_PERIOD: Duration = Duration::from_secs(4);
/// Time that the cluster has to adapt to a fault with the default timing. Doubled for `Timing::Wan`.
const SETTLE: Duration = Duration::from_secs(5);
/// Final part of that time, in which users do not write. Acknowledged entries also renew the leader lease and
/// would mask failing heartbeats.
const IDLE: Duration = Duration::from_secs(3);
/// Window in which writes must then succeed.
const WINDOW: Duration = Duration::from_secs(5);
/// The longest supported round trip between an agent and a master.
const AGENT_ROUND_TRIP_MS: u64 = 600;

/// How far ahead the clock of a restarted master is.
const STARTUP_SKEW_S: i64 = 50 * 60;

/// A directed link between two machines.
type Link = (u64, u64);

/// A sustained network fault.
#[derive(Debug, Clone)]
pub(crate) enum Degradation {
    /// Every message on these links is delayed, in both directions.
    Latency { links: Vec<Link>, round_trip_ms: u64 },
    /// The first machine of each link cannot open connections to the second, which still can in the other
    /// direction. With `resets`, its established connections break as well.
    OneWayConnections { links: Vec<Link>, resets: bool },
}

/// What was observed on one master during a drill's window.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Availability {
    pub(crate) has_written: bool,
    pub(crate) was_unready: bool,
}

/// Returns the masters' timing if this seed runs drills.
pub(super) fn drill_timing(seed: u64) -> Option<Timing> {
    seed.is_multiple_of(5).then_some(if seed.is_multiple_of(15) { Timing::Wan } else { Timing::default() })
}

impl World {
    /// Applies a sustained fault to one or all links of a machine, alongside other incidents.
    pub(crate) fn degrade_at_random(&mut self, machine: u64, is_latency: bool, outage_ms: u64) {
        let others =
            self.random.shuffle(self.machines().into_iter().filter(|other| *other != machine).collect());
        let count = if self.random.chance(500) { 1 } else { others.len() };
        let is_inbound = self.random.chance(500);
        let link = |other| if is_inbound { (other, machine) } else { (machine, other) };
        let links = others.into_iter().take(count).map(link).collect();
        let fault = if is_latency {
            Degradation::Latency { links, round_trip_ms: 40 << self.random.below(7) }
        } else {
            Degradation::OneWayConnections { links, resets: self.random.chance(500) }
        };
        self.degrade(&fault);
        self.schedule(outage_ms, Event::Restore(fault));
    }

    fn degrade(&mut self, fault: &Degradation) {
        self.trace(format_args!("{fault:?}"));
        match fault {
            Degradation::Latency { links, round_trip_ms } => {
                for (from, to) in links {
                    self.sim.set_link_latency(
                        name(*from),
                        name(*to),
                        Duration::from_millis(round_trip_ms / 2),
                    );
                }
            }
            Degradation::OneWayConnections { links, resets } => {
                links.iter().for_each(|(from, to)| network::block(*from, *to, *resets));
            }
        }
    }

    pub(super) fn restore_links(&mut self, fault: &Degradation) {
        match fault {
            Degradation::Latency { links, .. } => {
                links.iter().for_each(|(from, to)| self.set_jitter(*from, *to, LATENCY_MAX));
            }
            Degradation::OneWayConnections { links, .. } => {
                links.iter().for_each(|(from, to)| network::unblock(*from, *to));
            }
        }
    }

    /// Gives each message on a link a random delay between zero and `latency_max`.
    pub(super) fn set_jitter(&self, first: u64, second: u64, latency_max: Duration) {
        self.sim.set_link_latency(name(first), name(second), Duration::ZERO);
        self.sim.set_link_max_message_latency(name(first), name(second), latency_max);
    }

    /// Runs drills until `span` has elapsed, and at least one.
    pub(super) fn run_drills(&mut self, span: Duration) {
        system::buggify().end();
        for number in self.seed / 5.. {
            self.run_for(QUIET_PERIOD);
            let (fault, tolerated) = self.drill(number);
            self.count("network drill");
            self.degrade(&fault);
            self.run_for(if self.timing == Timing::Wan { 2 * SETTLE } else { SETTLE } - IDLE);
            self.oracle.set_idle(true);
            self.run_for(IDLE);
            self.oracle.set_idle(false);
            self.oracle.take_service();
            let connections = self.agent_connections();
            self.run_for(WINDOW);
            self.check_availability(&fault, tolerated);
            if tolerated == 0 && self.agent_connections() != connections {
                self.oracle
                    .violate("agents keep their sessions at a supported round trip", format!("{fault:?}"));
            }
            self.restore_links(&fault);
            if self.sim.elapsed() >= span || self.oracle.violation().is_some() {
                return;
            }
        }
    }

    /// Gives one master a nearly full disk, or restarts it with a wrong clock. All masters must keep serving.
    pub(super) fn run_host_drill(&mut self) {
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        let master = self.random.pick(&masters).unwrap_or_default();

        let fault = if self.seed.is_multiple_of(10) {
            self.masters[&master].low_space.notify_one();
            "disk of a minority nearly full"
        } else {
            self.oracle.expect_right_majority();
            system::set_skew(master, STARTUP_SKEW_S);
            self.kill(master, 100);
            "master started with a wrong clock"
        };

        self.count(fault);
        self.run_for(3 * SETTLE);
        self.oracle.take_service();
        self.run_for(WINDOW);
        self.check_availability(&fault, 0);
    }

    /// Returns the fault of a drill, and how many masters it may make unavailable.
    fn drill(&mut self, number: u64) -> (Degradation, usize) {
        let leader = self.oracle.leader();
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        let followers: Vec<u64> = masters.iter().copied().filter(|id| *id != leader).collect();
        let follower = self.random.pick(&followers).unwrap_or_default();
        let pairs = |from: &[u64], to: &[u64]| -> Vec<Link> {
            from.iter()
                .flat_map(|from| to.iter().map(|to| (*from, *to)))
                .filter(|(from, to)| from != to)
                .collect()
        };
        let supported_ms = u64::try_from(self.timing.round_trip_max().as_millis()).unwrap_or(u64::MAX);
        // Delivery is rounded up to the next simulation step.
        let supported =
            |links, round_trip_ms: u64| Degradation::Latency { links, round_trip_ms: round_trip_ms - 10 };
        let excessive_ms = supported_ms + (20 << self.random.below(9));
        let excessive = |links| Degradation::Latency { links, round_trip_ms: excessive_ms };
        let blocked = |links, resets| Degradation::OneWayConnections { links, resets };
        let agents: Vec<u64> = self.instances.keys().copied().collect();
        match number % 10 {
            1 => (supported(pairs(&masters, &masters), supported_ms), 0),
            2 => (blocked(pairs(&followers, &[leader]), true), 1),
            3 => (excessive(pairs(&[leader], &followers)), 1),
            4 => (supported(pairs(&agents, &masters), AGENT_ROUND_TRIP_MS), 0),
            5 => (blocked(pairs(&[leader], &followers), self.random.chance(500)), 1),
            6 => (supported(pairs(&[leader], &followers), supported_ms), 0),
            7 => (excessive(pairs(&[follower], &masters)), 1),
            8 => (
                blocked(
                    vec![if self.random.chance(500) { (follower, leader) } else { (leader, follower) }],
                    true,
                ),
                1,
            ),
            9 => (excessive(vec![(leader, follower)]), 1),
            _ => (excessive(pairs(&[leader], &followers)), 1),
        }
    }

    fn check_availability(&self, fault: &impl std::fmt::Debug, tolerated: usize) {
        let availability = self.oracle.take_service();
        let availability_of = |id: &u64| availability.get(id).copied().unwrap_or_default();
        let idle: BTreeSet<u64> =
            self.masters.keys().copied().filter(|id| !availability_of(id).has_written).collect();
        if idle.len() > tolerated {
            let found = format!("masters {idle:?} acknowledged no write under {fault:?}");
            self.oracle.violate("writes succeed during a sustained fault", found);
        }
        if let Some(id) = idle.iter().find(|id| !availability_of(id).was_unready) {
            let found = format!("master {id} was ready and acknowledged no write under {fault:?}");
            self.oracle.violate("a master that cannot serve reports itself unready", found);
        }
        let unready = self.masters.keys().filter(|id| availability_of(id).was_unready).count();
        if unready > tolerated {
            let found = format!("{unready} masters were unready under {fault:?}");
            self.oracle.violate("a master that can serve reports itself ready", found);
        }
    }

    /// Returns how many connections each agent has opened. Every new session opens one.
    fn agent_connections(&self) -> Vec<u64> {
        self.instances.keys().map(|id| network::connections_opened_by(*id)).collect()
    }

    pub(super) fn run_for(&mut self, span: Duration) {
        let until = self.sim.elapsed() + span;
        while self.sim.elapsed() < until && self.oracle.violation().is_none() {
            self.step();
        }
    }
}
