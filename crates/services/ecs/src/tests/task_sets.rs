//! Tests of task sets, as an external deployment controller uses them.

use barque_test_support::aws::recorded_at;
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

const ARN: &str = "arn:aws:ecs:us-east-1:123456789012:";

async fn external_service() -> Master {
    let master = Master::start(recorded_at).await;
    let container = json!({"name": "app", "image": "busybox:1", "memory": 64});
    master.ok("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [container]})).await;
    let create =
        json!({"serviceName": "web", "desiredCount": 4, "deploymentController": {"type": "EXTERNAL"}});
    let service = master.ok("CreateService", create).await["service"].clone();
    assert_eq!((&service["deployments"], &service["taskSets"]), (&json!([]), &json!([])));
    assert_eq!(service["taskDefinition"], Value::Null);
    master
}

fn request_with(members_to_add: Value) -> Value {
    let mut input = json!({"cluster": "default", "service": "web"});
    let members = input.as_object_mut().expect("input is an object");
    members.extend(members_to_add.as_object().expect("input is an object").clone());
    input
}

#[tokio::test]
async fn creates_scales_promotes_and_deletes_task_set() {
    let master = external_service().await;
    let request = request_with(json!({"taskDefinition": "web", "externalId": "green", "clientToken": "t",
        "scale": {"value": 30.0, "unit": "PERCENT"}, "tags": [{"key": "a", "value": "b"}]}));
    let created = master.ok("CreateTaskSet", request.clone()).await["taskSet"].clone();
    assert_eq!(created["computedDesiredCount"], 2, "ECS rounds up");
    assert_eq!(created["scale"], json!({"value": 30.0, "unit": "PERCENT"}));
    let id = created["id"].as_str().expect("the task set has an ID");
    assert_eq!(created["taskSetArn"], format!("{ARN}task-set/default/web/{id}"));
    let again = master.ok("CreateTaskSet", request).await["taskSet"].clone();
    assert_eq!(again["id"], created["id"], "the same client token returns the same task set");

    let scale = request_with(json!({"taskSet": id, "scale": {"value": 0.0, "unit": "PERCENT"}}));
    assert_eq!(master.ok("UpdateTaskSet", scale).await["taskSet"]["computedDesiredCount"], 0);
    let promote = request_with(json!({"primaryTaskSet": created["taskSetArn"]}));
    assert_eq!(master.ok("UpdateServicePrimaryTaskSet", promote).await["taskSet"]["status"], "PRIMARY");
    let service = master.ok("DescribeServices", json!({"services": ["web"]})).await["services"][0].clone();
    assert_eq!(service["taskDefinition"], format!("{ARN}task-definition/web:1"));
    assert_eq!(service["taskSets"][0]["externalId"], "green");

    let described = master.ok("DescribeTaskSets", request_with(json!({"taskSets": [id, "ecs-svc/7"]}))).await;
    assert_eq!(described["taskSets"].as_array().map(Vec::len), Some(1));
    assert_eq!(described["failures"][0]["reason"], "MISSING");
    let deleted = master.ok("DeleteTaskSet", request_with(json!({"taskSet": id}))).await;
    assert_eq!(deleted["taskSet"]["status"], "DRAINING");
}

#[tokio::test]
async fn rejects_invalid_external_controller_requests() {
    let master = external_service().await;
    let check = async |operation: &str, input: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.rejected(operation, input).await);
    };
    check("UpdateService", json!({"service": "web", "taskDefinition": "web"}), expect!["InvalidParameterException: Unable to update the task definition, the capacity provider strategy or the tasks of a service with an EXTERNAL deployment controller. Create a new task set."]).await;
    check(
        "DeleteTaskSet",
        request_with(json!({"taskSet": "ecs-svc/7"})),
        expect!["TaskSetNotFoundException: The specified task set was not found."],
    )
    .await;
    let too_much = json!({"taskDefinition": "web", "scale": {"value": 101.0, "unit": "PERCENT"}});
    check(
        "CreateTaskSet",
        request_with(too_much),
        expect!["InvalidParameterException: Scale value must be between 0 and 100."],
    )
    .await;
    for _ in 0..5 {
        master.ok("CreateTaskSet", request_with(json!({"taskDefinition": "web"}))).await;
    }
    check(
        "CreateTaskSet",
        request_with(json!({"taskDefinition": "web"})),
        expect!["LimitExceededException: A service can have at most 5 task sets."],
    )
    .await;
    let service = json!({"serviceName": "b", "desiredCount": 0, "taskDefinition": "web"});
    master.ok("CreateService", service).await;
    let ecs_controlled = json!({"cluster": "default", "service": "b", "taskDefinition": "web"});
    check(
        "CreateTaskSet",
        ecs_controlled,
        expect![[r#"InvalidParameterException: Task sets belong to services with the EXTERNAL deployment controller."#]],
    )
    .await;
    check(
        "DeleteService",
        json!({"service": "web"}),
        expect!["InvalidParameterException: The service cannot be stopped while it is scaled above 0."],
    )
    .await;
    let scaled = json!({"service": "web", "desiredCount": 0});
    master.ok("UpdateService", scaled).await;
    check(
        "DeleteService",
        json!({"service": "web"}),
        expect!["InvalidParameterException: The service cannot be stopped while deployments are active."],
    )
    .await;
}
