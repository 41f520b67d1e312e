//! What never happens, whatever the runtime does.

use crate::fixture::{containers, settings};
use barque_model::{TaskId, TaskStatus, Timestamp};
use barque_task_engine::{Action, Fact, Failure, FailureKind, Observed, ObservedState, Started, TaskRun};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// A machine with whims, each drawn in turn.
struct Machine {
    whims: Vec<u8>,
    next: usize,
    hangs: bool,
    /// What it has: container to exit code, if it has ended.
    containers: BTreeMap<String, Option<Option<i32>>>,
    /// When each ended last.
    ends: BTreeMap<String, Timestamp>,
    starts: BTreeMap<String, u32>,
}

impl Machine {
    fn new(whims: Vec<u8>, hangs: bool) -> Self {
        let (containers, ends, starts) = Default::default();
        Self { whims, next: 0, hangs, containers, ends, starts }
    }

    fn whim(&mut self) -> u8 {
        let whim = self.whims.get(self.next % self.whims.len().max(1)).copied().unwrap_or_default();
        self.next += 1;
        whim
    }

    /// Carries an action out; nothing if it hangs.
    fn act(&mut self, action: &Action, now: Timestamp) -> Vec<Fact> {
        let whim = self.whim();
        if self.hangs && whim >= 250 {
            return Vec::new();
        }
        let failure =
            |kind| Fact::Failed { action: action.clone(), failure: Failure { kind, reason: "no".into() } };
        let is_cleaning = matches!(action, Action::Signal { .. } | Action::RemoveSandbox);
        match whim {
            200..=219 => return vec![failure(FailureKind::Transient)],
            220..=229 if !is_cleaning => return vec![failure(FailureKind::Final)],
            _ => {}
        }
        let exited = |container: &String, exit_code| Fact::Exited {
            container: container.clone(),
            exit_code,
            oom_killed: false,
            at: now,
        };
        match action {
            Action::CreateSandbox => vec![Fact::SandboxCreated],
            Action::Pull { image } => {
                let (image, image_digest) = (image.clone(), String::new());
                vec![Fact::Pulled { image, image_digest, is_from_registry: false }]
            }
            Action::Create { container } => {
                self.containers.entry(container.clone()).or_insert(None);
                vec![Fact::Created { container: container.clone() }]
            }
            Action::Start { container } => {
                *self.starts.entry(container.clone()).or_default() += 1;
                self.containers.insert(container.clone(), Some(None));
                let started = Started { at: now, ..Started::default() };
                let started = Fact::Started { container: container.clone(), started };
                match whim {
                    0..=29 => {
                        self.containers.insert(container.clone(), Some(Some(1)));
                        vec![exited(container, 1), started]
                    }
                    30..=59 => {
                        self.containers.insert(container.clone(), Some(Some(0)));
                        vec![started.clone(), exited(container, 0), started]
                    }
                    _ => vec![started],
                }
            }
            Action::Restart { container } => {
                let state = self.containers.get(container).copied().flatten();
                assert!(state.flatten().is_some(), "{container} is started again while it is {state:?}");
                self.containers.insert(container.clone(), Some(None));
                let started = Started { at: now, ..Started::default() };
                vec![Fact::Started { container: container.clone(), started }]
            }
            Action::Signal { container, signal } => {
                let signalled = Fact::Signalled { container: container.clone(), signal: *signal };
                if *signal == 9 || whim < 128 {
                    self.containers.insert(container.clone(), Some(Some(128 + signal)));
                    vec![signalled, exited(container, 128 + signal)]
                } else {
                    vec![signalled]
                }
            }
            Action::CheckHealth { container } => {
                vec![Fact::HealthChecked { container: container.clone(), is_healthy: whim < 128 }]
            }
            Action::RemoveSandbox => {
                self.containers.clear();
                vec![Fact::SandboxRemoved]
            }
        }
    }

    fn list(&self) -> Vec<Observed> {
        let state = |name: &String, ended: &Option<Option<i32>>| match ended {
            None => ObservedState::Created,
            Some(None) => ObservedState::Running { started_at: Timestamp(0) },
            Some(Some(exit_code)) => {
                let at = self.ends.get(name).copied().unwrap_or_default();
                ObservedState::Exited { exit_code: *exit_code, oom_killed: false, at }
            }
        };
        let one = |(name, ended): (&String, &Option<Option<i32>>)| Observed {
            container: name.clone(),
            runtime_id: String::new(),
            image_digest: String::new(),
            bindings: Vec::new(),
            state: state(name, ended),
        };
        self.containers.iter().map(one).collect()
    }

    fn runs(&self) -> BTreeSet<&String> {
        self.containers.iter().filter(|(_, ended)| **ended == Some(None)).map(|(name, _)| name).collect()
    }
}

const TASKS: [&str; 4] = [
    "app essential restart=60!143\n side restart=1 volumes=app",
    "app essential stop=3",
    "init\n app essential after=init:SUCCESS health\n side after=app:HEALTHY",
    "a image=x essential\n b image=x essential after=a:START start=4\n c after=b:COMPLETE",
];

/// Lets a task live on a machine: acts, restarts the agent now and then, wants it stopped in the end.
fn live(task: &str, mut machine: Machine, restarts: &[u8]) -> Result<(TaskRun, Machine), TestCaseError> {
    let definitions = containers(task);
    let mut run = TaskRun::new(TaskId(9), definitions.clone(), settings());
    let mut now = Timestamp(0);
    let mut highest = TaskStatus::Provisioning;
    for round in 0..800_usize {
        if round == 200 {
            run.observe(Fact::StopWanted, now);
        }
        if restarts.contains(&u8::try_from(round % 256).unwrap_or_default()) && round < 256 {
            run = TaskRun::resume(TaskId(9), definitions.clone(), settings(), run.progress().clone());
            run.adopt(&machine.list(), now);
        }
        let step = run.step(now);
        prop_assert!(run.status() >= highest, "{} after {highest}", run.status());
        highest = run.status();
        if run.is_stopped() {
            prop_assert!(machine.runs().is_empty(), "STOPPED while {:?} run", machine.runs());
        }
        let facts: Vec<Fact> = step.actions.iter().flat_map(|action| machine.act(action, now)).collect();
        for fact in &facts {
            if let Fact::Exited { container, at, .. } = fact {
                machine.ends.insert(container.clone(), *at);
            }
        }
        let is_idle = facts.is_empty();
        for fact in facts {
            run.observe(fact, now);
        }
        if is_idle {
            match step.wake_at {
                Some(at) => now = at.max(now),
                None if round >= 200 => break,
                None => {}
            }
        } else {
            now = now.plus_ms(1);
        }
    }
    Ok((run, machine))
}

/// The last whim is a good one: a machine that refuses everything for ever never lets anything end.
fn whims() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..60).prop_map(|mut whims| {
        whims.push(100);
        whims
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_container_starts_twice_and_every_task_ends(
        task in 0..TASKS.len(),
        whims in whims(),
        restarts in proptest::collection::vec(any::<u8>(), 0..4),
    ) {
        let machine = Machine::new(whims, false);
        let (run, machine) = live(TASKS[task], machine, &restarts)?;
        prop_assert!(run.is_finished(), "{:?}", run.report());
        for (name, count) in &machine.starts {
            prop_assert_eq!(*count, 1, "{}", name);
        }
    }

    #[test]
    fn what_hangs_is_never_stopped_while_it_runs(
        task in 0..TASKS.len(),
        whims in whims(),
        restarts in proptest::collection::vec(any::<u8>(), 0..4),
    ) {
        let machine = Machine::new(whims, true);
        let (run, machine) = live(TASKS[task], machine, &restarts)?;
        // Whatever hangs: nothing stays PENDING, and nothing starts twice.
        prop_assert!(run.status() >= TaskStatus::Stopping, "{:?}", run.report());
        prop_assert!(machine.starts.values().all(|count| *count == 1));
    }

    #[test]
    fn stopped_is_final(facts in proptest::collection::vec((0..9_u8, any::<bool>()), 0..40)) {
        let mut run = TaskRun::new(TaskId(9), containers("app essential"), settings());
        run.observe(Fact::StopWanted, Timestamp(0));
        run.step(Timestamp(0));
        prop_assert!(run.is_stopped());
        let report = run.report();
        for (nth, (fact, flag)) in facts.into_iter().enumerate() {
            let now = Timestamp(nth as u64);
            let container = "app".to_owned();
            match fact {
                0 => run.observe(Fact::SandboxCreated, now),
                1 => run.observe(Fact::Pulled { image: "img-app".into(), image_digest: String::new(), is_from_registry: false }, now),
                2 => run.observe(Fact::Created { container }, now),
                3 => run.observe(Fact::StopWanted, now),
                4 => run.observe(Fact::HealthChecked { container, is_healthy: flag }, now),
                5 => run.observe(Fact::Signalled { container, signal: 9 }, now),
                6 => run.reconcile(&[], now),
                7 => run.adopt(&[], now),
                _ => run.observe(Fact::CleanUpWanted, now),
            }
            let step = run.step(now);
            prop_assert!(step.actions.iter().all(|action| *action == Action::RemoveSandbox));
            prop_assert_eq!(run.report(), report.clone());
        }
    }
}
