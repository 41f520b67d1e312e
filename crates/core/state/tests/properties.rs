//! What holds whatever is in the log. Each property is a sentence; `support/arbitrary.rs` draws the logs.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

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

/// Applies a log and shows each step: the state before, the entry, what came of it, the state after.
fn each_step(log: &[Entry], mut look: impl FnMut(&State, &Entry, &Applied, &State)) {
    let mut state = State::default();
    for entry in log {
        let before = state.clone();
        let applied = state.apply(entry);
        look(&before, entry, &applied, &state);
    }
}

fn after(log: &[Entry]) -> State {
    let mut state = State::default();
    for entry in log {
        state.apply(entry);
    }
    state
}

/// Tasks that are on an instance and not STOPPED.
fn live(state: &State) -> impl Iterator<Item = (InstanceId, &Arc<Task>)> {
    state.tasks().filter(|task| !task.is_stopped()).filter_map(|task| Some((task.instance?, task)))
}

/// Whether a task was on no instance yet.
fn is_newcomer(before: &State, task: &Task) -> bool {
    before.task(task.id).is_none_or(|was| was.instance.is_none())
}

/// The state but for what any entry may change: clock, place in the log, digest and the memory of requests.
fn contents(state: &State) -> StateParts {
    let mut parts = state.to_parts();
    parts.instances.retain(|instance| instance.status != InstanceStatus::Inactive);
    StateParts {
        now: Default::default(),
        last_applied: 0,
        digest: 0,
        requests: Vec::new(),
        // These go by the clock alone.
        tokens: Vec::new(),
        ..parts
    }
}

/// Whether each deployment of a service has a count of its own.
fn has_counts_of_its_own(service: &Service) -> bool {
    service.controller == DeploymentController::External || service.apart().is_some()
}

proptest! {
    // Generating a log is expensive. The full tier raises the number through `PROPTEST_CASES`.
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_state_is_sound(log in log(100)) {
        each_step(&log, |_, entry, _, state| {
            assert_eq!(state.check(), Vec::<String>::new(), "after {:?}", entry.command);
        });
    }

    /// A task is let onto an instance only if it fits with all that are there; only a machine that says itself that it
    /// is smaller than it was can have more than it holds.
    #[test]
    fn capacity_is_never_oversold(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            let mut taken: BTreeMap<InstanceId, (u64, u64)> = BTreeMap::new();
            for (instance, task) in live(state) {
                let (cpu, memory) = taken.entry(instance).or_default();
                *cpu += u64::from(task.reserved.cpu_units);
                *memory += u64::from(task.reserved.memory_mib);
            }
            let newcomers = live(state).filter(|(_, task)| is_newcomer(before, task));
            for instance in newcomers.map(|(instance, _)| state.instance(instance).unwrap()) {
                let (cpu, memory) = taken[&instance.id];
                assert!(cpu <= u64::from(instance.registered.cpu_units), "CPU of {} is oversold", instance.name);
                assert!(memory <= u64::from(instance.registered.memory_mib), "memory is oversold");
            }
        });
    }

    #[test]
    fn no_port_is_taken_twice(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            let mut taken = BTreeSet::new();
            for (instance, task) in live(state) {
                for port in &task.ports {
                    assert!(taken.insert((instance, *port)), "{port} is taken twice");
                    let instance = state.instance(instance).unwrap();
                    let is_new = is_newcomer(before, task);
                    assert!(!is_new || !instance.reserved_ports.contains(port), "{port} is the machine's own");
                }
            }
        });
    }

    /// Tasks of the family `train` take half of one each.
    #[test]
    fn no_gpu_is_given_out_beyond_its_whole(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            let mut taken: BTreeMap<(InstanceId, &Device), u32> = BTreeMap::new();
            for (instance, task) in live(state) {
                for share in &task.devices {
                    let sum = taken.entry((instance, &share.device)).or_default();
                    *sum += share.thousandths;
                    assert!(*sum <= WHOLE_DEVICE, "{:?} is given out twice", share.device);
                    let has_it = state.instance(instance).unwrap().devices.contains(&share.device);
                    assert!(has_it || !is_newcomer(before, task), "the machine has no such device");
                }
            }
        });
    }

    #[test]
    fn a_machine_for_one_task_never_has_two(log in log(100)) {
        each_step(&log, |_, _, _, state| {
            for instance in state.instances().filter(|instance| instance.is_provided()) {
                let here = live(state).filter(|(id, _)| *id == instance.id);
                let launched: Vec<LaunchType> = here.map(|(_, task)| task.launch_type).collect();
                assert!(matches!(launched[..], [] | [LaunchType::Fargate]), "{launched:?}");
            }
        });
    }

    /// Not even to a task whose predecessor may still run on a machine that nobody hears from.
    #[test]
    fn an_address_never_belongs_to_two_tasks(log in log(100)) {
        each_step(&log, |_, _, _, state| {
            let mut holders = BTreeSet::new();
            for address in state.tasks().filter_map(|task| task.held_address()) {
                assert!(holders.insert(address), "{address} belongs to two tasks");
            }
        });
    }

    /// Its agent says STOPPED once the containers are gone; until then, or until it is forgotten, the task keeps it.
    #[test]
    fn an_address_is_released_only_when_the_containers_are_gone(log in log(100)) {
        each_step(&log, |before, entry, _, state| {
            for was in before.tasks() {
                let (Some(address), Some(is)) = (was.held_address(), state.task(was.id)) else { continue };
                let says_gone = |report: &TaskReport| report.task == was.id && report.last_status == TaskStatus::Stopped;
                let is_gone = matches!(&entry.command, Command::ReportTasks(said) if said.reports.iter().any(says_gone));
                assert!(is_gone || is.held_address() == Some(address), "{address} was taken from a task");
            }
        });
    }

    #[test]
    fn an_instance_never_has_more_interfaces_than_it_can(log in log(100)) {
        each_step(&log, |_, _, _, state| {
            let mut counts: BTreeMap<InstanceId, u32> = BTreeMap::new();
            for (instance, _) in live(state).filter(|(_, task)| task.interface.is_some()) {
                *counts.entry(instance).or_default() += 1;
            }
            for (instance, count) in counts {
                assert!(count <= state.instance(instance).unwrap().interfaces_max());
            }
        });
    }

    /// Tasks of the group `lonely` all ask for it.
    #[test]
    fn distinct_instance_is_never_broken(log in log(100)) {
        each_step(&log, |_, _, _, state| {
            let mut homes = BTreeSet::new();
            for (instance, _) in live(state).filter(|(_, task)| task.group == "lonely") {
                assert!(homes.insert(instance), "two lonely tasks on {instance}");
            }
        });
    }

    #[test]
    fn tasks_start_only_where_tasks_are_taken(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            for (instance, task) in live(state).filter(|(_, task)| is_newcomer(before, task)) {
                let instance = before.instance(instance).unwrap();
                assert!(instance.takes_tasks() && instance.cluster == task.cluster);
                assert!(before.cluster(&task.cluster).unwrap().active);
            }
        });
    }

    #[test]
    fn a_service_never_has_more_tasks_than_its_maximum(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            for service in state.services() {
                let wanted = |state: &State, of: Option<DeploymentId>| {
                    let is_wanted = |task: &&Arc<Task>| {
                        let deployment = task.service.as_ref().map(|(_, deployment)| *deployment);
                        task.desired_status == DesiredStatus::Running && (of.is_none() || deployment == of)
                    };
                    state.tasks_of_service(&service.key).filter(is_wanted).count()
                };
                let check = |count, of| {
                    let most = service.deployment_configuration.total_max(count) as usize;
                    let (has, had) = (wanted(state, of), wanted(before, of));
                    assert!(has <= most || has <= had, "{} has {has} of {most}", service.key);
                };
                if has_counts_of_its_own(service) {
                    service.deployments.iter().for_each(|known| check(known.desired_count, Some(known.id)));
                } else {
                    check(service.desired_count, None);
                }
            }
        });
    }

    #[test]
    fn status_never_moves_back(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            for was in before.tasks() {
                let Some(is) = state.task(was.id) else { continue };
                assert!(is.last_status >= was.last_status);
                assert!(is.desired_status >= was.desired_status);
                assert!(is.version >= was.version && is.generation >= was.generation);
                assert!(was.stop_code.is_none() || is.stop_code == was.stop_code, "the stop code was set twice");
                assert!(was.stop_code.is_none() || is.stopped_reason == was.stopped_reason);
                for (was, is) in was.containers.iter().zip(&is.containers) {
                    assert!(is.last_status >= was.last_status);
                    assert!(was.exit_code.is_none() || is.exit_code == was.exit_code);
                }
            }
        });
    }

    #[test]
    fn stopped_is_final(log in log(100)) {
        each_step(&log, |before, _, _, state| {
            for was in before.tasks().filter(|task| task.last_status == TaskStatus::Stopped) {
                assert!(state.task(was.id).is_none_or(|is| is == was), "a STOPPED task changed");
            }
        });
    }

    /// Whoever watches by version sees every change: no value changes under the same version.
    #[test]
    fn a_change_has_a_version_and_an_event(log in log(100)) {
        each_step(&log, |before, _, applied, state| {
            let mut changed = 0;
            for is in state.tasks() {
                let was = before.task(is.id);
                changed += usize::from(was != Some(is));
                assert!(was.is_none_or(|was| was == is || was.version < is.version));
            }
            for is in state.services() {
                let was = before.service(&is.key).filter(|was| was.created_at == is.created_at);
                changed += usize::from(was != Some(is));
                assert!(was.is_none_or(|was| was == is || was.version < is.version));
            }
            for is in state.instances() {
                let was = before.instance(is.id);
                changed += usize::from(was != Some(is));
                assert!(was.is_none_or(|was| was == is || was.version < is.version || is.version == 1));
            }
            assert!(changed <= applied.events.len(), "{changed} changes, events {:?}", applied.events);
        });
    }

    #[test]
    fn a_rejected_command_changes_nothing(log in log(100)) {
        each_step(&log, |before, entry, applied, state| {
            if applied.outcome.is_err() {
                assert!(applied.events.is_empty());
                assert_eq!(contents(before), contents(state), "by {:?}", entry.command);
            }
        });
    }

    #[test]
    fn replicas_agree(log in log(100)) {
        let (mut one, mut other) = (State::default(), State::default());
        for entry in &log {
            assert_eq!(one.apply(entry), other.apply(entry));
            assert_eq!(one.digest(), other.digest());
        }
        assert_eq!(one.to_parts(), other.to_parts());
    }

    /// A state that lost or changed one entry has another digest from there on.
    #[test]
    fn another_log_has_another_digest(log in log(100), at in any::<prop::sample::Index>()) {
        let at = at.index(log.len());
        let mut shorter = log.clone();
        shorter.remove(at);
        prop_assert_ne!(after(&log).digest(), after(&shorter).digest());
        let mut later = log.clone();
        later[at].proposed_at = later[at].proposed_at.plus_ms(1_000_000_000);
        prop_assert_ne!(after(&log).digest(), after(&later).digest());
    }

    /// A master whose copy of one task went wrong is found out by the next entry that touches the task.
    #[test]
    fn a_spoilt_task_shows_in_the_digest(log in log(100), next in log(100)) {
        let state = after(&log);
        let mut parts = state.to_parts();
        let spoilt = parts.tasks.iter_mut().find(|task| !task.is_stopped());
        prop_assume!(spoilt.is_some());
        let spoilt = Arc::make_mut(spoilt.unwrap());
        spoilt.version += 1;
        let id = spoilt.id;
        let (mut good, mut bad) = (state, State::from_parts(parts));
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

    /// As when a leader dies after proposing, and the proposer tries again: at once or later, also what was refused.
    #[test]
    fn a_retried_request_is_applied_once(log in log(40), at in any::<prop::sample::Index>()) {
        let mut state = after(&log);
        let first = &log[at.index(log.len())];
        let remembered = state.request(first.request).is_some();
        prop_assume!(remembered);
        let before = contents(&state);
        let again = Entry { index: state.last_applied() + 1, ..first.clone() };
        let applied = state.apply(&again);
        prop_assert_eq!(contents(&state), before);
        prop_assert!(applied.events.is_empty());

        let mut fresh = State::default();
        let original = log.iter().map(|entry| fresh.apply(entry)).find(|it| it.index == first.index).unwrap();
        match (original.outcome, applied.outcome) {
            (Ok(Output::Tasks { accepted: then, refused: no }), Ok(Output::Tasks { accepted, refused })) => {
                let then: BTreeSet<TaskId> = then.iter().map(|task| task.id).collect();
                prop_assert!(accepted.iter().all(|task| then.contains(&task.id)));
                prop_assert!(then.iter().all(|id| state.task(*id).is_none_or(|is| accepted.contains(is))));
                prop_assert_eq!(no, refused);
            }
            (Ok(_), Ok(_)) => {}
            (Ok(then), Err(gone)) => prop_assert!(format!("{gone:?}").contains("NotFound"), "{then:?}, {gone}"),
            (then, now) => prop_assert_eq!(then, now),
        }
    }

    /// A master that restarts from a snapshot goes on like one that never stopped.
    #[test]
    fn parts_round_trip(log in log(100), at in any::<prop::sample::Index>()) {
        let (earlier, later) = log.split_at(at.index(log.len()));
        let mut kept = after(earlier);
        let mut restored = State::from_parts(kept.to_parts());
        prop_assert_eq!(kept.to_parts(), restored.to_parts());
        for entry in later {
            prop_assert_eq!(kept.apply(entry), restored.apply(entry));
        }
        prop_assert_eq!(kept.to_parts(), restored.to_parts());
        prop_assert_eq!(restored.check(), Vec::<String>::new());
    }
}

/// The drawn logs reach what the properties are about; otherwise they would hold for want of anything to break them.
#[test]
fn drawn_logs_are_not_idle() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    let mut runner = TestRunner::deterministic();
    let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
    for _ in 0..400 {
        let log = log(100).new_tree(&mut runner).unwrap().current();
        each_step(&log, |_, _, applied, state| {
            let text = format!("{applied:?}");
            for word in [
                "TaskStarted(",
                "TaskStopRequested",
                "TaskStopped(",
                "TaskForgotten",
                "NoRoom",
                "PortTaken",
                "NotDistinct",
                "NoInterface",
                "NoDevice",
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
                state.services().flat_map(|service| &service.deployments).any(|it| it.failed_tasks > 0);
            *seen.entry("failed tasks").or_default() += u32::from(failed);
            let provided = state.instances().filter(|instance| instance.is_provided());
            let is_taken = provided.map(|instance| instance.id).any(|id| live(state).any(|(on, _)| on == id));
            *seen.entry("tasks on provided machines").or_default() += u32::from(is_taken);
        });
        if seen.values().all(|count| *count > 0) {
            break;
        }
    }
    let idle: Vec<_> = seen.iter().filter(|(_, count)| **count == 0).collect();
    assert!(idle.is_empty(), "never drawn: {idle:?} of {seen:?}");
}
