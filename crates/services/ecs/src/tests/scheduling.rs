//! Tests of capacity that stopping tasks release, and of tasks that can never start.

use barque_model::{TaskStatus, attribute};
use barque_operations::Consistency;
use barque_operations::placement::PlanRequest;
use barque_test_support::aws::recorded_at;
use serde_json::{Value, json};

use super::master::{INSTANCE, Master};

#[tokio::test]
async fn stop_task_returns_resources_and_ports() {
    let master = Master::start(recorded_at).await;
    let container = json!({"name": "app", "image": "busybox:1", "memory": 64, "cpu": 1500,
        "portMappings": [{"containerPort": 80, "hostPort": 8080}]});
    master.ok("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [container]})).await;
    let run = async || master.ok("RunTask", json!({"taskDefinition": "web"})).await;
    // Remaining CPU, used TCP ports, running tasks and pending tasks.
    let instance = async || {
        let input = json!({"containerInstances": [INSTANCE.to_string()]});
        let instance = master.ok("DescribeContainerInstances", input).await["containerInstances"][0].take();
        let remaining = &instance["remainingResources"];
        let running = &instance["runningTasksCount"];
        let pending = &instance["pendingTasksCount"];
        json!([remaining[0]["integerValue"], remaining[2]["stringSetValue"], running, pending])
    };
    let arn = run().await["tasks"][0]["taskArn"].take();
    assert_eq!(instance().await, json!([548, ["8080"], 1, 1]));
    let id = arn.as_str().unwrap().rsplit('/').next().unwrap().parse().unwrap();
    master.report(id, TaskStatus::Running).await;
    master.ok("StopTask", json!({"task": arn})).await;
    assert_eq!(instance().await, json!([2048, [], 0, 0]));
    assert_eq!(run().await["failures"], json!([]));
    assert_eq!(run().await["failures"][0]["reason"], "RESOURCE:CPU");
    master.report(id, TaskStatus::Stopped).await;
    assert_eq!(instance().await, json!([548, ["8080"], 1, 1]));
}

fn assert_fails(response: &Value, reason: &str, detail: &str) {
    let failure = &response["failures"][0];
    assert_eq!((&response["tasks"], &failure["reason"]), (&json!([]), &json!(reason)), "{response}");
    assert!(failure["detail"].as_str().unwrap().contains(detail), "{response}");
}

#[tokio::test]
async fn task_that_no_machine_could_run_fails_at_once() {
    let master = Master::start(recorded_at).await;
    master.register_instance(&[(attribute::MACHINE_TEMPLATE, ""), ("ecs.capability.task-eni", "")]).await;
    let storage = json!({"family": "storage", "networkMode": "awsvpc", "cpu": "256", "memory": "512",
        "requiresCompatibilities": ["FARGATE"], "ephemeralStorage": {"sizeInGiB": 30},
        "containerDefinitions": [{"name": "app", "image": "busybox:1"}]});
    master.ok("RegisterTaskDefinition", storage).await;
    let missing = "barque.capability.ephemeral-storage";
    let mut fargate = json!({"taskDefinition": "storage", "launchType": "FARGATE"});
    assert_fails(&master.ok("RunTask", fargate.clone()).await, "ATTRIBUTE", missing);

    fargate["serviceName"] = "web".into();
    fargate["desiredCount"] = 1.into();
    master.ok("CreateService", fargate).await;
    let request = PlanRequest { service: Some("web".into()), count: 1, ..PlanRequest::default() };
    let plan = master.operations.plan_tasks(None, &request, Consistency::Linearizable).await.unwrap();
    assert!(plan.unplaced == 1 && plan.summary.contains(missing), "{plan:?}");

    let group = json!({"autoScalingGroupArn": "workers", "managedScaling": {"status": "ENABLED"}});
    master.ok("CreateCapacityProvider", json!({"name": "spare", "autoScalingGroupProvider": group})).await;
    let providers = json!({"cluster": "default", "capacityProviders": ["spare"],
        "defaultCapacityProviderStrategy": [{"capacityProvider": "spare", "weight": 1}]});
    master.ok("PutClusterCapacityProviders", providers).await;
    let large = json!({"family": "large", "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 2000}]});
    master.ok("RegisterTaskDefinition", large).await;
    assert_fails(&master.ok("RunTask", json!({"taskDefinition": "large"})).await, "RESOURCE:MEMORY", "2000");
}
