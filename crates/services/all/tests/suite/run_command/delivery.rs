//! Tests rate control, cancellation, timeouts and retention.

use barque_model::InstanceId;
use barque_proto::agent::v1::InvocationStatus;
use barque_proto::agent::v1::invocation_status::State;
use barque_run_command::rate_control::{Decision, Limits, Progress};
use barque_state::Command;
use barque_state::command::DeregisterInstance;
use serde_json::json;

use super::host::{Fleet, cluster, column, exited, registration};

#[test]
fn limits_resolve_percentages_and_ramp_up() {
    assert_eq!(Limits::new("10%", "10%", 59), Limits { concurrency: 5, errors: 5 });
    assert_eq!(Limits::new("1%", "1%", 3), Limits { concurrency: 1, errors: 0 });
    let decide = |active, unacknowledged, acknowledged, errors| {
        Limits::new("5", "1", 100).decide(Progress { active, unacknowledged, acknowledged, errors })
    };
    assert_eq!(decide(0, 0, 0, 0), Decision::Send(1));
    assert_eq!(decide(1, 1, 0, 0), Decision::Send(0));
    assert_eq!(decide(1, 0, 1, 0), Decision::Send(2));
    assert_eq!(decide(3, 0, 9, 1), Decision::Send(2));
    assert_eq!(decide(3, 0, 9, 2), Decision::Terminate);
}

#[tokio::test]
async fn stops_sending_once_errors_exceed_max_errors() {
    let fleet = Fleet::start(5).await;
    let id = fleet.send(json!({"MaxConcurrency": "40%", "MaxErrors": "1"})).await;
    fleet.wait_for(&id, "InProgress: InProgress InProgress Pending Pending Pending").await;
    fleet.end(&id, 1, exited(1)).await;
    fleet.wait_for(&id, "InProgress: Failed InProgress InProgress Pending Pending").await;
    fleet.end(&id, 2, InvocationStatus { state: State::TimedOut.into(), ..Default::default() }).await;
    fleet.wait_for(&id, "InProgress: Failed ExecutionTimedOut InProgress Terminated Terminated").await;
    fleet.end(&id, 3, exited(0)).await;
    fleet.wait_for(&id, "Failed: Failed ExecutionTimedOut Success Terminated Terminated").await;
    assert_eq!(Vec::from_iter(fleet.scripts(&id).into_keys()), [1, 2, 3]);
    let command = fleet.command(&id).await;
    assert_eq!(["TargetCount", "CompletedCount", "ErrorCount"].map(|name| &command[name]), [5, 5, 2]);
    assert_eq!(fleet.invocation(&id, 2).await["Status"], "TimedOut");
    assert_eq!(fleet.invocation(&id, 4).await["ResponseCode"], -1);
}

#[tokio::test]
async fn new_worker_collects_results_and_keeps_rate_control() {
    let mut fleet = Fleet::start(3).await;
    let id = fleet.send(json!({"MaxConcurrency": "1"})).await;
    fleet.wait_for_start(&id, 1).await;
    fleet.stop_worker().await;
    fleet.end(&id, 1, InvocationStatus { stdout: "first".into(), ..exited(0) }).await;
    fleet.start_worker();
    fleet.wait_for(&id, "InProgress: Success InProgress Pending").await;
    assert_eq!(fleet.invocation(&id, 1).await["StandardOutputContent"], "first");
}

#[tokio::test]
async fn cancels_selected_invocations_and_then_all() {
    let fleet = Fleet::start(4).await;
    let id = fleet.send(json!({"MaxConcurrency": "1"})).await;
    let cancel = async |ids: &[&str]| {
        fleet.master.ok("ssm:CancelCommand", json!({"CommandId": id, "InstanceIds": ids})).await
    };
    fleet.wait_for_start(&id, 1).await;
    cancel(&["host-1", "host-2"]).await;
    fleet.wait_for_start(&id, 3).await;
    fleet.set_connected(3, false).await;
    cancel(&[]).await;
    // A poll that is in flight does not carry the cancellation.
    fleet.wait_for(&id, "Cancelling: Cancelled Cancelled Cancelling Cancelled").await;
    fleet.set_connected(3, true).await;
    fleet.wait_for(&id, "Cancelled: Cancelled Cancelled Cancelled Cancelled").await;
    assert_eq!(Vec::from_iter(fleet.scripts(&id).into_keys()), [1, 3]);
    let before = fleet.master.rows();
    cancel(&[]).await;
    assert_eq!(fleet.master.rows(), before, "a finished command does not change");
}

#[tokio::test]
async fn waits_for_disconnected_agents_until_delivery_times_out() {
    let fleet = Fleet::start(3).await;
    fleet.set_connected(1, false).await;
    fleet.set_connected(2, false).await;
    fleet.master.propose(registration(3, "host-3", false)).await;
    let id = fleet.send(json!({"TimeoutSeconds": 600})).await;
    fleet.wait_for(&id, "InProgress: Delayed Delayed Undeliverable").await;
    fleet.set_connected(2, true).await;
    fleet.wait_for_start(&id, 2).await;
    fleet.master.advance_clock(1).await;
    fleet.wait_for(&id, "InProgress: DeliveryTimedOut InProgress Undeliverable").await;
    fleet.end(&id, 2, exited(0)).await;
    fleet.wait_for(&id, "Incomplete: DeliveryTimedOut Success Undeliverable").await;
    let command = fleet.command(&id).await;
    assert_eq!(["ErrorCount", "DeliveryTimedOutCount"].map(|name| &command[name]), [0, 1]);
    assert_eq!(Vec::from_iter(fleet.scripts(&id).into_keys()), [2]);
    assert!(fleet.invocation(&id, 3).await["StandardErrorContent"].to_string().contains("commands = true"));
}

#[tokio::test]
async fn finishes_when_agents_are_lost() {
    let fleet = Fleet::start(3).await;
    let id = fleet.send(json!({"MaxErrors": "100%"})).await;
    for number in 1..=3 {
        fleet.wait_for_start(&id, number).await;
    }
    let deregister = DeregisterInstance { cluster: cluster(), instance: InstanceId(1), force: true };
    fleet.master.propose(Command::DeregisterInstance(deregister)).await;
    fleet.master.propose(registration(2, "host-2", false)).await;
    fleet.set_connected(3, false).await;
    // Another host with the same name was not authorized.
    fleet.master.register_host(9, "host-1", "red").await;
    fleet.wait_for(&id, "InProgress: Undeliverable Failed InProgress").await;
    fleet.master.advance_clock(3).await;
    fleet.wait_for(&id, "Failed: Undeliverable Failed DeliveryTimedOut").await;
    assert!(fleet.invocation(&id, 3).await["StandardErrorContent"].to_string().contains("may have run"));
    assert!(!fleet.scripts(&id).contains_key(&9));
}

#[tokio::test]
async fn deletes_commands_after_30_days() {
    let mut fleet = Fleet::start(1).await;
    let mut ids = Vec::new();
    for days in [2, 29] {
        let id = fleet.send(json!({})).await;
        fleet.end(&id, 1, InvocationStatus { stdout: "out".into(), ..exited(0) }).await;
        fleet.wait_for(&id, "Success: Success").await;
        fleet.master.advance_clock(days * 24).await;
        ids.push(id);
    }
    // A new worker checks at once.
    fleet.stop_worker().await;
    fleet.start_worker();
    let list = async || {
        column(&fleet.master.ok("ssm:ListCommands", json!({})).await["Commands"], "CommandId").join(" ")
    };
    fleet.wait_until(&ids[1], list).await;
    assert!(!fleet.master.rows().concat().contains(&ids[0]));
}

#[tokio::test]
async fn largest_command_fits_in_log_entries() {
    let fleet = Fleet::start(0).await;
    fleet.master.register_host(5000, "first", "red").await;
    let register = async |number: u128| {
        fleet.master.register_host(number, &format!("{number:0128}"), "blue").await;
        fleet.master.propose(registration(number, &format!("{number:0128}"), false)).await;
    };
    futures::future::join_all((1..=1000).map(register)).await;
    let all = super::host::request(json!({"Targets": [{"Key": "tag-key", "Values": ["team"]}]}));
    assert_eq!(fleet.master.rejected("ssm:SendCommand", all).await.code.json_name(), "LimitExceeded");
    let targets = json!([{"Key": "tag:team", "Values": ["blue"]}]);
    let id = fleet.send(json!({"Targets": targets, "Parameters": {"commands": ["#".repeat(65_000)]}})).await;
    fleet.wait_until("1000", async || fleet.command(&id).await["CompletedCount"].to_string()).await;
}

#[tokio::test]
#[ignore = "full/services: slow"]
async fn deletes_oldest_commands_to_make_room_for_output() {
    // Each command stores about 6 MiB, so twelve exceed the budget.
    let fleet = Fleet::start(50).await;
    let text = "\u{1f600}".repeat(24_000);
    let status = InvocationStatus { stdout: text.clone().into(), stderr: text.clone().into(), ..exited(0) };
    let mut ids = Vec::new();
    for _ in 0..12 {
        let id = fleet.send(json!({})).await;
        futures::future::join_all((1..=50).map(|number| fleet.end(&id, number, status.clone()))).await;
        fleet.wait_until("50", async || fleet.command(&id).await["CompletedCount"].to_string()).await;
        assert!(fleet.invocation(&id, 50).await["StandardOutputContent"] == text);
        ids.insert(0, id);
    }
    let listed = fleet.master.ok("ssm:ListCommands", json!({})).await;
    let kept = column(&listed["Commands"], "CommandId");
    assert!((7..=10).contains(&kept.len()), "{kept:?}");
    assert_eq!(kept, ids[..kept.len()]);
}
