//! Tests of the scripts of SSM Run Command.

use crate::fixture::{Fixture, RunningAgent};
use crate::machine::{permissive_fixture, wait_for_exit};
use crate::streams::collect_frames;
use barque_model::attribute::RUN_COMMAND;
use barque_proto::agent::v1::invocation_status::State;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{InvocationRequest, InvocationScript, InvocationStatus, stream_frame::Frame};
use std::path::Path;

fn script(text: &str) -> InvocationScript {
    InvocationScript {
        text: text.to_owned(),
        time_limit_s: 60,
        stdout_bytes_max: 100,
        stderr_bytes_max: 10,
        ..InvocationScript::default()
    }
}

fn script_in(dir: &Path, text: &str) -> InvocationScript {
    InvocationScript { working_directory: dir.display().to_string(), ..script(text) }
}

/// Returns a request that waits for the script to end.
fn request(id: &str, script: Option<InvocationScript>) -> InvocationRequest {
    InvocationRequest {
        command_id: id.to_owned(),
        script,
        wait_ms: 60_000,
        expires_at_ms: 2000,
        sent_at_ms: 1000,
        ..InvocationRequest::default()
    }
}

/// Starts the agent and waits for its session.
async fn start(fixture: &Fixture) -> RunningAgent {
    let hellos = fixture.control.read(|state| state.hellos.len());
    let agent = fixture.start();
    fixture.control.until("the agent connects", |state| state.hellos.len() > hellos).await;
    let heartbeats = fixture.control.read(|state| state.heartbeats);
    fixture.control.until("a session is established", |state| state.heartbeats > heartbeats).await;
    agent
}

fn is_advertised(fixture: &Fixture) -> bool {
    fixture.control.read(|state| state.hellos[0].1.attributes.iter().any(|each| each.name == RUN_COMMAND))
}

async fn poll(fixture: &Fixture, request: InvocationRequest) -> InvocationStatus {
    let (from, _to) = fixture.control.open(StreamRequest::Invocation(request)).await;
    let (frames, end) = collect_frames(from).await;
    let [Frame::Invocation(status)] = frames.as_slice() else { panic!("{frames:?} {end:?}") };
    status.clone()
}

/// Starts a script that runs until it is killed, and returns the PID of its child.
async fn start_endless(fixture: &Fixture, id: &str, dir: &Path) -> String {
    let endless = script_in(dir, "echo partial; sleep 1000 & echo $! >> pids; wait");
    let status = poll(fixture, InvocationRequest { wait_ms: 0, ..request(id, Some(endless)) }).await;
    assert_eq!(status.state(), State::Running);
    let reader = script_in(dir, "until [ -s pids ]; do sleep 0.01; done; cat pids");
    String::from_utf8_lossy(&poll(fixture, request("reader", Some(reader))).await.stdout).trim().to_owned()
}

#[tokio::test]
async fn rejects_scripts_unless_enabled() {
    let fixture = Fixture::new(1);
    let _agent = start(&fixture).await;
    assert!(!is_advertised(&fixture));
    let (from, _to) =
        fixture.control.open(StreamRequest::Invocation(request("a", Some(script("true"))))).await;
    let (frames, end) = collect_frames(from).await;
    assert!(frames.is_empty() && end.error.contains("`commands = true`"), "{end:?}");
}

#[tokio::test]
async fn returns_exit_code_and_start_of_output() {
    let fixture = permissive_fixture();
    let _agent = start(&fixture).await;
    assert!(is_advertised(&fixture));
    // `cat` must not consume the rest of the script.
    let text = "cat\npwd\nyes | head -c 300000 >&2\nexit 7\n";
    let status = poll(&fixture, request("a", Some(script_in(Path::new("/proc"), text)))).await;
    assert_eq!((status.state(), status.exit_code), (State::Exited, 7));
    assert_eq!((&status.stdout[..], &status.stderr[..]), (&b"/proc\n"[..], &b"y\ny\ny\ny\ny\n"[..]));
    assert_eq!(poll(&fixture, request("a", None)).await, status);

    let status = poll(&fixture, request("b", Some(script("#!/bin/sh -e\nfalse\nexit 0\n")))).await;
    assert_eq!((status.state(), status.exit_code), (State::Exited, 1));
    for (id, script) in [("c", script("#!/missing\n")), ("d", script_in(Path::new("/missing"), "true"))] {
        let status = poll(&fixture, request(id, Some(script))).await;
        assert_eq!(status.state(), State::Failed);
        assert!(String::from_utf8_lossy(&status.stderr).contains("/missing"), "{status:?}");
    }
}

#[tokio::test]
async fn kills_script_on_cancellation_and_at_time_limit() {
    let fixture = permissive_fixture();
    let dir = tempfile::tempdir().unwrap();
    let _agent = start(&fixture).await;
    let pid = start_endless(&fixture, "a", dir.path()).await;
    let status = poll(&fixture, InvocationRequest { cancel: true, ..request("a", None) }).await;
    assert_eq!((status.state(), &status.stdout[..]), (State::Cancelled, &b"partial\n"[..]));
    wait_for_exit(&pid).await;
    let limited = InvocationScript { time_limit_s: 1, ..script("sleep 1000") };
    assert_eq!(poll(&fixture, request("b", Some(limited))).await.state(), State::TimedOut);
}

#[tokio::test]
async fn runs_command_at_most_once_across_restarts() {
    let fixture = permissive_fixture();
    let dir = tempfile::tempdir().unwrap();
    let append = |id: &str| request(id, Some(script_in(dir.path(), &format!("echo {id} >> runs"))));
    let runs = || std::fs::read_to_string(dir.path().join("runs")).unwrap();
    let agent = start(&fixture).await;
    let (first, second) = tokio::join!(poll(&fixture, append("done")), poll(&fixture, append("done")));
    assert_eq!([first.state(), second.state()], [State::Exited; 2]);
    // A cancellation overtakes the request that starts the script.
    for request in [InvocationRequest { cancel: true, ..request("overtaken", None) }, append("overtaken")] {
        assert_eq!(poll(&fixture, request).await.state(), State::NotStarted);
    }
    let pid = start_endless(&fixture, "interrupted", dir.path()).await;
    agent.stop().await.unwrap();
    wait_for_exit(&pid).await;

    let _agent = start(&fixture).await;
    for id in ["done", "overtaken", "interrupted"] {
        assert_eq!(poll(&fixture, append(id)).await.state(), State::Failed, "{id}");
    }
    assert_eq!(runs(), "done\n");
    // A new command removes the IDs that have expired.
    poll(&fixture, InvocationRequest { sent_at_ms: 2000, ..append("new") }).await;
    poll(&fixture, append("done")).await;
    assert_eq!(runs(), "done\nnew\ndone\n");
}
