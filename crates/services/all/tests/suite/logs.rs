//! CloudWatch Logs: groups, streams and permissions.

mod events;
mod filters;
mod patterns;

use barque_logs::{Batch, Line, ingest, remove_streams};
use barque_operations::access::{Principal, Requester};
use barque_service_kit::{Code, Resource, StoreError, transact};
use serde_json::{Value, json};

use crate::master::Master;

const DAY_MS: u64 = 86_400_000;
const GROUP_ARN: &str = "arn:aws:logs:us-east-1:000000000000:log-group:g";

/// Starts a master with the group `g` and its stream `s`. Also returns the time.
async fn start() -> (Master, u64) {
    let master = Master::start().await;
    master.ok("logs:CreateLogGroup", json!({"logGroupName": "g"})).await;
    master.ok("logs:CreateLogStream", in_stream("s", json!({}))).await;
    let now_ms = master.operations.replica().now().0;
    (master, now_ms)
}

fn in_group(mut input: Value) -> Value {
    input["logGroupName"] = "g".into();
    input
}

fn in_stream(stream: &str, mut input: Value) -> Value {
    input["logStreamName"] = stream.into();
    in_group(input)
}

fn batch(stream: &str, events: &[(u64, &str)]) -> Value {
    let events: Vec<_> =
        events.iter().map(|(at_ms, text)| json!({"timestamp": at_ms, "message": text})).collect();
    in_stream(stream, json!({"logEvents": events}))
}

async fn put(master: &Master, stream: &str, events: &[(u64, &str)]) -> Value {
    master.ok("logs:PutLogEvents", batch(stream, events)).await
}

fn texts(list: &Value, member: &str) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item[member].as_str().unwrap().to_owned()).collect()
}

async fn filter(master: &Master, input: Value) -> Vec<String> {
    texts(&master.ok("logs:FilterLogEvents", in_group(input)).await["events"], "message")
}

fn requester(principal: Principal) -> Requester {
    Requester { principal, access_key_id: None, source: None, is_tls: false }
}

fn lines(stream: &str, timestamp_ms: u64, positions: std::ops::Range<u64>) -> Batch {
    let lines =
        positions.map(|position| Line { position, timestamp_ms, message: position.to_string() }).collect();
    Batch {
        group: "g".into(),
        stream: stream.into(),
        create_group: false,
        source: "task/stdout".into(),
        lines,
    }
}

#[tokio::test]
async fn recreated_group_or_stream_has_no_events() {
    let (master, now_ms) = start().await;
    for delete in ["logs:DeleteLogStream", "logs:DeleteLogGroup"] {
        put(&master, "s", &[(now_ms, delete)]).await;
        assert_eq!(filter(&master, json!({})).await, [delete]);
        if delete == "logs:DeleteLogGroup" {
            master.ok(delete, in_group(json!({}))).await;
            master.ok("logs:CreateLogGroup", in_group(json!({}))).await;
        } else {
            master.ok(delete, in_stream("s", json!({}))).await;
        }
        master.ok("logs:CreateLogStream", in_stream("s", json!({}))).await;
        assert_eq!(filter(&master, json!({})).await, [""; 0]);
        assert_eq!(master.ok("logs:GetLogEvents", in_stream("s", json!({}))).await["events"], json!([]));
    }
    barque_chunks::Maintenance::new(&barque_logs::LOGS, &master.operations).expire(now_ms).await.unwrap();
    assert_eq!(barque_chunks::usage(&master.operations, "logs").chunks, 0);
}

#[tokio::test]
async fn retention_and_protection_apply() {
    let (master, now_ms) = start().await;
    put(&master, "s", &[(now_ms - 2 * DAY_MS, "old")]).await;
    put(&master, "s", &[(now_ms, "new")]).await;
    let error = master.rejected("logs:PutRetentionPolicy", in_group(json!({"retentionInDays": 2}))).await;
    assert_eq!(error.code.json_name(), "InvalidParameterException");
    master.ok("logs:PutRetentionPolicy", in_group(json!({"retentionInDays": 1}))).await;
    assert_eq!(filter(&master, json!({})).await, ["new"]);
    let protect = json!({"logGroupIdentifier": GROUP_ARN, "deletionProtectionEnabled": true});
    master.ok("logs:PutLogGroupDeletionProtection", protect).await;
    master.rejected("logs:DeleteLogGroup", in_group(json!({}))).await;
    master.rejected("logs:DeleteLogStream", in_stream("s", json!({}))).await;
    let group = &master.ok("logs:DescribeLogGroups", json!({})).await["logGroups"][0];
    assert_eq!((&group["arn"], &group["retentionInDays"]), (&json!(format!("{GROUP_ARN}:*")), &json!(1)));
    assert!(group["storedBytes"].as_u64().unwrap() > 0);
}

#[tokio::test]
async fn streams_are_paged_in_each_order() {
    let (master, now_ms) = start().await;
    for (stream, at_ms) in [("s1", now_ms), ("é", now_ms - 1)] {
        master.ok("logs:CreateLogStream", in_stream(stream, json!({}))).await;
        put(&master, stream, &[(at_ms, "x")]).await;
    }
    for (order, mut expected) in [("LogStreamName", ["s", "s1", "é"]), ("LastEventTime", ["s", "é", "s1"])]
    {
        for is_descending in [false, true] {
            let mut input = in_group(json!({"orderBy": order, "descending": is_descending, "limit": 1}));
            for name in expected {
                let page = master.ok("logs:DescribeLogStreams", input.clone()).await;
                assert_eq!(texts(&page["logStreams"], "logStreamName"), [name], "{input}");
                input["nextToken"] = page["nextToken"].clone();
            }
            assert!(input["nextToken"].is_null());
            expected.reverse();
        }
    }
}

#[tokio::test]
async fn upkeep_removes_only_streams_without_events() {
    let (master, now_ms) = start().await;
    let operations = &master.operations;
    let root = requester(Principal::Root);
    ingest(operations, &root, lines("task", now_ms, 0..1)).await.unwrap();
    let names = async || {
        texts(&master.ok("logs:DescribeLogStreams", in_group(json!({}))).await["logStreams"], "logStreamName")
    };
    remove_streams(operations, now_ms + 2 * DAY_MS).await.unwrap();
    assert_eq!(names().await, ["s", "task"]);
    barque_chunks::set_budget(operations, "logs", 1);
    barque_chunks::Maintenance::new(&barque_logs::LOGS, operations).evict(0).await.unwrap();
    remove_streams(operations, now_ms).await.unwrap();
    assert_eq!(names().await, ["s", "task"]);

    let chunk = barque_service_kit::Key::new("chunks:chunk", "logs/bad");
    crate::bad_rows::put(&master, chunk.clone()).await;
    remove_streams(operations, now_ms + 2 * DAY_MS).await.unwrap();
    assert_eq!(names().await, ["s", "task"], "an undecodable chunk may hold events");

    crate::bad_rows::write(&master, barque_state::store::Write::Delete(chunk)).await;
    remove_streams(operations, now_ms + 2 * DAY_MS).await.unwrap();
    assert_eq!(names().await, ["s"]);
    master.ok("logs:DeleteLogGroup", in_group(json!({}))).await;
    remove_streams(operations, now_ms).await.unwrap();
    assert_eq!(operations.replica().with_state(|state| state.store().count("logs:stream")), 0);
}

/// The row of a stream that has no activity.
#[derive(Clone, prost::Message)]
struct StreamRow {
    #[prost(string, tag = "1")]
    group_uid: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(fixed64, tag = "3")]
    uid: u64,
    #[prost(uint64, tag = "4")]
    created_at_ms: u64,
    #[prost(bool, tag = "5")]
    is_automatic: bool,
}

impl Resource for StreamRow {
    const KIND: &'static str = "logs:stream";

    fn id(&self) -> String {
        format!("{}/{}", self.group_uid, self.name)
    }
}

/// No worker stores the activity here, as if the master had restarted after the batch.
#[tokio::test]
async fn upkeep_keeps_new_events_of_long_silent_stream() {
    let (master, now_ms) = start().await;
    let operations = &master.operations;
    let root = requester(Principal::Root);
    ingest(operations, &root, lines("task", now_ms, 0..0)).await.unwrap();
    let backdate = transact(operations, &barque_operations::Caller { principal: "test".into() }, |tx| {
        for row in tx.list::<StreamRow>("", None).collect::<Result<Vec<_>, _>>()? {
            tx.put(&StreamRow { created_at_ms: now_ms - 3 * DAY_MS, ..row.value })?;
        }
        Ok::<_, StoreError>(())
    })
    .await;
    backdate.unwrap();
    ingest(operations, &root, lines("task", now_ms, 0..1)).await.unwrap();
    remove_streams(operations, now_ms).await.unwrap();
    assert_eq!(filter(&master, json!({})).await, ["0"]);
}

#[tokio::test]
async fn ingestion_needs_each_permission() {
    let (master, now_ms) = start().await;
    let new_group = Batch { group: "g2".into(), create_group: true, ..lines("t", now_ms, 0..1) };
    let mut allowed = Vec::new();
    for action in ["logs:CreateLogGroup", "logs:CreateLogStream", "logs:PutLogEvents"] {
        let user = requester(master.user(&action[5..], &allowed).await);
        let error = ingest(&master.operations, &user, new_group.clone()).await.unwrap_err();
        assert!(error.code == Code::AccessDenied && error.message.contains(action), "{error}");
        allowed.push(json!({"Effect": "Allow", "Action": action, "Resource": format!("{GROUP_ARN}2:*")}));
    }
    let user = requester(master.user("all", &allowed).await);
    ingest(&master.operations, &user, new_group).await.unwrap();
    let error = ingest(&master.operations, &user, lines("s", now_ms, 0..1)).await.unwrap_err();
    assert_eq!(error.code, Code::AccessDenied);
    let missing = Batch { group: "g3".into(), ..lines("s", now_ms, 0..1) };
    let error = ingest(&master.operations, &requester(Principal::Root), missing).await.unwrap_err();
    assert_eq!(error.code.json_name(), "ResourceNotFoundException");
}

#[tokio::test]
async fn policies_name_a_group_in_each_form() {
    let (master, _) = start().await;
    for (number, suffix) in ["", ":*", ":log-stream:*", "2"].into_iter().enumerate() {
        let statement =
            json!({"Effect": "Allow", "Action": "logs:*", "Resource": format!("{GROUP_ARN}{suffix}")});
        let user = master.user(&format!("user{number}"), &[statement]).await;
        let outcome = master.call_as(&user, "logs:FilterLogEvents", in_group(json!({}))).await;
        assert_eq!(outcome.is_ok(), suffix != "2", "{suffix}: {outcome:?}");
    }
}

#[tokio::test]
async fn resource_policy_lets_only_its_service_write() {
    let (master, now_ms) = start().await;
    let call = async |service: &str, action: &str, input: Value| {
        let requester = Requester::service(service, "arn:aws:events:us-east-1:000000000000:rule/r");
        master.services.invoke(&master.operations, &requester, action, input).await.is_ok()
    };
    let policy = |name: &str, principal: Value| {
        let resource = format!("{GROUP_ARN}:*");
        let statement = json!({"Sid": "a", "Effect": "Allow", "Principal": principal, "Action": "logs:*", "Resource": resource});
        let document = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
        json!({"policyName": name, "policyDocument": document})
    };
    let events = batch("s", &[(now_ms, "x")]);
    assert!(!call("events.amazonaws.com", "logs:PutLogEvents", events.clone()).await);
    master.rejected("logs:PutResourcePolicy", policy("anyone", json!("*"))).await;
    master.ok("logs:PutResourcePolicy", policy("a", json!({"Service": "delivery.logs.amazonaws.com"}))).await;
    master.ok("logs:PutResourcePolicy", policy("b", json!({"Service": ["events.amazonaws.com"]}))).await;
    assert!(call("events.amazonaws.com", "logs:PutLogEvents", events.clone()).await);
    assert!(!call("scheduler.amazonaws.com", "logs:PutLogEvents", events.clone()).await);
    assert!(!call("events.amazonaws.com", "logs:FilterLogEvents", in_group(json!({}))).await);
    master.ok("logs:PutLogEvents", events).await;
}
