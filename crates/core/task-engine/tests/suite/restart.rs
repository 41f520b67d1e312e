//! Restart policies: a container that ends is started again in place, and its task runs on.

use crate::fixture::{containers, outcome, settings};
use barque_model::{TaskId, Timestamp};
use barque_task_engine::{Action, Fact, Observed, ObservedState, Started, TaskRun};

const RUNS: &str = "RUNNING\n  app RUNNING";
const ENDED: &str = "STOPPED EssentialContainerExited: Essential container in task exited\n  app STOPPED";

/// What becomes of a container that was started after a second: how often it was started again, and how it stands.
fn check(policy: &str, story: &str, restarts: usize, expected: &str) {
    let up = "sandbox\n pulled img-app\n created app\n @1000 started app\n";
    let (actions, summary) = outcome(&format!("app essential restart={policy}"), &format!("{up}{story}"));
    let summary = summary.replace(&format!(" restarted {restarts}"), "");
    let begun = actions.iter().filter(|action| *action == "restart:app").count();
    assert_eq!((begun, summary.as_str()), (restarts, expected), "{policy}: {story}: {actions:?}");
}

#[test]
fn it_starts_again_if_it_ran_for_long_enough_each_time() {
    let again = "@61000 exit app 1\n @61000 exit app 1\n @61500 started app\n";
    check("60", again, 1, RUNS);
    check("60", &format!("{again} @121500 exit app 0\n @122000 step\n started app"), 2, RUNS);
    check("60", &format!("{again} @121499 exit app 1"), 1, &format!("{ENDED} 1"));
    check("60", "@60999 exit app 1", 0, &format!("{ENDED} 1"));
}

#[test]
fn the_masters_are_told_how_often() {
    let story = "sandbox\n pulled img-app\n created app\n @1000 started app\n @61000 exit app 1\n started app\n \
                 @121000 exit app 1\n started app";
    let (_, summary) = outcome("app essential restart=60", story);
    assert_eq!(summary, format!("{RUNS} restarted 2"));
}

#[test]
fn why_it_ended_is_said_of_its_last_end_alone() {
    check("60", "@61000 exit app 137 oom", 1, RUNS);
    let memory = "(OutOfMemoryError: Container killed due to memory usage)";
    check("60", "@61000 exit app 137 oom\n @61500 started app\n @61600 exit app 1", 1, &format!("{ENDED} 1"));
    check("60", "@60999 exit app 137 oom", 0, &format!("{ENDED} 137 {memory}"));
}

#[test]
fn an_ignored_code_ends_it() {
    check("60!0,3", "@70000 exit app 3", 0, &format!("{ENDED} 3"));
    check("60!0,3", "@70000 exit app 4", 1, RUNS);
}

#[test]
fn without_a_period_it_must_have_run_for_five_minutes() {
    check("", "@300999 exit app 1", 0, &format!("{ENDED} 1"));
    check("", "@301000 exit app 1", 1, RUNS);
}

#[test]
fn a_task_that_is_stopped_starts_nothing_again() {
    let stopped = "STOPPED\n  app STOPPED 143";
    check("60", "@70000 stop\n signalled app 15\n exit app 143", 0, stopped);
    let meanwhile = "@70000 exit app 1\n stop\n started app\n signalled app 15\n @70100 exit app 143";
    check("60", meanwhile, 1, stopped);
}

#[test]
fn what_cannot_be_started_again_has_ended_and_says_why() {
    let story = "@70000 exit app 1\n fail restart:app CannotStartContainerError: no";
    check("60", story, 1, &format!("{ENDED} 1 (CannotStartContainerError: no)"));
}

#[test]
fn an_agent_that_comes_back_goes_on_where_it_was() {
    check("60", "@70000 exit app 1\n adopt app=created\n started app", 2, &format!("{RUNS} restarted 1"));
    check("60", "@70000 exit app 1\n adopt app=running", 1, RUNS);
}

/// A task whose container has just been started, at the beginning of time.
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

/// What a runtime lists of the container once it has ended.
fn ended(at: Timestamp) -> Observed {
    Observed {
        container: "app".into(),
        runtime_id: String::new(),
        image_digest: String::new(),
        bindings: Vec::new(),
        state: ObservedState::Exited { exit_code: 1, oom_killed: false, at },
    }
}

/// Steps until the container is started again; gives when.
fn restarted_at(run: &mut TaskRun, ended_at: Timestamp) -> Timestamp {
    let mut now = ended_at;
    loop {
        let step = run.step(now);
        if step.actions.contains(&Action::Restart { container: "app".into() }) {
            return now;
        }
        assert!(step.actions.is_empty(), "{:?}", step.actions);
        now = step.wake_at.filter(|at| *at > now).expect("it asks to be woken");
    }
}

#[test]
fn pauses_grow_until_it_has_run_for_long() {
    let (mut run, mut now) = (started(), Timestamp(0));
    let mut pauses = Vec::new();
    for ran_s in [60, 60, 60, 60, 60, 60, 60, 60, 60, 60, 600, 60] {
        let ended_at = now.plus_ms(ran_s * 1000);
        end(&mut run, ended_at);
        now = restarted_at(&mut run, ended_at);
        pauses.push(now.since_ms(ended_at));
        start(&mut run, now);
    }
    // Up to half of each is jitter.
    let full = [0, 500, 1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000, 0, 500];
    let as_wanted = pauses.iter().zip(full).all(|(pause, full)| (full / 2..=full).contains(pause));
    assert!(as_wanted, "{pauses:?}");
}

#[test]
fn an_agent_that_was_killed_keeps_the_pause() {
    let mut run = started();
    end(&mut run, Timestamp(60_000));
    start(&mut run, Timestamp(60_000));
    let ended_at = Timestamp(120_000);
    end(&mut run, ended_at);
    let mut again =
        TaskRun::resume(run.id(), containers("app essential restart=60"), settings(), run.progress().clone());
    again.adopt(&[ended(ended_at)], ended_at);
    let due = restarted_at(&mut again, ended_at);
    assert!(due > ended_at);
    assert_eq!(due, restarted_at(&mut run, ended_at));
    assert_eq!(again.progress().containers[0].restarts, 2);
}

#[test]
fn a_stop_in_the_pause_is_the_end() {
    let twice = "@61000 exit app 1\n started app\n @121000 exit app 1\n stop";
    check("60", twice, 1, "STOPPED\n  app STOPPED 1 restarted 2");
}

#[test]
fn a_clock_that_is_set_delays_no_restart_and_hides_no_end() {
    let mut run = started();
    // The machine's clock was put an hour ahead, so the second end, after which there is a pause, seems to be far away.
    end(&mut run, Timestamp(60_000));
    start(&mut run, Timestamp(60_000));
    run.observe(exit(Timestamp(3_720_000)), Timestamp(120_000));
    let again = restarted_at(&mut run, Timestamp(120_000));
    assert!(again.0 <= 120_500, "{again:?}");
    start(&mut run, again);
    // And back by a day: what events tell looks like an old end, and what is seen does not.
    let now = again.plus_ms(60_000);
    run.observe(exit(Timestamp(0)), now);
    assert!(run.step(now).actions.is_empty());
    run.reconcile(&[ended(Timestamp(0))], now);
    assert!(restarted_at(&mut run, now) >= now);
    assert_eq!(run.progress().containers[0].restarts, 3);
}
