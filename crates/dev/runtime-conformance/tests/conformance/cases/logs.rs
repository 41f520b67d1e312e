//! Cases for container logs.

use barque_runtime::{LogQuery, LogSource, RuntimeErrorKind};

use crate::case::cases;
use crate::fixture::{Fixture, TIMEOUT, drain, exited, text};

cases! {
    "a log line is returned with its timestamp" => Life, one_line;
    "standard output and standard error are kept separate" => Process, separate_streams;
    "tail returns the last lines in order" => Process, tail;
    "since returns lines written at or after a time" => Process, since;
    "follow continues until the container exits" => Process, follow;
    "follow can start before the container starts" => Process, follow_early;
    "follow ends if the container has already exited" => Life, follow_exited;
    "a 40 KB line is split without loss" => Process, long_line;
    "dropping a reader does not affect the container" => Process, reader_dropped;
    "logs outlive their container until the sandbox is removed" => Life, outlive;
    "logs of an unknown container are NotFound" => Life, unknown;
}

async fn one_line(fixture: Fixture) {
    let id = fixture.run_app(&["echo", "ship", "ahoy"]).await;
    assert_eq!(fixture.wait_for_exit(&id).await, exited(0));
    let lines = fixture.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "ship ahoy");
    assert_eq!(lines.len(), 1);
    assert!(lines[0].at_ms > 1_600_000_000_000, "{} is not a Unix time in milliseconds", lines[0].at_ms);
}

async fn separate_streams(fixture: Fixture) {
    let id = fixture.run_app(&["both"]).await;
    fixture.wait_for_exit(&id).await;
    let lines = fixture.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "to stdout");
    assert_eq!(text(&lines, LogSource::Stderr), "to stderr");
}

async fn tail(fixture: Fixture) {
    let id = fixture.run_app(&["lines", "500"]).await;
    fixture.wait_for_exit(&id).await;
    let lines = fixture.lines(&id, LogQuery { tail: 3, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "line 498\nline 499\nline 500");
    let all = fixture.lines(&id, LogQuery::default()).await;
    assert_eq!(all.len(), 500);
    let more = fixture.lines(&id, LogQuery { tail: 1000, ..LogQuery::default() }).await;
    assert_eq!(more, all);
}

async fn since(fixture: Fixture) {
    let id = fixture.run_app(&["emit"]).await;
    fixture.wait_for_line(&id, "ready").await;
    // Ensure that the next line has a later timestamp.
    let first = fixture.lines(&id, LogQuery::default()).await[0].at_ms;
    fixture.wait_until("the clock has advanced", || async { (unix_ms() > first + 1).then_some(()) }).await;
    fixture.runtime.signal_container(&id, 10).await.expect("SIGUSR1");
    fixture.wait_for_line(&id, "line 1").await;
    let lines = fixture.lines(&id, LogQuery { since_ms: first + 1, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "line 1");
    let lines = fixture.lines(&id, LogQuery { since_ms: first, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "ready\nline 1");
    let lines = fixture.lines(&id, LogQuery { since_ms: unix_ms() + 3_600_000, ..LogQuery::default() }).await;
    assert_eq!(lines, []);
}

async fn follow(fixture: Fixture) {
    let id = fixture.run_app(&["emit"]).await;
    let query = LogQuery { follow: true, ..LogQuery::default() };
    let mut lines = fixture.runtime.logs(&id, query).await.expect("open the log");
    for expected in ["ready", "line 1", "line 2"] {
        let line = tokio::time::timeout(TIMEOUT, lines.recv())
            .await
            .expect("a line arrives in time")
            .expect("the log is still open");
        assert_eq!(String::from_utf8_lossy(&line.bytes), expected);
        fixture.runtime.signal_container(&id, 10).await.expect("SIGUSR1");
    }
    fixture.wait_for_line(&id, "line 3").await;
    fixture.runtime.signal_container(&id, 15).await.expect("SIGTERM");
    assert_eq!(text(&drain(lines).await, LogSource::Stdout), "line 3");
}

async fn follow_early(fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["echo", "done"]);
    fixture.runtime.create_container(&spec).await.expect("create");
    let query = LogQuery { follow: true, ..LogQuery::default() };
    let lines = fixture.runtime.logs(&spec.id, query).await.expect("open the log");
    fixture.runtime.start_container(&spec.id).await.expect("start");
    assert_eq!(text(&drain(lines).await, LogSource::Stdout), "done");
}

async fn follow_exited(fixture: Fixture) {
    let id = fixture.run_app(&["echo", "done"]).await;
    fixture.wait_for_exit(&id).await;
    let lines = fixture.lines(&id, LogQuery { follow: true, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "done");
}

async fn long_line(fixture: Fixture) {
    let id = fixture.run_app(&["long", "40000"]).await;
    fixture.wait_for_exit(&id).await;
    let lines = fixture.lines(&id, LogQuery::default()).await;
    assert!(
        lines.len() > 1 && lines.iter().all(|line| line.bytes.len() <= 16 * 1024),
        "{} parts",
        lines.len()
    );
    let whole: Vec<u8> = lines.into_iter().flat_map(|line| line.bytes).collect();
    let expected: Vec<u8> = (0..40_000_u32).map(|index| b'a' + (index % 26) as u8).collect();
    assert!(whole == expected, "{} bytes", whole.len());
}

async fn reader_dropped(fixture: Fixture) {
    let id = fixture.run_app(&["emit"]).await;
    let query = LogQuery { follow: true, ..LogQuery::default() };
    drop(fixture.runtime.logs(&id, query).await.expect("open the log"));
    fixture.wait_for_line(&id, "ready").await;
    fixture.runtime.signal_container(&id, 15).await.expect("SIGTERM");
    assert_eq!(fixture.wait_for_exit(&id).await, exited(143));
}

async fn outlive(fixture: Fixture) {
    let id = fixture.run_app(&["echo", "last words"]).await;
    fixture.wait_for_exit(&id).await;
    let before = fixture.lines(&id, LogQuery::default()).await;
    fixture.runtime.remove_container(&id).await.expect("remove");
    assert_eq!(fixture.lines(&id, LogQuery::default()).await, before);
    let followed = fixture.lines(&id, LogQuery { follow: true, tail: 1, ..LogQuery::default() }).await;
    assert_eq!(text(&followed, LogSource::Stdout), "last words");
    fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    let error = fixture.runtime.logs(&id, LogQuery::default()).await.expect_err("gone");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn unknown(fixture: Fixture) {
    let error = fixture.runtime.logs(&fixture.id("missing"), LogQuery::default()).await.expect_err("unknown");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

fn unix_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
    u64::try_from(since.as_millis()).expect("the time fits in a u64")
}
