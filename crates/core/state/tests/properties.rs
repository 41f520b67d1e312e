//! Properties that hold for any log. `support/arbitrary.rs` generates the logs.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod support;

use barque_model::device::{Device, WHOLE_DEVICE};
use barque_model::{
    DeploymentController, DeploymentId, DesiredStatus, InstanceId, InstanceStatus, LaunchType, Service, Task,
    TaskId, TaskReport, TaskStatus,
};
use barque_state::{Applied, Command, Entry, Output, RequestId, State, StateParts};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use support::arbitrary::log;

/// Applies a log and calls the closure at each step with the state before, the entry, its result and the
/// state after.
fn for_each_step(log: &[Entry], mut inspect: impl FnMut(&State, &Entry, &Applied, &State)) {
    let mut state = State::default();
    for entry in log {
        let before = state.clone();
        let applied = state.apply(entry);
        inspect(&before, entry, &applied, &state);
    }
}

fn state_after(log: &[Entry]) -> State {
    let mut state = State::default();
    for entry in log {
        state.apply(entry);
    }
    state
}

/// Returns the placed tasks that are not STOPPED.
fn live(state: &State) -> impl Iterator<Item = (InstanceId, &Arc<Task>)> {
    state.tasks().filter(|task| !task.is_stopped()).filter_map(|task| Some((task.instance?, task)))
}

/// Returns the tasks whose CPU, memory, ports and devices no other task may have.
fn claiming(state: &State) -> impl Iterator<Item = (InstanceId, &Arc<Task>)> {
    live(state).filter(|(_, task)| !task.is_terminating())
}

/// Returns whether a task had no instance in `before`.
fn is_newly_placed(before: &State, task: &Task) -> bool {
    before.task(task.id).is_none_or(|old| old.instance.is_none())
}

/// Returns the state without the parts that any entry may change: clock, log index, digest and request table.
fn contents(state: &State) -> StateParts {
    let mut parts = state.to_parts();
    parts.instances.retain(|instance| instance.status != InstanceStatus::Inactive);
    StateParts {
        now: Default::default(),
        last_applied: 0,
        digest: 0,
        requests: Vec::new(),
        // Tokens expire by the clock alone.
        tokens: Vec::new(),
        ..parts
    }
}

/// Returns whether each of the service's deployments has its own desired count.
fn has_per_deployment_counts(service: &Service) -> bool {
    service.controller == DeploymentController::External || service.side_by_side_deployment().is_some()
}

proptest! {
    // Generating a log is expensive. The full tier raises the number through `PROPTEST_CASES`.
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_state_satisfies_invariants(log in log(100)) {
        for_each_step(&log, |_, entry, _, state| {
            assert_eq!(state.check(), Vec::<String>::new(), "after {:?}", entry.command);
        });
    }

    /// A task is placed only if it fits alongside the existing ones. Only an instance that re-registers with
    /// fewer resources can be oversubscribed.
    #[test]
    fn capacity_is_never_oversubscribed(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            let mut taken: BTreeMap<InstanceId, (u64, u64)> = BTreeMap::new();
            for (instance, task) in claiming(state) {
                let (cpu, memory) = taken.entry(instance).or_default();
                *cpu += u64::from(task.reserved.cpu_units);
                *memory += u64::from(task.reserved.memory_mib);
            }
            let newly_placed = live(state).filter(|(_, task)| is_newly_placed(before, task));
            for instance in newly_placed.map(|(instance, _)| state.instance(instance).unwrap()) {
                let (cpu, memory) = taken[&instance.id];
                assert!(cpu <= u64::from(instance.registered.cpu_units), "CPU of {} is oversubscribed", instance.name);
                assert!(memory <= u64::from(instance.registered.memory_mib), "memory is oversubscribed");
            }
        });
    }

    #[test]
    fn ports_are_never_reserved_twice(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            let mut taken = BTreeSet::new();
            for (instance, task) in claiming(state) {
                for port in &task.ports {
                    assert!(taken.insert((instance, *port)), "{port} is reserved twice");
                    let instance = state.instance(instance).unwrap();
                    let is_new = is_newly_placed(before, task);
                    assert!(!is_new || !instance.reserved_ports.contains(port), "{port} is reserved by the host");
                }
            }
        });
    }

    /// Tasks of the family `train` use half a GPU each.
    #[test]
    fn gpus_are_never_oversubscribed(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            let mut taken: BTreeMap<(InstanceId, &Device), u32> = BTreeMap::new();
            for (instance, task) in claiming(state) {
                for share in &task.devices {
                    let sum = taken.entry((instance, &share.device)).or_default();
                    *sum += share.thousandths;
                    assert!(*sum <= WHOLE_DEVICE, "{:?} is oversubscribed", share.device);
                    let has_device = state.instance(instance).unwrap().devices.contains(&share.device);
                    assert!(has_device || !is_newly_placed(before, task), "the instance has no such device");
                }
            }
        });
    }

    #[test]
    fn fargate_instance_runs_at_most_one_task(log in log(100)) {
        for_each_step(&log, |_, _, _, state| {
            for instance in state.instances().filter(|instance| instance.is_fargate()) {
                let on_instance = live(state).filter(|(id, _)| *id == instance.id);
                let launched: Vec<LaunchType> = on_instance.map(|(_, task)| task.launch_type).collect();
                assert!(matches!(launched[..], [] | [LaunchType::Fargate]), "{launched:?}");
            }
        });
    }

    /// This holds even if the previous owner may still be running on a disconnected host.
    #[test]
    fn addresses_are_unique(log in log(100)) {
        for_each_step(&log, |_, _, _, state| {
            let mut addresses = BTreeSet::new();
            for address in state.tasks().filter_map(|task| task.held_address()) {
                assert!(addresses.insert(address), "{address} belongs to two tasks");
            }
        });
    }

    /// A task keeps its address until its agent reports STOPPED or the task is purged.
    #[test]
    fn address_is_released_only_by_stopped_report(log in log(100)) {
        for_each_step(&log, |before, entry, _, state| {
            for old in before.tasks() {
                let (Some(address), Some(new)) = (old.held_address(), state.task(old.id)) else { continue };
                let reports_stopped = |report: &TaskReport| report.task == old.id && report.last_status == TaskStatus::Stopped;
                let is_reported_stopped = matches!(&entry.command, Command::ReportTasks(command) if command.reports.iter().any(reports_stopped));
                assert!(is_reported_stopped || new.held_address() == Some(address), "{address} was released early");
            }
        });
    }

    #[test]
    fn interface_limit_is_never_exceeded(log in log(100)) {
        for_each_step(&log, |_, _, _, state| {
            let mut counts: BTreeMap<InstanceId, u32> = BTreeMap::new();
            for (instance, _) in live(state).filter(|(_, task)| task.interface.is_some()) {
                *counts.entry(instance).or_default() += 1;
            }
            for (instance, count) in counts {
                assert!(count <= state.instance(instance).unwrap().interfaces_max());
            }
        });
    }

    /// All tasks of the group `lonely` request `distinctInstance`.
    #[test]
    fn distinct_instance_is_never_violated(log in log(100)) {
        for_each_step(&log, |_, _, _, state| {
            let mut instances = BTreeSet::new();
            for (instance, _) in live(state).filter(|(_, task)| task.group == "lonely") {
                assert!(instances.insert(instance), "two lonely tasks on {instance}");
            }
        });
    }

    #[test]
    fn tasks_start_only_on_available_instances(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            for (instance, task) in live(state).filter(|(_, task)| is_newly_placed(before, task)) {
                let instance = before.instance(instance).unwrap();
                assert!(instance.accepts_tasks() && instance.cluster == task.cluster);
                assert!(before.cluster(&task.cluster).unwrap().active);
            }
        });
    }

    #[test]
    fn service_never_exceeds_maximum_percent(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            for service in state.services() {
                let desired_running = |state: &State, only_deployment: Option<DeploymentId>| {
                    let should_run = |task: &&Arc<Task>| {
                        let deployment = task.service.as_ref().map(|(_, deployment)| *deployment);
                        task.desired_status == DesiredStatus::Running && (only_deployment.is_none() || deployment == only_deployment)
                    };
                    state.tasks_of_service(&service.key).filter(should_run).count()
                };
                let check = |count, only_deployment| {
                    let maximum = service.deployment_configuration.total_max(count) as usize;
                    let current = desired_running(state, only_deployment);
                    let previous = desired_running(before, only_deployment);
                    assert!(current <= maximum || current <= previous, "{} has {current} of {maximum}", service.key);
                };
                if has_per_deployment_counts(service) {
                    service.deployments.iter().for_each(|deployment| check(deployment.desired_count, Some(deployment.id)));
                } else {
                    check(service.desired_count, None);
                }
            }
        });
    }

    #[test]
    fn status_is_monotonic(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            for old in before.tasks() {
                let Some(new) = state.task(old.id) else { continue };
                assert!(new.last_status >= old.last_status);
                assert!(new.desired_status >= old.desired_status);
                assert!(new.version >= old.version && new.generation >= old.generation);
                assert!(old.stop_code.is_none() || new.stop_code == old.stop_code, "the stop code was set twice");
                assert!(old.stop_code.is_none() || new.stopped_reason == old.stopped_reason);
                for (old, new) in old.containers.iter().zip(&new.containers) {
                    assert!(new.last_status >= old.last_status);
                    assert!(old.exit_code.is_none() || new.exit_code == old.exit_code);
                }
            }
        });
    }

    #[test]
    fn stopped_is_final(log in log(100)) {
        for_each_step(&log, |before, _, _, state| {
            for old in before.tasks().filter(|task| task.last_status == TaskStatus::Stopped) {
                assert!(state.task(old.id).is_none_or(|new| new == old), "a STOPPED task changed");
            }
        });
    }

    /// No value changes without a new version, so a watcher that compares versions sees every change.
    #[test]
    fn every_change_bumps_version_and_emits_event(log in log(100)) {
        for_each_step(&log, |before, _, applied, state| {
            let mut changed = 0;
            for new in state.tasks() {
                let old = before.task(new.id);
                changed += usize::from(old != Some(new));
                assert!(old.is_none_or(|old| old == new || old.version < new.version));
            }
            for new in state.services() {
                let old = before.service(&new.key).filter(|old| old.created_at == new.created_at);
                changed += usize::from(old != Some(new));
                assert!(old.is_none_or(|old| old == new || old.version < new.version));
            }
            for new in state.instances() {
                let old = before.instance(new.id);
                changed += usize::from(old != Some(new));
                assert!(old.is_none_or(|old| old == new || old.version < new.version || new.version == 1));
            }
            assert!(changed <= applied.events.len(), "{changed} changes, events {:?}", applied.events);
        });
    }

    #[test]
    fn rejected_command_changes_nothing(log in log(100)) {
        for_each_step(&log, |before, entry, applied, state| {
            if applied.outcome.is_err() {
                assert!(applied.events.is_empty());
                assert_eq!(contents(before), contents(state), "by {:?}", entry.command);
            }
        });
    }

    #[test]
    fn replicas_agree(log in log(100)) {
        let mut one = State::default();
        let mut other = State::default();
        for entry in &log {
            assert_eq!(one.apply(entry), other.apply(entry));
            assert_eq!(one.digest(), other.digest());
        }
        assert_eq!(one.to_parts(), other.to_parts());
    }

    /// Dropping or altering one entry changes the digest from that point on.
    #[test]
    fn different_logs_have_different_digests(log in log(100), at in any::<prop::sample::Index>()) {
        let at = at.index(log.len());
        let mut shorter = log.clone();
        shorter.remove(at);
        prop_assert_ne!(state_after(&log).digest(), state_after(&shorter).digest());
        let mut later = log.clone();
        later[at].proposed_at = later[at].proposed_at.plus_ms(1_000_000_000);
        prop_assert_ne!(state_after(&log).digest(), state_after(&later).digest());
    }

    /// A corrupted task is detected by the next entry that touches it.
    #[test]
    fn corrupted_task_changes_digest(log in log(100), next in log(100)) {
        let state = state_after(&log);
        let mut parts = state.to_parts();
        let corrupted = parts.tasks.iter_mut().find(|task| !task.is_stopped());
        prop_assume!(corrupted.is_some());
        let corrupted = Arc::make_mut(corrupted.unwrap());
        corrupted.version += 1;
        let id = corrupted.id;
        let mut good = state;
        let mut bad = State::from_parts(parts);
        let first = good.last_applied() + 1;
        for (at, mut entry) in next.into_iter().enumerate() {
            entry.index = first + at as u64;
            entry.request = RequestId(entry.request.0 | 1 << 127);
            let applied = good.apply(&entry);
            bad.apply(&entry);
            let touches = format!("{:?}", applied.events).contains(&format!("task: {id}"));
            if touches && good.task(id).is_some() {
                prop_assert_ne!(good.digest(), bad.digest());
                break;
            }
        }
    }

    /// Models a proposer that retries after a leader failure, immediately or later, including for rejected
    /// commands.
    #[test]
    fn retried_request_is_applied_once(log in log(40), at in any::<prop::sample::Index>()) {
        let mut state = state_after(&log);
        let first = &log[at.index(log.len())];
        let remembered = state.request(first.request).is_some();
        prop_assume!(remembered);
        let before = contents(&state);
        let again = Entry { index: state.last_applied() + 1, ..first.clone() };
        let applied = state.apply(&again);
        prop_assert_eq!(contents(&state), before);
        prop_assert!(applied.events.is_empty());

        let mut fresh = State::default();
        let original = log.iter().map(|entry| fresh.apply(entry)).find(|item| item.index == first.index).unwrap();
        match (original.outcome, applied.outcome) {
            (Ok(Output::Tasks { accepted: first_result, rejected: first_rejected }), Ok(Output::Tasks { accepted, rejected })) => {
                let first_result: BTreeSet<TaskId> = first_result.iter().map(|task| task.id).collect();
                prop_assert!(accepted.iter().all(|task| first_result.contains(&task.id)));
                prop_assert!(first_result.iter().all(|id| state.task(*id).is_none_or(|new| accepted.contains(new))));
                prop_assert_eq!(first_rejected, rejected);
            }
            (Ok(_), Ok(_)) => {}
            (Ok(first_result), Err(error)) => prop_assert!(format!("{error:?}").contains("NotFound"), "{first_result:?}, {error}"),
            (first_result, now) => prop_assert_eq!(first_result, now),
        }
    }

    /// A master that restarts from a snapshot behaves like one that never stopped.
    #[test]
    fn parts_round_trip(log in log(100), at in any::<prop::sample::Index>()) {
        let (earlier, later) = log.split_at(at.index(log.len()));
        let mut original = state_after(earlier);
        let mut restored = State::from_parts(original.to_parts());
        prop_assert_eq!(original.to_parts(), restored.to_parts());
        for entry in later {
            prop_assert_eq!(original.apply(entry), restored.apply(entry));
        }
        prop_assert_eq!(original.to_parts(), restored.to_parts());
        prop_assert_eq!(restored.check(), Vec::<String>::new());
    }
}

/// Checks that the generated logs reach the relevant cases; otherwise the properties would hold vacuously.
#[test]
fn generated_logs_cover_relevant_outcomes() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    let mut runner = TestRunner::deterministic();
    let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
    for _ in 0..400 {
        let log = log(100).new_tree(&mut runner).unwrap().current();
        for_each_step(&log, |_, _, applied, state| {
            let text = format!("{applied:?}");
            for word in [
                "TaskStarted(",
                "TaskStopRequested",
                "TaskStopped(",
                "TaskPurged",
                "InsufficientResources",
                "PortInUse",
                "NotDistinct",
                "NoInterface",
                "InsufficientDevices",
                "OutsideSubnets",
                "Network(InUse)",
                "is_released: true",
                "ServiceChanged",
                "TokenConflict",
                "InstanceDeregistered",
                "ServiceDeleted",
                "DeploymentHasTasks",
                "ClusterDeleted",
                "InstanceNotActive",
                "InstanceDisconnected",
            ] {
                *seen.entry(word).or_default() += u32::from(text.contains(word));
            }
            let failed =
                state.services().flat_map(|service| &service.deployments).any(|item| item.failed_tasks > 0);
            *seen.entry("failed tasks").or_default() += u32::from(failed);
            let provided = state.instances().filter(|instance| instance.is_fargate());
            let is_taken = provided.map(|instance| instance.id).any(|id| live(state).any(|(on, _)| on == id));
            *seen.entry("tasks on Fargate instances").or_default() += u32::from(is_taken);
        });
        if seen.values().all(|count| *count > 0) {
            break;
        }
    }
    let uncovered: Vec<_> = seen.iter().filter(|(_, count)| **count == 0).collect();
    assert!(uncovered.is_empty(), "never generated: {uncovered:?} of {seen:?}");
}
