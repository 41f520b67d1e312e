//! Tests Run Command with scripted agents. The agent's own tests cover the execution of scripts.

mod delivery;
mod host;

use barque_proto::agent::v1::InvocationStatus;
use barque_service_kit::Code;
use serde_json::{Value, json};

use host::{Fleet, column, exited, registration, request};

#[tokio::test]
async fn delivers_script_and_stores_truncated_output_encrypted() {
    let fleet = Fleet::start(2).await;
    let parameters =
        json!({"commands": ["a", "echo MARKER"], "workingDirectory": ["/srv"], "executionTimeout": ["7"]});
    let id = fleet.send(json!({"InstanceIds": ["host-2"], "Parameters": parameters})).await;
    let invocation = fleet.invocation(&id, 2).await;
    assert_eq!((&invocation["ResponseCode"], &invocation["ExecutionEndDateTime"]), (&json!(-1), &json!("")));
    let stdout = "é".repeat(30_000).into();
    let stderr = [b"MARKER\xff".as_slice(); 2000].concat().into();
    fleet.end(&id, 2, InvocationStatus { stdout, stderr, ..exited(3) }).await;
    fleet.wait_for(&id, "Failed: Failed").await;

    let scripts = Vec::from_iter(fleet.scripts(&id));
    let [(2, script)] = scripts.as_slice() else { panic!("{scripts:?}") };
    assert_eq!((&*script.text, &*script.working_directory), ("a\necho MARKER\n", "/srv"));
    assert_eq!(script.time_limit_s, 7);
    assert_eq!(fleet.command(&id).await["Parameters"], parameters);
    let invocation = fleet.invocation(&id, 2).await;
    assert_eq!(invocation["ResponseCode"], 3);
    assert_eq!(invocation["ExecutionStartDateTime"], "1970-01-01T00:00:01.000Z");
    assert_eq!(invocation["ExecutionElapsedTime"], "PT2.500S");
    assert_eq!(invocation["StandardOutputContent"], "é".repeat(24_000));
    let stderr = invocation["StandardErrorContent"].as_str().unwrap();
    assert!(stderr.starts_with("MARKER\u{fffd}") && stderr.chars().count() == 8000);
    let listed = fleet.master.ok("ssm:ListCommandInvocations", json!({"Details": true})).await;
    assert_eq!(listed["CommandInvocations"][0]["CommandPlugins"][0]["Output"], "é".repeat(2500));

    assert!(!format!("{:?}", fleet.master.audit_trail().await).contains("MARKER"));
    fleet.master.operations.replica().with_state(|state| {
        let has_marker = |bytes: &[u8]| bytes.windows(6).any(|window| window == b"MARKER");
        assert!(
            state.store().rows().all(|each| !has_marker(&each.row.body) && !has_marker(&each.row.secret))
        );
    });
}

#[tokio::test]
async fn rejects_invalid_requests() {
    let mut fleet = Fleet::start(2).await;
    fleet.stop_worker().await;
    fleet.master.propose(registration(2, "host-2", false)).await;
    let parameters = |parameters: Value| json!({"Parameters": parameters});
    let cases = [
        (json!({"DocumentName": "AWS-RunPowerShellScript"}), "InvalidDocument"),
        (json!({"DocumentVersion": "2"}), "InvalidDocumentVersion"),
        (json!({"InstanceIds": ["missing"]}), "InvalidInstanceId"),
        (json!({"InstanceIds": ["host-1", "host-2"]}), "InvalidInstanceId"),
        (json!({"InstanceIds": ["host-1", "host-1"]}), "DuplicateInstanceId"),
        (json!({"InstanceIds": []}), "ValidationException"),
        (json!({"Targets": [{"Key": "tag:team"}]}), "ValidationException"),
        (json!({"Targets": [{"Key": "resource-groups:Name", "Values": ["a"]}]}), "ValidationException"),
        (json!({"CloudWatchOutputConfig": {"CloudWatchOutputEnabled": true}}), "ValidationException"),
        (parameters(json!({})), "InvalidParameters"),
        (parameters(json!({"commands": ["a"], "user": ["b"]})), "InvalidParameters"),
        (parameters(json!({"commands": ["a"], "executionTimeout": ["0"]})), "InvalidParameters"),
        (parameters(json!({"commands": ["a"], "workingDirectory": ["a", "b"]})), "InvalidParameters"),
        (parameters(json!({"commands": ["rm -r /{{ ssm:directory }}"]})), "InvalidParameters"),
        (parameters(json!({"commands": ["a".repeat(70_000)]})), "MaxDocumentSizeExceeded"),
    ];
    for (members, code) in cases {
        let error = fleet.master.rejected("ssm:SendCommand", request(members)).await;
        assert_eq!(error.code.json_name(), code, "{error}");
    }
    let id = fleet.send(json!({"InstanceIds": ["host-1"]})).await;
    let unknown = "0".repeat(36);
    let cases = [
        ("GetCommandInvocation", json!({"CommandId": id, "InstanceId": "host-2"}), "InvocationDoesNotExist"),
        (
            "GetCommandInvocation",
            json!({"CommandId": id, "InstanceId": "x".repeat(9000)}),
            "InvocationDoesNotExist",
        ),
        ("CancelCommand", json!({"CommandId": unknown}), "InvalidCommandId"),
        ("CancelCommand", json!({"CommandId": id, "InstanceIds": ["host-2"]}), "InvalidInstanceId"),
        ("ListCommands", json!({"CommandId": unknown}), "InvalidCommandId"),
        ("ListCommands", json!({"Filters": [{"key": "InvokedAfter", "value": "a"}]}), "ValidationException"),
        ("ListCommandInvocations", json!({"NextToken": "a"}), "InvalidNextToken"),
        (
            "DescribeInstanceInformation",
            json!({"Filters": [{"Key": "a", "Values": ["b"]}]}),
            "InvalidFilterKey",
        ),
    ];
    for (operation, input, code) in cases {
        let error = fleet.master.rejected(&format!("ssm:{operation}"), input).await;
        assert_eq!(error.code.json_name(), code, "{operation}: {error}");
    }
}

#[tokio::test]
async fn authorizes_document_and_every_instance() {
    let fleet = Fleet::start(1).await;
    let master = &fleet.master;
    master.register_host(2, "host-2", "blue").await;
    let allow =
        |resource: &str| json!({"Effect": "Allow", "Action": "ssm:SendCommand", "Resource": resource});
    let document = allow("arn:aws:ssm:*::document/AWS-RunShellScript");
    let mut red = allow("arn:aws:ec2:*:*:instance/*");
    red["Condition"] = json!({"StringEquals": {"ssm:resourceTag/team": "red"}});
    let without_document = master.user("bob", std::slice::from_ref(&red)).await;
    let user = master.user("ann", &[document, red]).await;
    master.call_as(&user, "ssm:SendCommand", request(json!({}))).await.unwrap();
    for (principal, members) in [
        (&without_document, json!({})),
        (&user, json!({"InstanceIds": ["host-2"]})),
        (&user, json!({"InstanceIds": ["missing"]})),
        (&user, json!({"Targets": [{"Key": "tag-key", "Values": ["team"]}]})),
    ] {
        let error = master.call_as(principal, "ssm:SendCommand", request(members)).await.unwrap_err();
        assert_eq!(error.code, Code::AccessDenied, "{error}");
    }
}

#[tokio::test]
async fn describes_instances_that_accept_commands() {
    let fleet = Fleet::start(7).await;
    fleet.master.propose(registration(1, "host-1", false)).await;
    fleet.master.register_host(8, "host-7", "blue").await;
    fleet.set_connected(2, false).await;
    let describe = async |input: Value| fleet.master.ok("ssm:DescribeInstanceInformation", input).await;
    let ids = |page: &Value| column(&page["InstanceInformationList"], "InstanceId").join(" ");
    let first = describe(json!({"MaxResults": 5})).await;
    assert_eq!(ids(&first), "host-2 host-3 host-4 host-5 host-6");
    let second = describe(json!({"NextToken": first["NextToken"]})).await;
    assert_eq!((ids(&second), second.get("NextToken")), (format!("{:032x} {:032x}", 7, 8), None));
    let lost = describe(json!({"Filters": [{"Key": "PingStatus", "Values": ["ConnectionLost"]}]})).await;
    assert_eq!(ids(&lost), "host-2");
    let ambiguous =
        fleet.master.rejected("ssm:SendCommand", request(json!({"InstanceIds": ["host-7"]}))).await;
    assert_eq!(ambiguous.code.json_name(), "InvalidInstanceId");
}

#[tokio::test]
async fn lists_newest_commands_first_with_filters() {
    let fleet = Fleet::start(1).await;
    let old = fleet.send(json!({"Targets": [{"Key": "tag:team", "Values": ["none"]}]})).await;
    fleet.wait_for(&old, "NoInstancesInTag: ").await;
    fleet.master.advance_clock(0).await;
    let new = fleet.send(json!({})).await;
    let list = async |input: Value| fleet.master.ok("ssm:ListCommands", input).await;
    let filter = |key: &str, value: &str| json!({"Filters": [{"key": key, "value": value}]});
    let first = list(json!({"MaxResults": 1})).await;
    assert_eq!(column(&first["Commands"], "CommandId"), [&new]);
    for (input, expected) in [
        (json!({"NextToken": first["NextToken"]}), vec![&old]),
        (json!({"InstanceId": "host-1"}), vec![&new]),
        (filter("Status", "Success"), vec![&old]),
        (filter("ExecutionStage", "Executing"), vec![&new]),
        (filter("InvokedAfter", "2020-01-01T00:00:00Z"), vec![&new, &old]),
        (filter("InvokedBefore", "2020-01-01T00:00:00Z"), vec![]),
    ] {
        assert_eq!(column(&list(input.clone()).await["Commands"], "CommandId"), expected, "{input}");
    }
}
