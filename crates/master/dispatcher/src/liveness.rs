//! The leader's record of agent heartbeats, which applies the heartbeat timeout. Pure: the caller supplies
//! the time.

use crate::session_conflict;
use barque_model::InstanceId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Agents that fail at the same time can appear up to two heartbeats apart, because neither agents nor
/// reporting masters are synchronized. By default that is a quarter of the heartbeat timeout, so when one
/// agent times out, any that has been silent for this percentage of it is lost too.
const CORRELATED_LOSS_PERCENT: u32 = 75;

/// How much later than its true time a heartbeat may appear, because masters report it over the network.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(2);

/// This many new sessions within half a heartbeat timeout indicate that a master has failed, and that more of
/// its agents may still be reconnecting.
const RECONNECT_STORM_SESSIONS: usize = 100;

/// If this many instances resume at once, each after being silent for three eighths of the heartbeat timeout,
/// messages are being delayed in transit.
const STRAGGLERS: usize = 10;

/// Multiplier of the heartbeat timeout under strain. It is finite, so that permanently busy masters still
/// detect failed hosts.
const STRAINED_TIMEOUT_FACTOR: u32 = 4;

/// When each instance was last seen, by this master or according to another master's report.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    last_seen: BTreeMap<InstanceId, LastSeen>,
    /// The last heartbeat of each connected instance, or when this leader first saw it connected if that is
    /// later. A registration arrives through the log, possibly before the first liveness report.
    silent_since: BTreeMap<InstanceId, Instant>,
    /// Instances for which two agents are active at different masters.
    duplicates: BTreeSet<InstanceId>,
    /// When agent messages were last delayed, at a master or in transit.
    delayed_at: Option<Instant>,
    is_leader: bool,
}

#[derive(Debug, Clone, Copy)]
struct LastSeen {
    /// When this session was first seen.
    since: Instant,
    at: Instant,
    session_number: u64,
    node_id: u64,
}

/// The connectivity changes that the leader should propose.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectivityChanges {
    /// Instances whose agent has reconnected.
    pub(crate) connected: Vec<InstanceId>,
    /// Instances that have exceeded the heartbeat timeout.
    pub(crate) lost: Vec<InstanceId>,
}

impl Liveness {
    /// Records that an instance was seen at `at` in a session on `node_id`. Returns whether that session is
    /// the newest known.
    pub(crate) fn record_heartbeat(
        &mut self,
        instance: InstanceId,
        at: Instant,
        session_number: u64,
        node_id: u64,
    ) -> bool {
        let last_seen =
            self.last_seen.entry(instance).or_insert(LastSeen { since: at, at, session_number, node_id });
        let newest = session_number > last_seen.session_number
            || (session_number == last_seen.session_number && node_id == last_seen.node_id);
        if newest {
            let since = if session_number > last_seen.session_number { at } else { last_seen.since };
            *last_seen = LastSeen { since, at: last_seen.at.max(at), session_number, node_id };
        } else if session_conflict::is_duplicate_agent(last_seen.session_number, session_number)
            && at > last_seen.since + REPORT_DELAY_MAX
        {
            // The old session of an agent that restarted and moved to another master would be silent.
            self.duplicates.insert(instance);
        }
        newest
    }

    /// Records that a master is processing agent messages late.
    pub(crate) fn record_delay(&mut self, now: Instant) {
        self.delayed_at = Some(now);
    }

    /// Sets whether this master is the leader, and returns whether it has just become one. A new leader
    /// discards earlier heartbeats, so every agent gets a full heartbeat timeout.
    pub(crate) fn set_leader(&mut self, is_leader: bool) -> bool {
        let became_leader = is_leader && !self.is_leader;
        self.is_leader = is_leader;
        if became_leader {
            self.last_seen.clear();
            self.silent_since.clear();
        }
        became_leader
    }

    /// Returns the instances with duplicate agents detected since the last call.
    pub(crate) fn take_duplicates(&mut self) -> BTreeSet<InstanceId> {
        std::mem::take(&mut self.duplicates)
    }

    /// Records that the state now marks an instance as lost. If it registers again before the next
    /// evaluation, which would see no change, it still gets a full heartbeat timeout.
    pub(crate) fn mark_lost(&mut self, instance: InstanceId) {
        self.silent_since.remove(&instance);
    }

    /// Compares recorded heartbeats with each instance's `connected` flag in the state.
    ///
    /// Once one instance exceeds the heartbeat timeout, those that are close to it are lost too, so that the
    /// reconciler can immediately distinguish a host failure from a network failure. Sessions that have timed
    /// out are evicted, so that an agent whose session number went backwards is not rejected forever.
    pub(crate) fn evaluate(
        &mut self,
        known: impl Iterator<Item = (InstanceId, bool)>,
        now: Instant,
        heartbeat_timeout: Duration,
    ) -> ConnectivityChanges {
        let mut changes = ConnectivityChanges::default();
        if !self.is_leader {
            return changes;
        }
        // An instance lost by this rule reconnects only with a new heartbeat, because its last one is already
        // too old.
        let correlated_after = heartbeat_timeout * CORRELATED_LOSS_PERCENT / 100;
        let factor = if self.is_strained(now, heartbeat_timeout / 2) { STRAINED_TIMEOUT_FACTOR } else { 1 };
        let mut silent_since = BTreeMap::new();
        let mut silences = Vec::new();
        let mut stragglers = 0;
        for (instance, connected) in known {
            let last_seen = self.last_seen.get(&instance).map(|last_seen| last_seen.at);
            if connected {
                let since = self.silent_since.get(&instance).copied().unwrap_or(now);
                let last_heartbeat = last_seen.map_or(since, |at| at.max(since));
                silent_since.insert(instance, last_heartbeat);
                stragglers += usize::from(last_heartbeat - since >= heartbeat_timeout * 3 / 8);
                let silence = now.saturating_duration_since(last_heartbeat);
                if silence >= correlated_after * factor {
                    silences.push((instance, silence));
                }
            } else if last_seen.is_some_and(|at| now.saturating_duration_since(at) < correlated_after) {
                changes.connected.push(instance);
            }
        }
        if silences.iter().any(|(_, silence)| *silence >= heartbeat_timeout * factor) {
            changes.lost.extend(silences.into_iter().map(|(instance, _)| instance));
        }
        if stragglers >= STRAGGLERS {
            self.record_delay(now);
        }
        self.silent_since = silent_since;
        self.last_seen.retain(|_, last_seen| now.saturating_duration_since(last_seen.at) < heartbeat_timeout);
        changes
    }

    /// Returns whether a recent event makes silence more likely to be caused by the masters than by a host.
    fn is_strained(&self, now: Instant, window: Duration) -> bool {
        let is_recent = |at: Instant| now.saturating_duration_since(at) < window;
        self.delayed_at.is_some_and(is_recent)
            || self.last_seen.values().filter(|last_seen| is_recent(last_seen.since)).count()
                >= RECONNECT_STORM_SESSIONS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::limits::SESSIONS_PER_START;

    const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(8);
    const A: InstanceId = InstanceId(1);

    /// A leader whose leadership began at `start`, with a clock in seconds from then.
    struct World {
        liveness: Liveness,
        start: Instant,
    }

    impl World {
        fn leading() -> Self {
            let mut liveness = Liveness::default();
            assert!(liveness.set_leader(true));
            Self { liveness, start: Instant::now() + Duration::from_secs(1000) }
        }

        fn at(&self, second: i64) -> Instant {
            let distance = Duration::from_secs(second.unsigned_abs());
            if second < 0 { self.start - distance } else { self.start + distance }
        }

        fn record_heartbeat(&mut self, second: i64, session_number: u64, node_id: u64) -> bool {
            let at = self.at(second);
            self.liveness.record_heartbeat(A, at, session_number, node_id)
        }

        /// Evaluates instance A with the given `connected` flag. Returns `lost`, `connected` or `-`.
        fn evaluate(&mut self, connected: bool, second: i64) -> &'static str {
            let now = self.at(second);
            let changes = self.liveness.evaluate([(A, connected)].into_iter(), now, HEARTBEAT_TIMEOUT);
            match (changes.connected.as_slice(), changes.lost.as_slice()) {
                ([], []) => "-",
                ([A], []) => "connected",
                ([], [A]) => "lost",
                _ => panic!("{changes:?}"),
            }
        }
    }

    #[test]
    fn new_leader_waits_full_timeout() {
        let mut world = World::leading();
        world.record_heartbeat(-100, 1, 1);
        assert!(world.liveness.set_leader(false) | world.liveness.set_leader(true));
        assert_eq!(world.evaluate(true, 0), "-");
        assert_eq!(world.evaluate(true, 7), "-");
        assert_eq!(world.evaluate(true, 8), "lost");
    }

    /// Returns the second in which A, last seen in second 100, is lost if `each_second` runs from then until
    /// second `until`.
    fn lost_in(until: i64, each_second: fn(&mut World, i64)) -> Option<i64> {
        let mut world = World::leading();
        world.evaluate(true, 0);
        world.record_heartbeat(100, 1, 1);
        (100..200).find(|second| {
            if *second <= until {
                each_second(&mut world, *second);
            }
            world.evaluate(true, *second) == "lost"
        })
    }

    #[test]
    fn overload_extends_timeout_up_to_limit() {
        let late = |world: &mut World, second| world.liveness.record_delay(world.at(second));
        assert_eq!([102, 110, 200].map(|until| lost_in(until, late)), [108, 114, 132].map(Some));
    }

    #[test]
    fn reconnect_storm_extends_timeout() {
        fn reconnect_many(world: &mut World, second: i64, session_number: u64) {
            for other in (2..).take(RECONNECT_STORM_SESSIONS) {
                world.liveness.record_heartbeat(InstanceId(other), world.at(second), session_number, 1);
            }
        }
        assert_eq!(
            lost_in(110, |world, second| reconnect_many(world, second, second.unsigned_abs())),
            Some(114)
        );
        assert_eq!(lost_in(200, |world, second| reconnect_many(world, second, 1)), Some(108));
    }

    #[test]
    fn delayed_heartbeats_extend_timeout() {
        let lost_in = |others_interval_s: i64| {
            let mut world = World::leading();
            let all = || (1..).take(STRAGGLERS + 1).map(InstanceId);
            (0..100).find(|second| {
                let now = world.at(*second);
                for other in all().filter(|id| *id != A && second % others_interval_s == 0) {
                    world.liveness.record_heartbeat(other, now, 1, 1);
                }
                world.liveness.evaluate(all().map(|id| (id, true)), now, HEARTBEAT_TIMEOUT).lost == [A]
            })
        };
        assert_eq!([1, 2, 3].map(lost_in), [8, 8, 32].map(Some));
    }

    #[test]
    fn follower_marks_nothing_lost() {
        let mut world = World::leading();
        world.evaluate(true, 0);
        world.liveness.set_leader(false);
        assert_eq!(world.evaluate(true, 1000), "-");
    }

    #[test]
    fn timeout_marks_lost_and_heartbeat_reconnects() {
        let mut world = World::leading();
        world.record_heartbeat(5, 1, 1);
        assert_eq!(world.evaluate(true, 12), "-");
        assert_eq!(world.evaluate(true, 20), "lost");
        world.record_heartbeat(21, 1, 1);
        assert_eq!(world.evaluate(false, 21), "connected");
    }

    #[test]
    fn registration_starts_timeout() {
        let mut world = World::leading();
        world.record_heartbeat(1, 1, 1);
        assert_eq!(world.evaluate(true, 100), "-", "just registered");
        assert_eq!(world.evaluate(true, 107), "-");
        assert_eq!(world.evaluate(true, 108), "lost");
        assert_eq!(world.evaluate(false, 109), "-");
        assert_eq!(world.evaluate(true, 200), "-", "registered again");
    }

    #[test]
    fn reregistration_restarts_timeout() {
        let mut world = World::leading();
        assert_eq!(world.evaluate(true, 0), "-");
        assert_eq!(world.evaluate(true, 8), "lost");
        assert_eq!(world.evaluate(true, 9), "lost", "lost until the state records it");
        world.liveness.mark_lost(A);
        assert_eq!(world.evaluate(true, 10), "-", "registered again");
    }

    #[test]
    fn correlated_failures_are_lost_together() {
        let mut world = World::leading();
        let [b, c] = [InstanceId(2), InstanceId(3)];
        let evaluate = |world: &mut World, second| {
            let now = world.at(second);
            world.liveness.evaluate([A, b, c].map(|id| (id, true)).into_iter(), now, HEARTBEAT_TIMEOUT).lost
        };
        evaluate(&mut world, 0);
        for (instance, second) in [(A, 10), (b, 12), (c, 13)] {
            let at = world.at(second);
            world.liveness.record_heartbeat(instance, at, 1, 1);
        }
        assert_eq!(evaluate(&mut world, 17), []);
        assert_eq!(evaluate(&mut world, 18), [A, b]);
        let now = world.at(19);
        let known = [(A, false), (b, false), (c, true)];
        let after = world.liveness.evaluate(known.into_iter(), now, HEARTBEAT_TIMEOUT);
        assert_eq!(after, ConnectivityChanges::default(), "no instance should reconnect without a heartbeat");
    }

    #[test]
    fn stale_session_does_not_reconnect_instance() {
        let mut world = World::leading();
        world.record_heartbeat(-60, 1, 1);
        assert_eq!(world.evaluate(false, 0), "-");
    }

    #[test]
    fn newer_session_wins_across_masters() {
        let mut world = World::leading();
        assert!(world.record_heartbeat(0, 1, 1));
        assert!(world.record_heartbeat(0, 2, 3));
        assert!(!world.record_heartbeat(0, 1, 1));
        assert!(world.record_heartbeat(0, 2, 3));
    }

    #[test]
    fn active_superseded_session_is_duplicate() {
        let mut world = World::leading();
        let next = SESSIONS_PER_START;
        world.record_heartbeat(0, 5, 1);
        world.record_heartbeat(1, next, 2);
        assert!(!world.record_heartbeat(2, 5, 1), "the last heartbeat before a restart");
        assert_eq!(world.liveness.take_duplicates(), [].into());
        assert!(!world.record_heartbeat(9, next - 1, 1), "an old session that is still active");
        assert_eq!(world.liveness.take_duplicates(), [A].into());
        assert!(!world.record_heartbeat(9, next, 3), "the same copy at a third master");
        assert_eq!(world.liveness.take_duplicates(), [A].into());
        world.record_heartbeat(10, next + 1, 1);
        assert!(!world.record_heartbeat(15, next, 2), "a session delayed by the network");
        assert_eq!(world.liveness.take_duplicates(), [].into());
    }

    #[test]
    fn timed_out_session_is_evicted() {
        let mut world = World::leading();
        assert!(world.record_heartbeat(0, 57, 1));
        world.evaluate(true, 7);
        assert!(!world.record_heartbeat(7, 1, 2), "the old session should still be recorded");
        world.evaluate(true, 9);
        assert!(world.record_heartbeat(9, 1, 2), "an agent that reset its session number should be accepted");
    }
}
