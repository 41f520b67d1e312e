//! Tests of response members that Barque derives, and of errors whose form or wording ECS defines.

use barque_test_support::aws::recorded_at;
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

const ROLE: &str = "arn:aws:iam::123456789012:role/aws-service-role/ecs.amazonaws.com/AWSServiceRoleForECS";

/// Starts a master with the task definitions `web` (`bridge`) and `own` (`awsvpc`).
async fn master() -> Master {
    let master = Master::start(recorded_at).await;
    for (family, mode) in [("web", "bridge"), ("own", "awsvpc")] {
        let definition = json!({"family": family, "networkMode": mode, "cpu": "256", "memory": "512",
            "containerDefinitions": [{"name": "app", "image": "busybox:1"}]});
        master.ok("RegisterTaskDefinition", definition).await;
    }
    master
}

/// Formats the given members of each element of `list`, one element per line.
fn columns(list: &Value, pointers: &[&str]) -> String {
    let row = |element: &Value| {
        let cells = pointers.iter().map(|pointer| element.pointer(pointer).and_then(Value::as_str));
        cells.map(|cell| cell.unwrap_or("-")).collect::<Vec<_>>().join(" ") + "\n"
    };
    list.as_array().unwrap().iter().map(row).collect()
}

#[tokio::test]
async fn awsvpc_and_external_services_have_service_linked_role() {
    let master = master().await;
    let role = async |input: Value| master.ok("CreateService", input).await["service"]["roleArn"].clone();
    let service = |name: &str| json!({"serviceName": name, "taskDefinition": name, "desiredCount": 0});
    assert_eq!(role(service("web")).await, Value::Null);
    assert_eq!(role(service("own")).await, ROLE);
    assert_eq!(
        role(json!({"serviceName": "sets", "deploymentController": {"type": "EXTERNAL"}})).await,
        ROLE
    );
}

#[tokio::test]
async fn cluster_attachments_follow_capacity_providers() {
    let master = master().await;
    for (name, scaling, draining) in
        [("a", "ENABLED", "DISABLED"), ("b", "ENABLED", "ENABLED"), ("c", "DISABLED", "DISABLED")]
    {
        let group = json!({"autoScalingGroupArn": name, "managedScaling": {"status": scaling}, "managedDraining": draining});
        master.ok("CreateCapacityProvider", json!({"name": name, "autoScalingGroupProvider": group})).await;
    }
    let show = |cluster: &Value| {
        let rows =
            columns(&cluster["attachments"], &["/type", "/status", "/details/0/value", "/details/1/name"]);
        format!("{}\n{rows}", cluster["attachmentsStatus"])
    };
    let create = json!({"clusterName": "prod", "capacityProviders": ["a", "b", "c", "FARGATE"]});
    let created = master.ok("CreateCluster", create).await["cluster"].clone();
    let put = json!({"cluster": "prod", "capacityProviders": ["a"], "defaultCapacityProviderStrategy": []});
    let changed = master.ok("PutClusterCapacityProviders", put).await["cluster"].clone();
    let described =
        master.ok("DescribeClusters", json!({"clusters": ["prod"], "include": ["ATTACHMENTS"]})).await;
    let described = &described["clusters"][0];
    expect![[r#"
        "UPDATE_COMPLETE"
        as_policy CREATED a scalingPolicyName
        as_policy CREATED b scalingPolicyName
        managed_draining CREATED b autoScalingLifecycleHookName
        "UPDATE_IN_PROGRESS"
        as_policy CREATED a scalingPolicyName
        as_policy DELETING b scalingPolicyName
        managed_draining DELETING b autoScalingLifecycleHookName
        "UPDATE_COMPLETE"
        as_policy CREATED a scalingPolicyName
    "#]]
    .assert_eq(&[&created, &changed, described].map(show).concat());
    assert_eq!(described["attachments"][0], created["attachments"][0]);
    assert_ne!(created["attachments"][0]["id"], created["attachments"][1]["id"]);
    let plain = master.ok("DescribeClusters", json!({"clusters": ["prod"]})).await["clusters"][0].clone();
    assert_eq!((&plain["attachments"], &plain["attachmentsStatus"]), (&Value::Null, &Value::Null));
}

#[tokio::test]
async fn cluster_statistics_count_draining_services() {
    let master = master().await;
    master
        .ok("CreateService", json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0}))
        .await;
    master.ok("DeleteService", json!({"service": "web"})).await;
    let described = master.ok("DescribeClusters", json!({"include": ["STATISTICS"]})).await;
    let statistics = columns(&described["clusters"][0]["statistics"], &["/name", "/value"]);
    assert!(
        statistics.ends_with("drainingEC2ServiceCount 1\ndrainingFargateServiceCount 0\n"),
        "{statistics}"
    );
}

#[tokio::test]
async fn only_fargate_tasks_report_ephemeral_storage() {
    let master = master().await;
    let storage = async |input: Value| {
        let task = master.ok("RunTask", input).await["tasks"][0].clone();
        assert!(task.is_object());
        assert_eq!(task["ephemeralStorage"], task["fargateEphemeralStorage"]);
        task["ephemeralStorage"].clone()
    };
    assert_eq!(storage(json!({"taskDefinition": "web"})).await, Value::Null);
    assert_eq!(
        storage(json!({"taskDefinition": "own", "launchType": "FARGATE"})).await,
        json!({"sizeInGiB": 20})
    );
    let large = json!({"family": "large", "networkMode": "awsvpc", "cpu": "256", "memory": "512",
        "requiresCompatibilities": ["FARGATE"], "ephemeralStorage": {"sizeInGiB": 30},
        "containerDefinitions": [{"name": "app", "image": "busybox:1"}]});
    master.ok("RegisterTaskDefinition", large).await;
    assert_eq!(
        storage(json!({"taskDefinition": "large", "launchType": "FARGATE"})).await,
        json!({"sizeInGiB": 30})
    );
}

#[tokio::test]
async fn deleted_provider_is_inactive_until_its_name_is_reused() {
    let master = master().await;
    let create = json!({"name": "spare", "autoScalingGroupProvider": {"autoScalingGroupArn": "workers"}});
    let show = async |input: Value| {
        let described = master.ok("DescribeCapacityProviders", input).await;
        columns(&described["capacityProviders"], &["/name", "/status", "/updateStatus"])
    };
    let named = json!({"capacityProviders": ["spare"]});
    master.ok("CreateCapacityProvider", create.clone()).await;
    master.ok("DeleteCapacityProvider", json!({"capacityProvider": "spare"})).await;
    assert_eq!(show(named.clone()).await, "spare INACTIVE DELETE_COMPLETE\n");
    assert!(!show(json!({})).await.contains("spare"));
    let put =
        json!({"cluster": "default", "capacityProviders": ["spare"], "defaultCapacityProviderStrategy": []});
    master.rejected("PutClusterCapacityProviders", put).await;
    master.ok("CreateCapacityProvider", create).await;
    assert_eq!(show(named).await, "spare ACTIVE CREATE_COMPLETE\n");
}

#[tokio::test]
async fn identity_document_supplies_attributes() {
    let master = master().await;
    let identity = json!({"instanceId": "i-2", "availabilityZone": "us-east-1c", "instanceType": "t3.micro",
        "imageId": "ami-1", "billingProducts": null});
    let amount = |name: &str| json!({"name": name, "type": "INTEGER", "integerValue": 1024});
    let request = json!({"instanceIdentityDocument": identity.to_string(),
        "totalResources": [amount("CPU"), amount("MEMORY")],
        "attributes": [{"name": "ecs.instance-type", "value": "custom"}]});
    let instance = master.ok("RegisterContainerInstance", request).await["containerInstance"].clone();
    let mut attributes: Vec<String> =
        columns(&instance["attributes"], &["/name", "/value"]).lines().map(str::to_owned).collect();
    attributes.sort();
    assert_eq!(
        attributes,
        ["ecs.ami-id ami-1", "ecs.availability-zone us-east-1c", "ecs.instance-type custom"]
    );
    let start = json!({"taskDefinition": "web", "containerInstances": [instance["containerInstanceArn"]]});
    assert_eq!(master.ok("StartTask", start).await["tasks"][0]["availabilityZone"], "us-east-1c");
}

#[tokio::test]
async fn new_clusters_inherit_container_insights() {
    let master = master().await;
    master.ok("PutAccountSettingDefault", json!({"name": "containerInsights", "value": "enhanced"})).await;
    let insights = async |input: Value| {
        master.ok("CreateCluster", input).await["cluster"]["settings"][0]["value"].clone()
    };
    assert_eq!(insights(json!({"clusterName": "new"})).await, "enhanced");
    assert_eq!(insights(json!({"clusterName": "default"})).await, "disabled", "the cluster exists");
    let settings = json!([{"name": "containerInsights", "value": "disabled"}]);
    assert_eq!(insights(json!({"clusterName": "own", "settings": settings})).await, "disabled");
}

#[tokio::test]
async fn task_set_tags_can_be_changed() {
    let master = master().await;
    master
        .ok("CreateService", json!({"serviceName": "sets", "deploymentController": {"type": "EXTERNAL"}}))
        .await;
    let create = json!({"cluster": "default", "service": "sets", "taskDefinition": "web", "tags": [{"key": "a", "value": "1"}]});
    let arn = master.ok("CreateTaskSet", create).await["taskSet"]["taskSetArn"].clone();
    let tags = json!([{"key": "b", "value": "2"}]);
    let tag = json!({"resourceArn": arn, "tags": tags});
    master.ok("TagResource", tag).await;
    master.ok("UntagResource", json!({"resourceArn": arn, "tagKeys": ["a"]})).await;
    assert_eq!(master.ok("ListTagsForResource", json!({"resourceArn": arn})).await["tags"], tags);
    let describe = json!({"cluster": "default", "service": "sets", "include": ["TAGS"]});
    assert_eq!(master.ok("DescribeTaskSets", describe).await["taskSets"][0]["tags"], tags);
    let unknown = "arn:aws:ecs:us-east-1:123456789012:task-set/default/sets/ecs-svc/7";
    let error = master.rejected("TagResource", json!({"resourceArn": unknown, "tags": tags})).await;
    assert!(error.starts_with("ResourceNotFoundException"), "{error}");
}

#[tokio::test]
async fn malformed_batch_members_are_failures() {
    let master = master().await;
    master.ok("DeregisterTaskDefinition", json!({"taskDefinition": "own:1"})).await;
    let deleted =
        master.ok("DeleteTaskDefinitions", json!({"taskDefinitions": ["web", "own:1", "web:x"]})).await;
    assert_eq!(columns(&deleted["taskDefinitions"], &["/family", "/status"]), "own DELETE_IN_PROGRESS\n");
    expect![[r#"
        web The specified task definition identifier is invalid. Specify a valid name or ARN and try again.
        web:x The specified task definition identifier is invalid. Specify a valid name or ARN and try again.
    "#]]
    .assert_eq(&columns(&deleted["failures"], &["/arn", "/reason"]));

    master
        .ok("CreateService", json!({"serviceName": "sets", "deploymentController": {"type": "EXTERNAL"}}))
        .await;
    let uuid = "a1b2c3d4-5678-90ab-cdef-11111EXAMPLE";
    for (operation, member, name) in [
        ("DescribeClusters", "clusters", "a.b"),
        ("DescribeCapacityProviders", "capacityProviders", "a.b"),
        ("DescribeServices", "services", "a.b"),
        ("DescribeTaskSets", "taskSets", "blue"),
        ("DescribeTasks", "tasks", uuid),
        ("DescribeContainerInstances", "containerInstances", uuid),
    ] {
        let described =
            master.ok(operation, json!({"cluster": "default", "service": "sets", member: [name]})).await;
        assert_eq!(described["failures"], json!([{"arn": name, "reason": "MISSING"}]), "{operation}");
    }
    master.rejected("DescribeTasks", json!({"tasks": ["short"]})).await;
    master.rejected("DescribeClusters", json!({"clusters": ["arn:aws:ecs:eu-west-1:1:cluster/a"]})).await;
}

#[tokio::test]
async fn filters_with_unused_values_match_nothing() {
    let master = master().await;
    master
        .ok("CreateService", json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0}))
        .await;
    let services = master.ok("ListServices", json!({"resourceManagementType": "ECS"})).await;
    assert_eq!(services["serviceArns"], json!([]));
    let instances = master.ok("ListContainerInstances", json!({"status": "REGISTERING"})).await;
    assert_eq!(instances["containerInstanceArns"], json!([]));
}

#[tokio::test]
async fn errors_name_the_cause() {
    let master = master().await;
    let service = |controller: &str| json!({"serviceName": "a", "taskDefinition": "web", "deploymentController": {"type": controller}});
    let errors = [
        master.rejected("DeregisterTaskDefinition", json!({"taskDefinition": "web"})).await,
        master.rejected("CreateService", service("EXTERNAL")).await,
        master.rejected("CreateService", service("CODE_DEPLOY")).await,
        master.rejected("RunTask", json!({"taskDefinition": "own", "platformVersion": "1.2.0"})).await,
    ];
    expect![[r#"
        ClientException: Revision is missing.
        InvalidParameterException: TaskDefinition must be blank.
        InvalidParameterException: The deploymentController.type CODE_DEPLOY is not supported, because this server has no CodeDeploy. Use the controller ECS, and set deploymentConfiguration.strategy to BLUE_GREEN, LINEAR or CANARY.
        InvalidParameterException: The field 'platformVersion' does not support the value '1.2.0'. Specify LATEST or 1.3.0 or 1.4.0."#]]
    .assert_eq(&errors.join("\n"));
}
