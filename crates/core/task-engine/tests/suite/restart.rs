//! Restart policies: an exited container is restarted in place while its task keeps running.

use crate::fixture::{containers, outcome, settings};
use barque_model::{TaskId, Timestamp};
use barque_task_engine::{Action, Fact, Observed, ObservedState, Started, TaskRun};

const RUNS: &str = "RUNNING\n  app RUNNING";
const ENDED: &str = "STOPPED EssentialContainerExited: Essential container in task exited\n  app STOPPED";

/// Runs a scenario on a container that started at one second, and checks its restart count and final state.
fn check(policy: &str, scenario: &str, restarts: usize, expected: &str) {
    let startup = "sandbox\n pulled img-app\n created app\n @1000 started app\n";
    let (actions, summary) =
        outcome(&format!("app essential restart={policy}"), &format!("{startup}{scenario}"));
    let summary = summary.replace(&format!(" restarted {restarts}"), "");
    let issued = actions.iter().filter(|action| *action == "restart:app").count();
    assert_eq!((issued, summary.as_str()), (restarts, expected), "{policy}: {scenario}: {actions:?}");
}

#[test]
fn restarts_only_after_attempt_period() {
    let again = "@61000 exit app 1\n @61000 exit app 1\n @61500 started app\n";
    check("60", again, 1, RUNS);
    check("60", &format!("{again} @121500 exit app 0\n @122000 step\n started app"), 2, RUNS);
    check("60", &format!("{again} @121499 exit app 1"), 1, &format!("{ENDED} 1"));
    check("60", "@60999 exit app 1", 0, &format!("{ENDED} 1"));
}

#[test]
fn docker_policy_restarts_in_place_once_the_container_has_started() {
    check("always", "@5999 exit app 1", 0, &format!("{ENDED} 1"));
    check("always", "@6000 exit app 0\n started app\n @6001 exit app 0\n @9000 step\n started app", 2, RUNS);
    check("on-failure", "@6000 exit app 0", 0, &format!("{ENDED} 0"));
    check("on-failure:1", "@1001 exit app 1\n started app\n @1002 exit app 1", 1, &format!("{ENDED} 1"));
    check("no", "@70000 exit app 1", 0, &format!("{ENDED} 1"));
}

#[test]
fn exit_that_overtakes_its_start_is_followed_by_a_restart() {
    let created = "sandbox\n pulled img-app\n created app\n";
    let run = |scenario: &str| {
        let (actions, summary) =
            outcome("app essential restart=on-failure:2", &format!("{created}{scenario}"));
        (actions.iter().filter(|action| *action == "restart:app").count(), summary)
    };

    assert_eq!(run("@1000 exit app 1").0, 0, "the start is still in flight");
    assert_eq!(run("@1000 exit app 1\n started app"), (1, format!("{RUNS} restarted 1")));

    let twice = "@1000 started app\n @1001 exit app 1\n @1002 exit app 1\n started app\n @9000 step";
    assert_eq!(run(twice), (2, format!("{RUNS} restarted 2")));
    assert_eq!(run(&format!("{twice}\n exit app 1\n started app")), (2, format!("{ENDED} 1 restarted 2")));
}

#[test]
fn reports_restart_count() {
    let scenario = "sandbox\n pulled img-app\n created app\n @1000 started app\n @61000 exit app 1\n started app\n \
                 @121000 exit app 1\n started app";
    let (_, summary) = outcome("app essential restart=60", scenario);
    assert_eq!(summary, format!("{RUNS} restarted 2"));
}

#[test]
fn reports_reason_of_last_exit_only() {
    check("60", "@61000 exit app 137 oom", 1, RUNS);
    let memory = "(OutOfMemoryError: Container killed due to memory usage)";
    check("60", "@61000 exit app 137 oom\n @61500 started app\n @61600 exit app 1", 1, &format!("{ENDED} 1"));
    check("60", "@60999 exit app 137 oom", 0, &format!("{ENDED} 137 {memory}"));
}

#[test]
fn ignored_exit_code_prevents_restart() {
    check("60!0,3", "@70000 exit app 3", 0, &format!("{ENDED} 3"));
    check("60!0,3", "@70000 exit app 4", 1, RUNS);
}

#[test]
fn default_attempt_period_is_five_minutes() {
    check("", "@300999 exit app 1", 0, &format!("{ENDED} 1"));
    check("", "@301000 exit app 1", 1, RUNS);
}

#[test]
fn stopping_task_does_not_restart() {
    let stopped = "STOPPED\n  app STOPPED 143";
    check("60", "@70000 stop\n signalled app 15\n exit app 143", 0, stopped);
    let meanwhile = "@70000 exit app 1\n stop\n started app\n signalled app 15\n @70100 exit app 143";
    check("60", meanwhile, 1, stopped);
}

#[test]
fn failed_restart_stops_container_with_reason() {
    let scenario = "@70000 exit app 1\n fail restart:app CannotStartContainerError: no";
    check("60", scenario, 1, &format!("{ENDED} 1 (CannotStartContainerError: no)"));
}

#[test]
fn restart_resumes_after_agent_restart() {
    check("60", "@70000 exit app 1\n adopt app=created\n started app", 2, &format!("{RUNS} restarted 1"));
    check("60", "@70000 exit app 1\n adopt app=running", 1, RUNS);
}

/// Returns a task whose container started at time zero.
fn started() -> TaskRun {
    let mut run = TaskRun::new(TaskId(7), containers("app essential restart=60"), settings());
    let pulled =
        Fact::Pulled { image: "img-app".into(), image_digest: String::new(), is_from_registry: false };
    for fact in [Fact::SandboxCreated, pulled, Fact::Created { container: "app".into() }] {
        run.observe(fact, Timestamp(0));
        run.step(Timestamp(0));
    }
    start(&mut run, Timestamp(0));
    run
}

fn start(run: &mut TaskRun, at: Timestamp) {
    run.observe(Fact::Started { container: "app".into(), started: Started { at, ..Started::default() } }, at);
    run.step(at);
}

fn end(run: &mut TaskRun, at: Timestamp) {
    run.observe(exit(at), at);
}

fn exit(at: Timestamp) -> Fact {
    Fact::Exited { container: "app".into(), exit_code: 1, oom_killed: false, at }
}

/// Returns the runtime's listing of the container after it exited.
fn ended(at: Timestamp) -> Observed {
    Observed {
        container: "app".into(),
        runtime_id: String::new(),
        image_digest: String::new(),
        bindings: Vec::new(),
        state: ObservedState::Exited { exit_code: 1, oom_killed: false, at },
    }
}

/// Steps until the container is restarted and returns that time.
fn restarted_at(run: &mut TaskRun, ended_at: Timestamp) -> Timestamp {
    let mut now = ended_at;
    loop {
        let step = run.step(now);
        if step.actions.contains(&Action::Restart { container: "app".into() }) {
            return now;
        }
        assert!(step.actions.is_empty(), "{:?}", step.actions);
        now = step.wake_at.filter(|at| *at > now).expect("step should schedule a wake-up");
    }
}

#[test]
fn backoff_grows_and_resets_after_long_run() {
    let mut run = started();
    let mut now = Timestamp(0);
    let mut backoffs = Vec::new();
    for ran_s in [60, 60, 60, 60, 60, 60, 60, 60, 60, 60, 600, 60] {
        let ended_at = now.plus_ms(ran_s * 1000);
        end(&mut run, ended_at);
        now = restarted_at(&mut run, ended_at);
        backoffs.push(now.since_ms(ended_at));
        start(&mut run, now);
    }
    // Up to half of each backoff is jitter.
    let full = [0, 500, 1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000, 0, 500];
    let is_within_jitter =
        backoffs.iter().zip(full).all(|(backoff, full)| (full / 2..=full).contains(backoff));
    assert!(is_within_jitter, "{backoffs:?}");
}

#[test]
fn backoff_survives_agent_restart() {
    let mut run = started();
    end(&mut run, Timestamp(60_000));
    start(&mut run, Timestamp(60_000));
    let ended_at = Timestamp(120_000);
    end(&mut run, ended_at);
    let mut resumed =
        TaskRun::resume(run.id(), containers("app essential restart=60"), settings(), run.progress().clone());
    resumed.adopt(&[ended(ended_at)], ended_at);
    let due = restarted_at(&mut resumed, ended_at);
    assert!(due > ended_at);
    assert_eq!(due, restarted_at(&mut run, ended_at));
    assert_eq!(resumed.progress().containers[0].restarts, 2);
}

#[test]
fn stop_during_backoff_ends_task() {
    let twice = "@61000 exit app 1\n started app\n @121000 exit app 1\n stop";
    check("60", twice, 1, "STOPPED\n  app STOPPED 1 restarted 2");
}

#[test]
fn clock_change_neither_delays_restart_nor_hides_exit() {
    let mut run = started();
    // The host's clock was set an hour ahead, so the second exit, which is followed by a backoff, appears to
    // be in the future.
    end(&mut run, Timestamp(60_000));
    start(&mut run, Timestamp(60_000));
    run.observe(exit(Timestamp(3_720_000)), Timestamp(120_000));
    let again = restarted_at(&mut run, Timestamp(120_000));
    assert!(again.0 <= 120_500, "{again:?}");
    start(&mut run, again);
    // Then the clock is set back: the exit event looks stale, but reconciliation still detects the exit.
    let now = again.plus_ms(60_000);
    run.observe(exit(Timestamp(0)), now);
    assert!(run.step(now).actions.is_empty());
    run.reconcile(&[ended(Timestamp(0))], now);
    assert!(restarted_at(&mut run, now) >= now);
    assert_eq!(run.progress().containers[0].restarts, 3);
}
