//! Runs [`plan`] against seeded machines, drains, hooks and users, and checks its invariants.

use super::tests::group;
use super::*;
use barque_rng::Random;

const TICK_MS: u64 = 20_000;

struct World {
    group: Group,
    members: Vec<Member>,
    now_ms: u64,
    rng: Random,
}

impl World {
    fn below(&mut self, bound: u32) -> u32 {
        u32::try_from(self.rng.below(bound.into())).unwrap()
    }

    fn count(&self, predicate: impl Fn(&Member) -> bool) -> usize {
        self.members.iter().filter(|member| predicate(member)).count()
    }

    /// Changes the group as users and faults do.
    fn disturb(&mut self) {
        let action = self.below(30);
        let value = self.below(25);
        let member = self.members.get_mut(value as usize);
        match (action, member) {
            (0, _) => self.group.desired = value,
            (1, _) => self.group.suspended.launch = value < 5,
            (2, _) => self.group.suspended.terminate = value < 5,
            (3 | 4, Some(member)) => member.is_protected = !member.is_protected,
            (5, Some(member)) => member.agent = Agent::DisconnectedSince(self.now_ms),
            (6, _) if self.group.refresh.is_none() => self.start_refresh(),
            _ => {}
        }
    }

    fn start_refresh(&mut self) {
        self.group.refresh = Some(Refresh {
            started_at_ms: self.now_ms,
            progress_at_ms: self.now_ms,
            min_healthy_percent: [0, 50, 90, 100][self.below(4) as usize],
            max_healthy_percent: [100, 110, 200][self.below(3) as usize],
            warmup_ms: 30_000,
            ..Refresh::default()
        });
    }

    /// Lets the driver, the agents and the hooks make progress, then applies plans until none remains.
    fn tick(&mut self) {
        self.now_ms += TICK_MS;
        for index in (0..self.members.len()).rev() {
            let is_due = self.below(2) == 0;
            let hooks = self.hooks();
            let member = &mut self.members[index];
            match member.phase {
                Phase::Pending if is_due => {
                    (member.phase, member.phase_at_ms, member.hooks) =
                        (Phase::PendingWait, self.now_ms, hooks);
                }
                Phase::PendingProceed if is_due => {
                    (member.agent, member.needs_draining) = (Agent::Connected, true)
                }
                Phase::TerminatingWait if is_due => member.needs_draining = false,
                Phase::TerminatingProceed if is_due => drop(self.members.remove(index)),
                Phase::Pending
                | Phase::PendingWait
                | Phase::PendingProceed
                | Phase::InService
                | Phase::TerminatingWait
                | Phase::TerminatingProceed => {}
            }
        }
        for round in 0.. {
            let steps = plan(&self.group, &self.members, self.now_ms);
            if steps.is_empty() {
                break;
            }
            assert!(round < 20, "the plans do not settle: {steps:?}");
            for step in steps {
                self.apply(step);
            }
        }
    }

    fn hooks(&mut self) -> Vec<Hook> {
        let hook = Hook { deadline_ms: self.now_ms + TICK_MS, abandons: false };
        Vec::from_iter((self.below(3) == 0).then_some(hook))
    }

    fn apply(&mut self, step: Step) {
        let now_ms = self.now_ms;
        match step {
            Step::Launch(zone) => {
                assert!(!self.group.suspended.launch);
                self.members.push(Member {
                    zone,
                    phase_at_ms: now_ms,
                    launched_at_ms: now_ms,
                    ..Member::default()
                });
            }
            Step::Advance(index, phase) => {
                let member = &mut self.members[index];
                assert!(member.hooks.iter().all(|hook| hook.deadline_ms <= now_ms), "a hook was cut short");
                let is_busy = member.needs_draining && member.agent == Agent::Connected;
                assert!(
                    phase != Phase::TerminatingProceed || !is_busy,
                    "an instance with tasks was terminated"
                );
                (member.phase, member.phase_at_ms, member.hooks) = (phase, now_ms, Vec::new());
            }
            Step::Terminate(index, reason) => self.terminate(index, reason),
            Step::MarkUnhealthy(index) => {
                assert_ne!(self.members[index].agent, Agent::Connected);
                self.members[index].is_unhealthy = true;
            }
            Step::CompleteRefresh | Step::FailRefresh => self.group.refresh = None,
        }
    }

    fn terminate(&mut self, index: usize, reason: Reason) {
        let hooks = self.hooks();
        let desired = self.group.desired as usize;
        let member = &mut self.members[index];
        assert!(member.phase.is_live() && !self.group.suspended.terminate);
        let is_voluntary = matches!(reason, Reason::ScaleIn | Reason::Refresh);
        assert!(!is_voluntary || !member.is_protected || member.phase == Phase::Pending);
        (member.phase, member.phase_at_ms, member.hooks) = (Phase::TerminatingWait, self.now_ms, hooks);
        if reason == Reason::ScaleIn {
            assert!(self.count(|member| member.phase.is_live()) >= desired);
        }
        let in_service = self.count(|member| member.phase == Phase::InService);
        if let (Reason::Refresh, Some(refresh)) = (reason, &mut self.group.refresh) {
            let minimum = (desired * refresh.min_healthy_percent as usize).div_ceil(100);
            let slack = usize::from(refresh.min_healthy_percent < 100 && minimum == desired);
            assert!(in_service + slack >= minimum, "{in_service} of {desired} in {refresh:?}");
            refresh.progress_at_ms = self.now_ms;
        }
    }

    /// Stops the disturbances and checks that the group converges.
    fn settle(&mut self) {
        self.group.suspended = Suspended::default();
        self.members.iter_mut().for_each(|member| member.is_protected = false);
        (0..500).for_each(|_| self.tick());
        let ready = self.count(|member| member.phase == Phase::InService && member.agent == Agent::Connected);
        assert_eq!([ready, self.members.len()], [self.group.desired as usize; 2]);
        assert_eq!(self.group.refresh, None);
    }
}

#[test]
fn groups_converge_without_violating_drains_hooks_or_protection() {
    for seed in 0..30 {
        let mut world = World { group: group(5), members: Vec::new(), now_ms: 0, rng: Random::new(seed) };
        for _ in 0..200 {
            world.disturb();
            world.tick();
        }
        world.settle();
        let started_at_ms = world.now_ms;
        world.start_refresh();
        world.settle();
        assert_eq!(world.count(|member| member.launched_at_ms <= started_at_ms), 0, "seed {seed}");
    }
}
