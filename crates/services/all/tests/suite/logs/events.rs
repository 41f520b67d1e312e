//! Writing, paging and following events.

use barque_chunks::Maintenance;
use barque_logs::{Counter, LOGS, counters, ingest, set_group_rate};
use barque_operations::access::Principal;
use barque_service_kit::{Caller, Code, Output, Request};
use futures::StreamExt;
use serde_json::{Value, json};
use std::time::Duration;

use super::{DAY_MS, GROUP_ARN, batch, filter, in_group, in_stream, lines, put, requester, start, texts};
use crate::chunks::later_ms;
use crate::master::Master;

fn numbers(range: std::ops::Range<u64>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// Follows the token `member` until it is absent or returned unchanged. Returns the messages of each page.
async fn pages(master: &Master, action: &str, member: &str, mut input: Value) -> Vec<Vec<String>> {
    let mut pages = Vec::new();
    loop {
        let page = master.ok(action, input.clone()).await;
        pages.push(texts(&page["events"], "message"));
        if page[member].is_null() || page[member] == input["nextToken"] {
            return pages;
        }
        assert!(pages.len() < 20, "paging does not end");
        input["nextToken"] = page[member].clone();
    }
}

#[tokio::test]
async fn pages_through_one_millisecond_in_both_directions() {
    let (master, now_ms) = start().await;
    let all = numbers(0..250);
    for messages in all.chunks(70) {
        put(&master, "s", &messages.iter().map(|message| (now_ms, message.as_str())).collect::<Vec<_>>())
            .await;
    }
    let get = async |member, input| pages(&master, "logs:GetLogEvents", member, in_stream("s", input)).await;
    let forward = get("nextForwardToken", json!({"limit": 100, "startFromHead": true})).await;
    assert_eq!(forward, [0..100, 100..200, 200..250, 0..0].map(numbers));
    assert_eq!(
        get("nextBackwardToken", json!({"limit": 100})).await,
        [150..250, 50..150, 0..50, 0..0].map(numbers)
    );
    let search = async |input| pages(&master, "logs:FilterLogEvents", "nextToken", in_group(input)).await;
    assert_eq!(search(json!({"limit": 125})).await, [0..125, 125..250].map(numbers));
    let backward = search(json!({"limit": 100, "startFromHead": false})).await.concat();
    assert!(backward.iter().rev().eq(&all));
    master.rejected("logs:GetLogEvents", in_stream("s", json!({"nextToken": "f/1"}))).await;
}

#[tokio::test]
async fn page_ends_at_one_mebibyte_without_skipping() {
    let (master, now_ms) = start().await;
    let large = "x".repeat(600_000);
    for (offset_ms, message) in [(2, "last"), (0, &large), (1, &large)] {
        put(&master, "s", &[(now_ms + offset_ms, message)]).await;
    }
    let pages = pages(&master, "logs:FilterLogEvents", "nextToken", in_group(json!({}))).await;
    let sizes: Vec<Vec<_>> = pages.iter().map(|page| page.iter().map(String::len).collect()).collect();
    assert_eq!(sizes, [vec![600_000], vec![600_000, 4]]);
}

#[tokio::test]
async fn only_filter_includes_the_end_time() {
    let (master, now_ms) = start().await;
    put(&master, "s", &[(now_ms - 1, "a"), (now_ms, "b")]).await;
    put(&master, "s", &[(now_ms + 1, "c"), (now_ms + 2, "d")]).await;
    let range = json!({"startTime": now_ms, "endTime": now_ms + 1});
    assert_eq!(filter(&master, range.clone()).await, ["b", "c"]);
    assert_eq!(
        texts(&master.ok("logs:GetLogEvents", in_stream("s", range)).await["events"], "message"),
        ["b"]
    );
    assert_eq!(filter(&master, json!({"startTime": i64::MAX, "endTime": 0})).await, [""; 0]);
}

#[tokio::test]
async fn invalid_batches_fail_and_untimely_events_are_reported() {
    let (master, now_ms) = start().await;
    let large = "x".repeat((1 << 20) - 25);
    for events in [
        &[(now_ms, "b"), (now_ms - 1, "a")][..],
        &[(now_ms - 2 * DAY_MS, "a"), (now_ms, "b")],
        &[(now_ms, &large)],
    ] {
        let error = master.rejected("logs:PutLogEvents", batch("s", events)).await;
        assert_eq!(error.code.json_name(), "InvalidParameterException");
    }
    let error = master.rejected("logs:PutLogEvents", batch("missing", &[(now_ms, "a")])).await;
    assert_eq!(error.code.json_name(), "ResourceNotFoundException");
    master.ok("logs:PutRetentionPolicy", in_group(json!({"retentionInDays": 1}))).await;
    let events = [
        (now_ms - 15 * DAY_MS, "old"),
        (now_ms - 2 * DAY_MS, "expired"),
        (now_ms, "kept"),
        (now_ms + DAY_MS, "new"),
    ];
    let expected =
        json!({"tooOldLogEventEndIndex": 1, "expiredLogEventEndIndex": 2, "tooNewLogEventStartIndex": 3});
    assert_eq!(put(&master, "s", &events).await["rejectedLogEventsInfo"], expected);
    master.ok("logs:DeleteRetentionPolicy", in_group(json!({}))).await;
    assert_eq!(filter(&master, json!({})).await, ["kept"]);
    assert!(put(&master, "s", &[(now_ms, &large[1..])]).await["rejectedLogEventsInfo"].is_null());
}

#[tokio::test]
async fn flood_is_throttled_and_spares_other_groups() {
    let (master, now_ms) = start().await;
    set_group_rate(&master.operations, std::num::NonZeroU32::new(1));
    let root = requester(Principal::Root);
    let message = "x".repeat(1_000_000);
    let flood = (0..12).map(|position| {
        let mut batch = lines("s", now_ms, position..position + 1);
        batch.lines[0].message.clone_from(&message);
        ingest(&master.operations, &root, batch)
    });
    let errors: Vec<_> = futures::future::join_all(flood).await.into_iter().filter_map(Result::err).collect();
    assert!(!errors.is_empty() && errors.iter().all(|error| error.code == Code::Throttled), "{errors:?}");
    assert_eq!(counters(&master.operations)[&Counter::Throttled], errors.len() as u64);
    let other = barque_logs::Batch { group: "other".into(), create_group: true, ..lines("s", now_ms, 0..9) };
    ingest(&master.operations, &root, other).await.unwrap();
}

#[tokio::test]
async fn resent_lines_appear_once_and_in_order() {
    let (master, now_ms) = start().await;
    let root = requester(Principal::Root);
    // The last batch overlaps lines that the master no longer tracks, as if another master had received them.
    for positions in [0..400, 300..700, 700..1000, 100..800] {
        ingest(&master.operations, &root, lines("task", now_ms, positions)).await.unwrap();
    }
    assert_eq!(filter(&master, json!({})).await, numbers(0..1000));
    assert_eq!(counters(&master.operations)[&Counter::Stored], 1000 + 600);
}

/// `aws logs tail --follow` polls from the newest timestamp, and drops the IDs that it has seen.
#[tokio::test]
async fn event_ids_survive_compaction_and_new_streams() {
    let (master, now_ms) = start().await;
    let poll = async || {
        let page = master
            .ok("logs:FilterLogEvents", in_group(json!({"startTime": now_ms, "interleaved": true})))
            .await;
        texts(&page["events"], "eventId")
            .into_iter()
            .zip(texts(&page["events"], "message"))
            .collect::<Vec<_>>()
    };
    for _ in 0..16 {
        put(&master, "s", &[(now_ms, "same")]).await;
    }
    let seen = poll().await;
    assert!(seen.len() == 16 && seen.is_sorted_by(|a, b| a.0 < b.0));
    Maintenance::new(&LOGS, &master.operations).compact(later_ms(&master)).await.unwrap();
    assert_eq!(barque_chunks::usage(&master.operations, "logs").chunks, 1);
    ingest(&master.operations, &requester(Principal::Root), lines("task/1", now_ms, 0..2)).await.unwrap();
    let unseen: Vec<_> =
        poll().await.into_iter().filter(|event| !seen.contains(event)).map(|event| event.1).collect();
    assert_eq!(unseen, ["0", "1"]);
    assert_eq!(filter(&master, json!({"logStreamNamePrefix": "task/", "filterPattern": "1"})).await, ["1"]);
    assert_eq!(filter(&master, json!({"logStreamNames": ["task/1", "missing"]})).await, ["0", "1"]);
    assert_eq!(filter(&master, json!({"logStreamNames": ["missing"]})).await, [""; 0]);
}

#[tokio::test]
async fn live_tail_returns_new_matches_once_and_samples_floods() {
    let (master, now_ms) = start().await;
    put(&master, "s", &[(now_ms, "1 before")]).await;
    let (service, operation) = master.find("logs:StartLiveTail");
    let root = requester(Principal::Root);
    let request = Request {
        operation,
        caller: &Caller::new(&master.operations, Principal::Root),
        requester: &root,
        services: &master.services,
    };
    let input = json!({"logGroupIdentifiers": [GROUP_ARN], "logEventFilterPattern": "1"});
    let Ok(Output::Events(mut events)) = service.open(&master.operations, request, input).await else {
        panic!()
    };
    assert_eq!(
        events.next().await.unwrap().unwrap()["sessionStart"]["logGroupIdentifiers"],
        json!([GROUP_ARN])
    );
    let mut update = async || {
        let skip_second = async {
            tokio::time::pause();
            tokio::time::advance(Duration::from_secs(1)).await;
            tokio::time::resume();
        };
        let update = futures::join!(events.next(), skip_second).0.unwrap().unwrap()["sessionUpdate"].take();
        (texts(&update["sessionResults"], "message"), update["sessionMetadata"]["sampled"] == true)
    };
    ingest(&master.operations, &root, lines("new", now_ms, 0..11)).await.unwrap();
    assert_eq!(update().await, (vec!["1".to_owned(), "10".to_owned()], false));
    assert_eq!(update().await, (Vec::new(), false));
    ingest(&master.operations, &root, lines("new", now_ms, 1000..1501)).await.unwrap();
    assert_eq!(update().await, (numbers(1000..1500), true));
}

#[tokio::test]
async fn live_tail_sessions_have_a_quota() {
    let (master, _) = start().await;
    let (service, operation) = master.find("logs:StartLiveTail");
    let root = requester(Principal::Root);
    let caller = Caller::new(&master.operations, Principal::Root);
    let open = async || {
        let request = Request { operation, caller: &caller, requester: &root, services: &master.services };
        service.open(&master.operations, request, json!({"logGroupIdentifiers": [GROUP_ARN]})).await
    };
    let mut sessions = Vec::new();
    for _ in 0..64 {
        sessions.push(open().await.unwrap());
    }
    assert_eq!(open().await.err().unwrap().code.json_name(), "LimitExceededException");
    sessions.pop();
    assert!(open().await.is_ok());
}
