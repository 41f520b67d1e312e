//! Properties that hold for any runtime behaviour.

use crate::fixture::{containers, settings};
use barque_model::{TaskId, TaskStatus, Timestamp};
use barque_task_engine::{Action, Fact, Failure, FailureKind, Observed, ObservedState, Started, TaskRun};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// A runtime whose behaviour is driven by a repeating sequence of random bytes.
struct FakeRuntime {
    whims: Vec<u8>,
    next: usize,
    hangs: bool,
    /// Each container's state: `None` if created, `Some(None)` if running, otherwise its exit code.
    containers: BTreeMap<String, Option<Option<i32>>>,
    /// When each container last exited.
    exit_times: BTreeMap<String, Timestamp>,
    starts: BTreeMap<String, u32>,
}

impl FakeRuntime {
    fn new(whims: Vec<u8>, hangs: bool) -> Self {
        let (containers, exit_times, starts) = Default::default();
        Self { whims, next: 0, hangs, containers, exit_times, starts }
    }

    fn next_choice(&mut self) -> u8 {
        let whim = self.whims.get(self.next % self.whims.len().max(1)).copied().unwrap_or_default();
        self.next += 1;
        whim
    }

    /// Executes an action and returns the resulting facts, or none if it hangs.
    fn execute(&mut self, action: &Action, now: Timestamp) -> Vec<Fact> {
        let choice = self.next_choice();
        if self.hangs && choice >= 250 {
            return Vec::new();
        }
        let failure =
            |kind| Fact::Failed { action: action.clone(), failure: Failure { kind, reason: "no".into() } };
        let is_cleaning = matches!(action, Action::Signal { .. } | Action::RemoveSandbox);
        match choice {
            200..=219 => return vec![failure(FailureKind::Transient)],
            220..=229 if !is_cleaning => return vec![failure(FailureKind::Permanent)],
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
                let image = image.clone();
                let image_digest = String::new();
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
                match choice {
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
                assert!(state.flatten().is_some(), "{container} is restarted while it is {state:?}");
                self.containers.insert(container.clone(), Some(None));
                let started = Started { at: now, ..Started::default() };
                vec![Fact::Started { container: container.clone(), started }]
            }
            Action::Signal { container, signal } => {
                let signalled = Fact::Signalled { container: container.clone(), signal: *signal };
                if *signal == 9 || choice < 128 {
                    self.containers.insert(container.clone(), Some(Some(128 + signal)));
                    vec![signalled, exited(container, 128 + signal)]
                } else {
                    vec![signalled]
                }
            }
            Action::CheckHealth { container } => {
                vec![Fact::HealthChecked { container: container.clone(), is_healthy: choice < 128 }]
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
                let at = self.exit_times.get(name).copied().unwrap_or_default();
                ObservedState::Exited { exit_code: *exit_code, oom_killed: false, at }
            }
        };
        let observe_container = |(name, ended): (&String, &Option<Option<i32>>)| Observed {
            container: name.clone(),
            runtime_id: String::new(),
            image_digest: String::new(),
            bindings: Vec::new(),
            state: state(name, ended),
        };
        self.containers.iter().map(observe_container).collect()
    }

    fn running(&self) -> BTreeSet<&String> {
        self.containers.iter().filter(|(_, ended)| **ended == Some(None)).map(|(name, _)| name).collect()
    }
}

const TASKS: [&str; 4] = [
    "app essential restart=60!143\n side restart=1 volumes=app",
    "app essential stop=3",
    "init\n app essential after=init:SUCCESS health\n side after=app:HEALTHY",
    "a image=x essential\n b image=x essential after=a:START start=4\n c after=b:COMPLETE",
];

/// Runs a task on the runtime, restarting the agent at the given rounds and finally requesting a stop.
fn simulate(
    task: &str,
    mut runtime: FakeRuntime,
    restarts: &[u8],
) -> Result<(TaskRun, FakeRuntime), TestCaseError> {
    let definitions = containers(task);
    let mut run = TaskRun::new(TaskId(9), definitions.clone(), settings());
    let mut now = Timestamp(0);
    let mut highest = TaskStatus::Provisioning;
    for round in 0..800_usize {
        if round == 200 {
            run.observe(Fact::StopRequested, now);
        }
        if restarts.contains(&u8::try_from(round % 256).unwrap_or_default()) && round < 256 {
            run = TaskRun::resume(TaskId(9), definitions.clone(), settings(), run.progress().clone());
            run.adopt(&runtime.list(), now);
        }
        let step = run.step(now);
        prop_assert!(run.status() >= highest, "{} after {highest}", run.status());
        highest = run.status();
        if run.is_stopped() {
            prop_assert!(runtime.running().is_empty(), "STOPPED while {:?} are running", runtime.running());
        }
        let facts: Vec<Fact> = step.actions.iter().flat_map(|action| runtime.execute(action, now)).collect();
        for fact in &facts {
            if let Fact::Exited { container, at, .. } = fact {
                runtime.exit_times.insert(container.clone(), *at);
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
    Ok((run, runtime))
}

/// The last choice always succeeds, because a runtime that fails forever never lets a task end.
fn choices() -> impl Strategy<Value = Vec<u8>> {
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
        whims in choices(),
        restarts in proptest::collection::vec(any::<u8>(), 0..4),
    ) {
        let runtime = FakeRuntime::new(whims, false);
        let (run, runtime) = simulate(TASKS[task], runtime, &restarts)?;
        prop_assert!(run.is_finished(), "{:?}", run.report());
        for (name, count) in &runtime.starts {
            prop_assert_eq!(*count, 1, "{}", name);
        }
    }

    #[test]
    fn hung_runtime_never_reports_running_task_as_stopped(
        task in 0..TASKS.len(),
        whims in choices(),
        restarts in proptest::collection::vec(any::<u8>(), 0..4),
    ) {
        let runtime = FakeRuntime::new(whims, true);
        let (run, runtime) = simulate(TASKS[task], runtime, &restarts)?;
        // Even if actions hang, no task stays PENDING and no container starts twice.
        prop_assert!(run.status() >= TaskStatus::Stopping, "{:?}", run.report());
        prop_assert!(runtime.starts.values().all(|count| *count == 1));
    }

    #[test]
    fn stopped_is_final(facts in proptest::collection::vec((0..9_u8, any::<bool>()), 0..40)) {
        let mut run = TaskRun::new(TaskId(9), containers("app essential"), settings());
        run.observe(Fact::StopRequested, Timestamp(0));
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
                3 => run.observe(Fact::StopRequested, now),
                4 => run.observe(Fact::HealthChecked { container, is_healthy: flag }, now),
                5 => run.observe(Fact::Signalled { container, signal: 9 }, now),
                6 => run.reconcile(&[], now),
                7 => run.adopt(&[], now),
                _ => run.observe(Fact::CleanUpRequested, now),
            }
            let step = run.step(now);
            prop_assert!(step.actions.iter().all(|action| *action == Action::RemoveSandbox));
            prop_assert_eq!(run.report(), report.clone());
        }
    }
}
