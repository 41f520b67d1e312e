//! Tests of tags, account settings, task protection, and agents that use only the AWS API.

use barque_test_support::aws::{lines, recorded_at};
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

const ARN: &str = "arn:aws:ecs:us-east-1:123456789012:";

#[tokio::test]
async fn tags_every_resource_type() {
    let master = Master::start(recorded_at).await;
    let container = json!({"name": "app", "image": "busybox:1", "memory": 64});
    master.ok("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [container]})).await;
    master
        .ok("CreateService", json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0}))
        .await;
    let task = master.ok("RunTask", json!({"taskDefinition": "web"})).await["tasks"][0]["taskArn"].clone();
    let instance = format!("{ARN}container-instance/default/{:032x}", 0xa1);
    let named = ["cluster/default", "service/default/web", "task-definition/web:1"];
    let mut all: Vec<Value> = named.iter().map(|name| format!("{ARN}{name}").into()).collect();
    all.extend([task, instance.into()]);
    for arn in all {
        let tags = json!([{"key": "team", "value": "sea"}, {"key": "empty", "value": ""}]);
        assert_eq!(master.ok("TagResource", json!({"resourceArn": arn, "tags": tags})).await, json!({}));
        let listed = master.ok("ListTagsForResource", json!({"resourceArn": arn})).await;
        assert_eq!(listed["tags"], tags, "{arn}");
        master.ok("UntagResource", json!({"resourceArn": arn, "tagKeys": ["team", "none"]})).await;
        let listed = master.ok("ListTagsForResource", json!({"resourceArn": arn})).await;
        assert_eq!(listed["tags"], json!([{"key": "empty", "value": ""}]), "{arn}");
    }
    let described = master.ok("DescribeServices", json!({"services": ["web"], "include": ["TAGS"]})).await;
    assert_eq!(described["services"][0]["tags"], json!([{"key": "empty", "value": ""}]));
}

#[tokio::test]
async fn rejects_invalid_tag_requests() {
    let master = Master::start(recorded_at).await;
    let check = async |arn: &str, key: &str, expected: expect_test::Expect| {
        let input = json!({"resourceArn": arn, "tags": [{"key": key, "value": ""}]});
        expected.assert_eq(&master.rejected("TagResource", input).await);
    };
    check(&format!("{ARN}cluster/none"), "a", expect!["ClusterNotFoundException: Cluster not found."]).await;
    check(
        &format!("{ARN}service/default/none"),
        "a",
        expect!["ResourceNotFoundException: Service not found."],
    )
    .await;
    check(
        &format!("{ARN}service/web"),
        "a",
        expect!["InvalidParameterException: Long arn format must be used for tagging operations"],
    )
    .await;
    check(
        &format!("{ARN}cluster/default"),
        "aws:a",
        expect!["InvalidParameterException: Invalid tag key: 'aws:a'"],
    )
    .await;
    check("arn:aws:s3:::bucket", "a", expect!["InvalidParameterException: Invalid identifier: arn:aws:s3:::bucket is not an ARN of this region and account"]).await;
}

#[tokio::test]
async fn account_settings_have_defaults_and_per_principal_values() {
    let master = Master::start(recorded_at).await;
    let shown = async |input: Value| {
        let listed = master.ok("ListAccountSettings", input).await;
        let line = |setting: &Value| {
            let text = |name: &str| setting[name].as_str().unwrap_or_default().to_owned();
            format!("{}={} {}\n", text("name"), text("value"), text("type"))
        };
        listed["settings"].as_array().unwrap().iter().map(line).collect::<String>()
    };
    assert_eq!(shown(json!({})).await, "");
    let ann = "arn:aws:iam::123456789012:user/ann";
    let put = json!({"name": "awsvpcTrunking", "value": "enabled"});
    let set = master.ok("PutAccountSettingDefault", put).await;
    expect![[r#"
        name: "awsvpcTrunking"
        principalArn: "arn:aws:iam::123456789012:root"
        type: "user"
        value: "enabled"
    "#]]
    .assert_eq(&lines(&set["setting"]));
    expect![[r#"
        awsvpcTrunking=enabled user
        containerInsights=disabled user
        containerInstanceLongArnFormat=enabled user
        defaultLogDriverMode=non-blocking user
        fargateEventWindows=disabled user
        fargateFIPSMode=disabled user
        fargateTaskRetirementWaitPeriod=7 user
        guardDutyActivate=off aws_managed
        serviceLongArnFormat=enabled user
        tagResourceAuthorization=off user
    "#]]
    .assert_eq(&shown(json!({"principalArn": ann, "effectiveSettings": true})).await);
    let put = json!({"name": "awsvpcTrunking", "value": "disabled", "principalArn": ann});
    master.ok("PutAccountSetting", put).await;
    expect![[r#"
        awsvpcTrunking=disabled user
    "#]]
    .assert_eq(&shown(json!({"principalArn": ann})).await);
    let named = json!({"name": "awsvpcTrunking", "value": "enabled", "effectiveSettings": true});
    expect![[r#"
        awsvpcTrunking=enabled user
    "#]]
    .assert_eq(&shown(named).await);
    let deleted =
        master.ok("DeleteAccountSetting", json!({"name": "awsvpcTrunking", "principalArn": ann})).await;
    assert_eq!(deleted["setting"]["value"], "enabled", "the account default applies again");

    let check = async |operation: &str, input: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.rejected(operation, input).await);
    };
    check(
        "PutAccountSetting",
        json!({"name": "taskLongArnFormat", "value": "disabled"}),
        expect!["InvalidParameterException: You can no longer disable Long Arn settings"],
    )
    .await;
    check("PutAccountSetting", json!({"name": "awsvpcTrunking", "value": "perhaps"}), expect!["InvalidParameterException: Account setting awsvpcTrunking cannot be 'perhaps'. The value is not valid for this setting."]).await;
    check(
        "ListAccountSettings",
        json!({"value": "enabled"}),
        expect!["InvalidParameterException: You must also specify a setting name to filter by its value."],
    )
    .await;
    check("ListAccountSettings", json!({"principalArn": "arn:aws:iam::1:user/x"}), expect!["InvalidParameterException: Invalid principalArn: arn:aws:iam::1:user/x is not a user, role or root user of this account."]).await;
}

#[tokio::test]
async fn protects_only_service_tasks() {
    let master = Master::start(recorded_at).await;
    let container = json!({"name": "app", "image": "busybox:1", "memory": 64});
    master.ok("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [container]})).await;
    let standalone_task =
        master.ok("RunTask", json!({"taskDefinition": "web"})).await["tasks"][0]["taskArn"].clone();
    let created = master
        .ok("CreateService", json!({"serviceName": "s", "taskDefinition": "web", "desiredCount": 1}))
        .await;
    let service_task = master.start_for_service("s", &created["service"]["deployments"][0]["id"]).await;
    let tasks = json!([standalone_task, service_task, "0".repeat(32)]);
    let protect =
        json!({"cluster": "default", "tasks": tasks, "protectionEnabled": true, "expiresInMinutes": 5});
    let updated = master.ok("UpdateTaskProtection", protect).await;
    let reasons: Vec<&Value> =
        updated["failures"].as_array().unwrap().iter().map(|failure| &failure["reason"]).collect();
    assert_eq!(reasons, ["TASK_NOT_VALID", "MISSING"]);
    assert_eq!(updated["protectedTasks"][0]["protectionEnabled"], true);
    assert!(updated["protectedTasks"][0]["expirationDate"].is_f64());
    let get = json!({"cluster": "default", "tasks": [service_task]});
    assert_eq!(
        master.ok("GetTaskProtection", get.clone()).await["protectedTasks"],
        updated["protectedTasks"]
    );
    let end = json!({"cluster": "default", "tasks": [service_task], "protectionEnabled": false});
    master.ok("UpdateTaskProtection", end).await;
    let protected = master.ok("GetTaskProtection", get).await["protectedTasks"].clone();
    assert_eq!(protected, json!([{"taskArn": service_task, "protectionEnabled": false}]));
    let long = json!({"cluster": "default", "tasks": [service_task], "protectionEnabled": true, "expiresInMinutes": 2881});
    expect!["InvalidParameterException: expiresInMinutes must be between 1 and 2880."]
        .assert_eq(&master.rejected("UpdateTaskProtection", long).await);
}

#[tokio::test]
async fn aws_api_agent_registers_and_reports() {
    let master = Master::start(recorded_at).await;
    let resource = |name: &str, amount: u32| json!({"name": name, "type": "INTEGER", "integerValue": amount});
    let registered = master
        .ok(
            "RegisterContainerInstance",
            json!({
                "instanceIdentityDocument": "{\"instanceId\": \"i-77\"}",
                "totalResources": [resource("CPU", 1024), resource("MEMORY", 512),
                    {"name": "PORTS", "type": "STRINGSET", "stringSetValue": ["22"]}],
                "attributes": [{"name": "ecs.availability-zone", "value": "us-east-1b"}],
                "versionInfo": {"agentVersion": "1.0", "dockerVersion": "27"},
                "tags": [{"key": "rack", "value": "7"}],
            }),
        )
        .await["containerInstance"]
        .clone();
    assert_eq!(registered["ec2InstanceId"], "i-77");
    assert_eq!(registered["tags"], json!([{"key": "rack", "value": "7"}]));
    let arn = registered["containerInstanceArn"].clone();
    let polled = master.ok("DiscoverPollEndpoint", json!({"containerInstance": arn})).await;
    assert_eq!(polled["endpoint"], "http://127.0.0.1:7030/");

    let container = json!({"name": "app", "image": "busybox:1", "memory": 64});
    master.ok("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [container]})).await;
    let start = json!({"taskDefinition": "web", "containerInstances": [arn]});
    let task = master.ok("StartTask", start).await["tasks"][0]["taskArn"].clone();
    let bindings = json!([{"bindIP": "0.0.0.0", "containerPort": 80, "hostPort": 32768, "protocol": "tcp"}]);
    let state_change = json!({"task": task, "containerName": "app", "status": "RUNNING", "runtimeId": "r1",
        "networkBindings": bindings});
    assert_eq!(
        master.ok("SubmitContainerStateChange", state_change).await,
        json!({"acknowledgment": "ACCEPT"})
    );
    master.ok("SubmitTaskStateChange", json!({"task": task, "status": "RUNNING"})).await;
    let described = master.ok("DescribeTasks", json!({"tasks": [task]})).await["tasks"][0].clone();
    assert_eq!(described["lastStatus"], "RUNNING");
    assert_eq!(described["containers"][0]["networkBindings"], bindings);
    let ended = json!({"task": task, "status": "STOPPED", "reason": "Essential container in task exited",
        "containers": [{"containerName": "app", "status": "STOPPED", "exitCode": 3}]});
    master.ok("SubmitTaskStateChange", ended).await;
    let described = master.ok("DescribeTasks", json!({"tasks": [task]})).await["tasks"][0].clone();
    assert_eq!(described["stopCode"], "EssentialContainerExited");
    assert_eq!(described["containers"][0]["exitCode"], 3);
    let attached = json!({"attachments": [{"attachmentArn": "a", "status": "ATTACHED"}]});
    expect!["InvalidParameterException: The attachment a does not exist."]
        .assert_eq(&master.rejected("SubmitAttachmentStateChanges", attached).await);
}

#[tokio::test]
async fn tasks_get_requested_tags_and_roles() {
    let master = Master::start(recorded_at).await;
    let tag = |key: &str, value: &str| json!({"key": key, "value": value});
    let container = json!({"name": "app", "image": "busybox:1", "memory": 64});
    let definition = json!({"family": "web", "containerDefinitions": [container],
        "tags": [tag("team", "sea"), tag("tier", "front")]});
    master.ok("RegisterTaskDefinition", definition).await;
    master.role("start").await;
    master.role("task").await;
    let run = json!({"taskDefinition": "web", "tags": [tag("team", "land")], "propagateTags": "TASK_DEFINITION",
        "enableECSManagedTags": true, "referenceId": "4711", "overrides": {"executionRoleArn": "start"}});
    let task = master.ok("RunTask", run.clone()).await["tasks"][0].clone();
    let tags = json!([tag("tier", "front"), tag("team", "land"), tag("aws:ecs:clusterName", "default")]);
    assert_eq!(task["tags"], tags);
    assert_eq!(task["overrides"]["executionRoleArn"], "start");

    let mut service_tags = run.clone();
    service_tags["propagateTags"] = "SERVICE".into();
    expect!["InvalidParameterException: A standalone task cannot inherit a service's tags: propagateTags must be TASK_DEFINITION or NONE."]
        .assert_eq(&master.rejected("RunTask", service_tags).await);

    // The instance does not support task roles, so the task must not be placed there.
    let mut with_role = run;
    with_role["overrides"] = json!({"taskRoleArn": "task"});
    let failures = master.ok("RunTask", with_role).await["failures"].clone();
    assert_eq!(failures[0]["reason"], "ATTRIBUTE", "{failures}");
}
