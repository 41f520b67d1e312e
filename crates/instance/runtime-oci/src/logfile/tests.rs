//! Tests for the log writer and readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use barque_runtime::{LogLine, LogQuery, LogSource};
use tokio::sync::mpsc;

use super::reader::read;
use super::*;

const SMALL: Rotation = Rotation { segment_bytes: 100, segments: 3, retains_undelivered: false };

fn texts(lines: &[LogLine]) -> Vec<String> {
    lines.iter().map(|line| String::from_utf8_lossy(&line.bytes).into_owned()).collect()
}

#[test]
fn round_trips_lines_with_time_and_source() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = LogWriter::open(dir.path(), Rotation::default()).unwrap();
    log.write(LogSource::Stdout, 5, b"one\ntw").unwrap();
    log.write(LogSource::Stderr, 6, b"a b\r\n\n").unwrap();
    log.write(LogSource::Stdout, 7, b"o\nrest").unwrap();
    log.finish(LogSource::Stdout, 8).unwrap();
    let lines = read(dir.path(), LogQuery::default()).unwrap();
    let expect: [(u64, LogSource, &str); 5] = [
        (5, LogSource::Stdout, "one"),
        (6, LogSource::Stderr, "a b\r"),
        (6, LogSource::Stderr, ""),
        (7, LogSource::Stdout, "two"),
        (8, LogSource::Stdout, "rest"),
    ];
    let lines: Vec<_> = lines.iter().map(|line| (line.at_ms, line.source, line.bytes.as_slice())).collect();
    assert_eq!(lines, expect.map(|(at_ms, source, text)| (at_ms, source, text.as_bytes())));
}

#[test]
fn query_filters_by_time_and_tail() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = LogWriter::open(dir.path(), Rotation::default()).unwrap();
    for at_ms in 1..=9 {
        log.write(LogSource::Stdout, at_ms, format!("{at_ms}\n").as_bytes()).unwrap();
    }
    let query_text = |since_ms, tail| {
        texts(&read(dir.path(), LogQuery { since_ms, tail, ..LogQuery::default() }).unwrap()).join(" ")
    };
    assert_eq!(query_text(0, 2), "8 9");
    assert_eq!(query_text(7, 0), "7 8 9");
    assert_eq!(query_text(7, 2), "8 9");
    assert_eq!(query_text(0, 100), "1 2 3 4 5 6 7 8 9");
}

#[test]
fn splits_long_lines_without_loss() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = LogWriter::open(dir.path(), Rotation::default()).unwrap();
    let long = "x".repeat(3 * LINE_BYTES_MAX + 7);
    log.write(LogSource::Stdout, 1, format!("{long}\nnext\n").as_bytes()).unwrap();
    log.write(LogSource::Stdout, 1, long.as_bytes()).unwrap();
    log.finish(LogSource::Stdout, 1).unwrap();
    let lines = texts(&read(dir.path(), LogQuery::default()).unwrap());
    assert_eq!(lines.iter().map(String::len).max(), Some(LINE_BYTES_MAX));
    assert_eq!(lines.concat(), format!("{long}next{long}"));
    assert!(lines.contains(&"next".to_owned()));
    let whole = read(dir.path(), LogQuery::default()).unwrap().into_iter().filter(|line| !line.is_partial);
    assert_eq!(
        whole.map(|line| line.bytes.len()).collect::<Vec<_>>(),
        [7, 4, 7],
        "only the last part of each line is complete"
    );
    let tail = read(dir.path(), LogQuery { tail: 2, ..LogQuery::default() }).unwrap();
    assert_eq!(texts(&tail).concat(), format!("next{long}"), "tail counts whole lines");
}

#[test]
fn resumes_after_position_across_rotation() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = LogWriter::open(dir.path(), SMALL).unwrap();
    let mut write = |number: u32| log.write(LogSource::Stdout, 1, format!("line {number}\n").as_bytes());
    let after = |after| read(dir.path(), LogQuery { after, ..LogQuery::default() }).unwrap();
    (0..30).for_each(|number| write(number).unwrap());
    let all = after(LogPosition::default());
    for (at, line) in all.iter().enumerate() {
        assert_eq!(after(line.position), all[at + 1..]);
    }
    (30..60).for_each(|number| write(number).unwrap());
    let resumed = after(all[0].position);
    assert!(texts(&resumed)[0].starts_with("barque: lines are missing") && resumed[0].at_ms == 1);
    assert_eq!(resumed[1..], after(LogPosition::default()), "reading restarts at the oldest segment");
}

#[test]
fn log_retaining_undelivered_lines_becomes_full() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = LogWriter::open(dir.path(), Rotation { retains_undelivered: true, ..SMALL }).unwrap();
    let mut written = 0;
    let mut fill = || {
        while !log.is_full() {
            log.write(LogSource::Stdout, 1, format!("line {written}\n").as_bytes()).unwrap();
            written += 1;
        }
        // The final output of an exiting container is written even if the log is full.
        log.write(LogSource::Stdout, 1, format!("line {written}\n").as_bytes()).unwrap();
        written += 1;
        written
    };
    let first = fill();
    let lines = read(dir.path(), LogQuery::default()).unwrap();
    assert_eq!(lines.len(), first, "no line is lost");
    mark_delivered(dir.path(), lines[first - 1].position).unwrap();
    assert!(fill() > first, "delivery frees space");
    let rest = LogQuery { after: lines[first - 1].position, ..LogQuery::default() };
    assert_eq!(texts(&read(dir.path(), rest).unwrap())[0], format!("line {first}"));
}

#[test]
fn rotates_segments_and_resumes_after_reopen() {
    let dir = tempfile::tempdir().unwrap();
    for start in [0, 100] {
        let mut log = LogWriter::open(dir.path(), SMALL).unwrap();
        for n in start..start + 100 {
            log.write(LogSource::Stdout, 1, format!("line {n}\n").as_bytes()).unwrap();
        }
    }
    assert_eq!(segments(dir.path()).len(), SMALL.segments);
    let lines = texts(&read(dir.path(), LogQuery::default()).unwrap());
    let first: usize = lines[0].trim_start_matches("line ").parse().unwrap();
    assert!(first > 100, "the oldest lines are removed: {first}");
    let expect: Vec<String> = (first..200).map(|n| format!("line {n}")).collect();
    assert_eq!(lines, expect);
}

#[tokio::test]
async fn follow_reads_all_segments_then_ends() {
    let dir = tempfile::tempdir().unwrap();
    let keep_all = Rotation { segment_bytes: 100, segments: 1000, ..SMALL };
    let mut log = LogWriter::open(dir.path(), keep_all).unwrap();
    log.write(LogSource::Stdout, 1, b"line 0\nli").unwrap();
    let done = Arc::new(AtomicBool::new(false));
    let (sender, mut receiver) = mpsc::channel(4);
    let path = dir.path().to_owned();
    let writer_done = done.clone();
    let follower = tokio::spawn(async move {
        follow(&path, LogQuery::default(), &sender, || writer_done.load(Ordering::SeqCst)).await
    });
    assert_eq!(receiver.recv().await.unwrap().bytes, b"line 0");
    log.write(LogSource::Stdout, 1, b"ne 1\n").unwrap();
    assert_eq!(receiver.recv().await.unwrap().bytes, b"line 1");
    for n in 2..200 {
        log.write(LogSource::Stdout, 1, format!("line {n}\n").as_bytes()).unwrap();
    }
    done.store(true, Ordering::SeqCst);
    for n in 2..200 {
        assert_eq!(receiver.recv().await.unwrap().bytes, format!("line {n}").as_bytes());
    }
    assert_eq!(receiver.recv().await, None);
    follower.await.unwrap().unwrap();
}

#[tokio::test]
async fn follow_ends_when_receiver_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let _log = LogWriter::open(dir.path(), SMALL).unwrap();
    let (sender, receiver) = mpsc::channel(1);
    drop(receiver);
    follow(dir.path(), LogQuery::default(), &sender, || false).await.unwrap();
}
