//! What containers write.

use barque_runtime::{LogQuery, LogSource, RuntimeErrorKind};

use crate::bench::{Bench, PATIENCE, drain, ended, text};
use crate::case::cases;

cases! {
    "a line comes back, with its time" => Life, one_line;
    "standard output and standard error are kept apart" => Process, apart;
    "a tail gives the last lines in their order" => Process, tail;
    "since gives what was written at or after a time" => Process, since;
    "following goes on until the container ends" => Process, follow;
    "following may begin before the container starts" => Process, follow_early;
    "following ends when the container has ended before" => Life, follow_ended;
    "a line of 40 KB comes in parts and whole" => Process, long_line;
    "a reader that leaves disturbs nobody" => Process, reader_leaves;
    "logs outlive their container until the sandbox goes" => Life, outlive;
    "logs of an unknown container are NotFound" => Life, unknown;
}

async fn one_line(bench: Bench) {
    let id = bench.run_app(&["echo", "ship", "ahoy"]).await;
    assert_eq!(bench.ended(&id).await, ended(0));
    let lines = bench.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "ship ahoy");
    assert_eq!(lines.len(), 1);
    assert!(lines[0].at_ms > 1_600_000_000_000, "{} is no Unix time in milliseconds", lines[0].at_ms);
}

async fn apart(bench: Bench) {
    let id = bench.run_app(&["both"]).await;
    bench.ended(&id).await;
    let lines = bench.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "to stdout");
    assert_eq!(text(&lines, LogSource::Stderr), "to stderr");
}

async fn tail(bench: Bench) {
    let id = bench.run_app(&["lines", "500"]).await;
    bench.ended(&id).await;
    let lines = bench.lines(&id, LogQuery { tail: 3, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "line 498\nline 499\nline 500");
    let all = bench.lines(&id, LogQuery::default()).await;
    assert_eq!(all.len(), 500);
    let more = bench.lines(&id, LogQuery { tail: 1000, ..LogQuery::default() }).await;
    assert_eq!(more, all);
}

async fn since(bench: Bench) {
    let id = bench.run_app(&["emit"]).await;
    bench.wrote(&id, "ready").await;
    // A later line must bear a later millisecond.
    let first = bench.lines(&id, LogQuery::default()).await[0].at_ms;
    bench.until("the clock has moved on", || async { (unix_ms() > first + 1).then_some(()) }).await;
    bench.runtime.signal_container(&id, 10).await.expect("SIGUSR1");
    bench.wrote(&id, "line 1").await;
    let lines = bench.lines(&id, LogQuery { since_ms: first + 1, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "line 1");
    let lines = bench.lines(&id, LogQuery { since_ms: first, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "ready\nline 1");
    let lines = bench.lines(&id, LogQuery { since_ms: unix_ms() + 3_600_000, ..LogQuery::default() }).await;
    assert_eq!(lines, []);
}

async fn follow(bench: Bench) {
    let id = bench.run_app(&["emit"]).await;
    let query = LogQuery { follow: true, ..LogQuery::default() };
    let mut lines = bench.runtime.logs(&id, query).await.expect("open the log");
    for expected in ["ready", "line 1", "line 2"] {
        let line =
            tokio::time::timeout(PATIENCE, lines.recv()).await.expect("a line comes").expect("not the end");
        assert_eq!(String::from_utf8_lossy(&line.bytes), expected);
        bench.runtime.signal_container(&id, 10).await.expect("SIGUSR1");
    }
    bench.wrote(&id, "line 3").await;
    bench.runtime.signal_container(&id, 15).await.expect("SIGTERM");
    assert_eq!(text(&drain(lines).await, LogSource::Stdout), "line 3");
}

async fn follow_early(bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["echo", "done"]);
    bench.runtime.create_container(&spec).await.expect("create");
    let query = LogQuery { follow: true, ..LogQuery::default() };
    let lines = bench.runtime.logs(&spec.id, query).await.expect("open the log");
    bench.runtime.start_container(&spec.id).await.expect("start");
    assert_eq!(text(&drain(lines).await, LogSource::Stdout), "done");
}

async fn follow_ended(bench: Bench) {
    let id = bench.run_app(&["echo", "done"]).await;
    bench.ended(&id).await;
    let lines = bench.lines(&id, LogQuery { follow: true, ..LogQuery::default() }).await;
    assert_eq!(text(&lines, LogSource::Stdout), "done");
}

async fn long_line(bench: Bench) {
    let id = bench.run_app(&["long", "40000"]).await;
    bench.ended(&id).await;
    let lines = bench.lines(&id, LogQuery::default()).await;
    assert!(
        lines.len() > 1 && lines.iter().all(|line| line.bytes.len() <= 16 * 1024),
        "{} parts",
        lines.len()
    );
    let whole: Vec<u8> = lines.into_iter().flat_map(|line| line.bytes).collect();
    let expected: Vec<u8> = (0..40_000_u32).map(|at| b'a' + (at % 26) as u8).collect();
    assert!(whole == expected, "{} bytes", whole.len());
}

async fn reader_leaves(bench: Bench) {
    let id = bench.run_app(&["emit"]).await;
    let query = LogQuery { follow: true, ..LogQuery::default() };
    drop(bench.runtime.logs(&id, query).await.expect("open the log"));
    bench.wrote(&id, "ready").await;
    bench.runtime.signal_container(&id, 15).await.expect("SIGTERM");
    assert_eq!(bench.ended(&id).await, ended(143));
}

async fn outlive(bench: Bench) {
    let id = bench.run_app(&["echo", "last words"]).await;
    bench.ended(&id).await;
    let before = bench.lines(&id, LogQuery::default()).await;
    bench.runtime.remove_container(&id).await.expect("remove");
    assert_eq!(bench.lines(&id, LogQuery::default()).await, before);
    let followed = bench.lines(&id, LogQuery { follow: true, tail: 1, ..LogQuery::default() }).await;
    assert_eq!(text(&followed, LogSource::Stdout), "last words");
    bench.runtime.remove_sandbox(&bench.task).await.expect("remove the sandbox");
    let error = bench.runtime.logs(&id, LogQuery::default()).await.expect_err("gone");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

async fn unknown(bench: Bench) {
    let error = bench.runtime.logs(&bench.id("nobody"), LogQuery::default()).await.expect_err("unknown");
    assert_eq!(error.kind, RuntimeErrorKind::NotFound, "{error}");
}

fn unix_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
    u64::try_from(since.as_millis()).expect("before the year 500 million")
}
