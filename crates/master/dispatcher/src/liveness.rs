//! Who was heard of, as the leader keeps it. Pure: time comes in.

use crate::rivals;
use barque_model::InstanceId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Silences that begin together are known up to two heartbeats apart, for neither agents nor the masters that vouch for them
/// are in step. That is a quarter of `lost_after` by default, so who has been silent for the rest of it is lost as well.
const TOGETHER_PERCENT: u32 = 75;

/// By how much a last word may seem later than it was, for masters tell of it over a network.
const LATE_MAX: Duration = Duration::from_secs(2);

/// So many new sessions within half of `lost_after` are a crowd: a master has gone, and more of its agents may wait at the others' doors.
const CROWD: usize = 100;

/// So many instances that speak again at once, each after three eighths of `lost_after`, show that messages are held up on their way.
const STRAGGLERS: usize = 10;

/// Under strain a silence must be so many times as long. It has an end, or masters that are always busy would never miss a machine.
const STRAINED_TIMES: u32 = 4;

/// When each instance was heard of last, by a master that vouched for it or by this one.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    heard: BTreeMap<InstanceId, Heard>,
    /// The last word of each instance that the state calls connected; at the earliest, when this leader first knew it so. Registering
    /// is a word from the agent that comes with the log and not with a vouch, and the vouch may come later.
    silent_since: BTreeMap<InstanceId, Instant>,
    /// Instances as which two agents speak, at two masters.
    rivals: BTreeSet<InstanceId>,
    /// When what agents say was last late, at a master or before it.
    late_at: Option<Instant>,
    leads: bool,
}

#[derive(Debug, Clone, Copy)]
struct Heard {
    /// Since when in this session.
    since: Instant,
    at: Instant,
    session_number: u64,
    node_id: u64,
}

/// What the leader should propose.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdicts {
    /// Instances whose agent came back.
    pub(crate) connected: Vec<InstanceId>,
    /// Instances that have been silent for too long.
    pub(crate) lost: Vec<InstanceId>,
}

impl Liveness {
    /// Notes that an instance was heard of at `at` in a session held by `node_id`. Answers whether that session is the newest
    /// known.
    pub(crate) fn note(
        &mut self,
        instance: InstanceId,
        at: Instant,
        session_number: u64,
        node_id: u64,
    ) -> bool {
        let heard = self.heard.entry(instance).or_insert(Heard { since: at, at, session_number, node_id });
        let newest = session_number > heard.session_number
            || (session_number == heard.session_number && node_id == heard.node_id);
        if newest {
            let since = if session_number > heard.session_number { at } else { heard.since };
            *heard = Heard { since, at: heard.at.max(at), session_number, node_id };
        } else if rivals::are_rivals(heard.session_number, session_number) && at > heard.since + LATE_MAX {
            // What is left of an agent that has started again at another master is silent.
            self.rivals.insert(instance);
        }
        newest
    }

    /// Notes that a master is late with what its agents say.
    pub(crate) fn note_late(&mut self, now: Instant) {
        self.late_at = Some(now);
    }

    /// Tells whether this master leads now; answers whether it has just begun to. What was heard before is not held against
    /// anybody: every agent gets the whole silence again.
    pub(crate) fn lead(&mut self, leads: bool) -> bool {
        let begins = leads && !self.leads;
        self.leads = leads;
        if begins {
            self.heard.clear();
            self.silent_since.clear();
        }
        begins
    }

    /// Instances as which two agents speak, since this was asked last.
    pub(crate) fn take_rivals(&mut self) -> BTreeSet<InstanceId> {
        std::mem::take(&mut self.rivals)
    }

    /// Notes that the state has come to call an instance lost. Should it register again before the next judgement, which would
    /// then see no difference, it has the whole silence again.
    pub(crate) fn recorded_lost(&mut self, instance: InstanceId) {
        self.silent_since.remove(&instance);
    }

    /// Compares what was heard with what the state says of each instance (`connected`). Once somebody has been silent for
    /// `lost_after`, those are lost too whose silence lasts nearly as long: who decides about replacements has to see at once
    /// whether a machine is gone or a network. Sessions that have been silent for too long are forgotten, so that an agent
    /// whose count of sessions went back is not refused for ever.
    pub(crate) fn judge(
        &mut self,
        known: impl Iterator<Item = (InstanceId, bool)>,
        now: Instant,
        lost_after: Duration,
    ) -> Verdicts {
        let mut verdicts = Verdicts::default();
        if !self.leads {
            return verdicts;
        }
        // Whoever is lost by this has to speak again to be back: his last word is never so fresh.
        let together_after = lost_after * TOGETHER_PERCENT / 100;
        let times = if self.is_strained(now, lost_after / 2) { STRAINED_TIMES } else { 1 };
        let mut silent_since = BTreeMap::new();
        let (mut silences, mut stragglers) = (Vec::new(), 0);
        for (instance, connected) in known {
            let heard = self.heard.get(&instance).map(|heard| heard.at);
            if connected {
                let since = self.silent_since.get(&instance).copied().unwrap_or(now);
                let last_word = heard.map_or(since, |at| at.max(since));
                silent_since.insert(instance, last_word);
                stragglers += usize::from(last_word - since >= lost_after * 3 / 8);
                let silence = now.saturating_duration_since(last_word);
                if silence >= together_after * times {
                    silences.push((instance, silence));
                }
            } else if heard.is_some_and(|at| now.saturating_duration_since(at) < together_after) {
                verdicts.connected.push(instance);
            }
        }
        if silences.iter().any(|(_, silence)| *silence >= lost_after * times) {
            verdicts.lost.extend(silences.into_iter().map(|(instance, _)| instance));
        }
        if stragglers >= STRAGGLERS {
            self.note_late(now);
        }
        self.silent_since = silent_since;
        self.heard.retain(|_, heard| now.saturating_duration_since(heard.at) < lost_after);
        verdicts
    }

    /// Whether something has happened `lately` after which silence says more about the masters than about a machine.
    fn is_strained(&self, now: Instant, lately: Duration) -> bool {
        let is_recent = |at: Instant| now.saturating_duration_since(at) < lately;
        self.late_at.is_some_and(is_recent)
            || self.heard.values().filter(|heard| is_recent(heard.since)).count() >= CROWD
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::limits::SESSIONS_PER_START;

    const LOST_AFTER: Duration = Duration::from_secs(8);
    const A: InstanceId = InstanceId(1);

    /// A leader that began to lead at `start`, with a clock that counts seconds from then.
    struct World {
        liveness: Liveness,
        start: Instant,
    }

    impl World {
        fn leading() -> Self {
            let mut liveness = Liveness::default();
            assert!(liveness.lead(true));
            Self { liveness, start: Instant::now() + Duration::from_secs(1000) }
        }

        fn at(&self, second: i64) -> Instant {
            let distance = Duration::from_secs(second.unsigned_abs());
            if second < 0 { self.start - distance } else { self.start + distance }
        }

        fn note(&mut self, second: i64, session_number: u64, node_id: u64) -> bool {
            let at = self.at(second);
            self.liveness.note(A, at, session_number, node_id)
        }

        /// `lost`, `connected` or `-`, for the instance A of which the state says `connected` or not.
        fn judge(&mut self, connected: bool, second: i64) -> &'static str {
            let now = self.at(second);
            let verdicts = self.liveness.judge([(A, connected)].into_iter(), now, LOST_AFTER);
            match (verdicts.connected.as_slice(), verdicts.lost.as_slice()) {
                ([], []) => "-",
                ([A], []) => "connected",
                ([], [A]) => "lost",
                _ => panic!("{verdicts:?}"),
            }
        }
    }

    #[test]
    fn nobody_is_lost_before_the_leader_has_waited_itself() {
        let mut world = World::leading();
        world.note(-100, 1, 1);
        assert!(world.liveness.lead(false) | world.liveness.lead(true));
        assert_eq!(world.judge(true, 0), "-");
        assert_eq!(world.judge(true, 7), "-");
        assert_eq!(world.judge(true, 8), "lost");
    }

    /// The second in which A, heard last in second 100, is lost if `each_second` happens from then until second `until`.
    fn lost_in(until: i64, each_second: fn(&mut World, i64)) -> Option<i64> {
        let mut world = World::leading();
        world.judge(true, 0);
        world.note(100, 1, 1);
        (100..200).find(|second| {
            if *second <= until {
                each_second(&mut world, *second);
            }
            world.judge(true, *second) == "lost"
        })
    }

    #[test]
    fn a_master_that_is_late_puts_the_verdict_off_but_not_for_ever() {
        let late = |world: &mut World, second| world.liveness.note_late(world.at(second));
        assert_eq!([102, 110, 200].map(|until| lost_in(until, late)), [108, 114, 132].map(Some));
    }

    #[test]
    fn so_does_a_crowd_that_arrives_and_not_one_that_is_there() {
        fn crowd(world: &mut World, second: i64, session_number: u64) {
            for other in (2..).take(CROWD) {
                world.liveness.note(InstanceId(other), world.at(second), session_number, 1);
            }
        }
        assert_eq!(lost_in(110, |world, second| crowd(world, second, second.unsigned_abs())), Some(114));
        assert_eq!(lost_in(200, |world, second| crowd(world, second, 1)), Some(108));
    }

    #[test]
    fn so_do_others_whose_silence_comes_to_an_end() {
        let lost_in = |others_speak_every: i64| {
            let mut world = World::leading();
            let all = || (1..).take(STRAGGLERS + 1).map(InstanceId);
            (0..100).find(|second| {
                let now = world.at(*second);
                for other in all().filter(|id| *id != A && second % others_speak_every == 0) {
                    world.liveness.note(other, now, 1, 1);
                }
                world.liveness.judge(all().map(|id| (id, true)), now, LOST_AFTER).lost == [A]
            })
        };
        assert_eq!([1, 2, 3].map(lost_in), [8, 8, 32].map(Some));
    }

    #[test]
    fn a_follower_judges_nobody() {
        let mut world = World::leading();
        world.judge(true, 0);
        world.liveness.lead(false);
        assert_eq!(world.judge(true, 1000), "-");
    }

    #[test]
    fn silence_makes_lost_and_a_word_makes_connected() {
        let mut world = World::leading();
        world.note(5, 1, 1);
        assert_eq!(world.judge(true, 12), "-");
        assert_eq!(world.judge(true, 20), "lost");
        world.note(21, 1, 1);
        assert_eq!(world.judge(false, 21), "connected");
    }

    #[test]
    fn an_instance_that_has_just_registered_is_not_lost_before_its_first_vouch() {
        let mut world = World::leading();
        world.note(1, 1, 1);
        assert_eq!(world.judge(true, 100), "-", "registered now");
        assert_eq!(world.judge(true, 107), "-");
        assert_eq!(world.judge(true, 108), "lost");
        assert_eq!(world.judge(false, 109), "-");
        assert_eq!(world.judge(true, 200), "-", "registered again");
    }

    #[test]
    fn an_instance_that_was_lost_and_registers_before_the_next_judgement_is_not_lost_again() {
        let mut world = World::leading();
        assert_eq!(world.judge(true, 0), "-");
        assert_eq!(world.judge(true, 8), "lost");
        assert_eq!(world.judge(true, 9), "lost", "until it is recorded");
        world.liveness.recorded_lost(A);
        assert_eq!(world.judge(true, 10), "-", "registered again");
    }

    #[test]
    fn those_who_went_silent_together_are_lost_together() {
        let mut world = World::leading();
        let [b, c] = [InstanceId(2), InstanceId(3)];
        let judge = |world: &mut World, second| {
            let now = world.at(second);
            world.liveness.judge([A, b, c].map(|id| (id, true)).into_iter(), now, LOST_AFTER).lost
        };
        judge(&mut world, 0);
        for (instance, second) in [(A, 10), (b, 12), (c, 13)] {
            let at = world.at(second);
            world.liveness.note(instance, at, 1, 1);
        }
        assert_eq!(judge(&mut world, 17), []);
        assert_eq!(judge(&mut world, 18), [A, b]);
        let (now, known) = (world.at(19), [(A, false), (b, false), (c, true)]);
        let after = world.liveness.judge(known.into_iter(), now, LOST_AFTER);
        assert_eq!(after, Verdicts::default(), "nobody is back who has not spoken");
    }

    #[test]
    fn a_session_that_is_silent_itself_connects_nobody() {
        let mut world = World::leading();
        world.note(-60, 1, 1);
        assert_eq!(world.judge(false, 0), "-");
    }

    #[test]
    fn the_newer_session_wins_wherever_it_is() {
        let mut world = World::leading();
        assert!(world.note(0, 1, 1));
        assert!(world.note(0, 2, 3));
        assert!(!world.note(0, 1, 1));
        assert!(world.note(0, 2, 3));
    }

    #[test]
    fn who_speaks_on_beside_his_successor_is_a_rival() {
        let mut world = World::leading();
        let next = SESSIONS_PER_START;
        world.note(0, 5, 1);
        world.note(1, next, 2);
        assert!(!world.note(2, 5, 1), "its last word before it started again");
        assert_eq!(world.liveness.take_rivals(), [].into());
        assert!(!world.note(9, next - 1, 1), "one that went on");
        assert_eq!(world.liveness.take_rivals(), [A].into());
        assert!(!world.note(9, next, 3), "the same copy at a third master");
        assert_eq!(world.liveness.take_rivals(), [A].into());
        world.note(10, next + 1, 1);
        assert!(!world.note(15, next, 2), "a session that a network held up");
        assert_eq!(world.liveness.take_rivals(), [].into());
    }

    #[test]
    fn a_session_that_fell_silent_is_forgotten() {
        let mut world = World::leading();
        assert!(world.note(0, 57, 1));
        world.judge(true, 7);
        assert!(!world.note(7, 1, 2), "still in its place");
        world.judge(true, 9);
        assert!(world.note(9, 1, 2), "the agent lost its count");
    }
}
