//! Tests of ECS call sequences and their errors.

use barque_test_support::aws::{lines, recorded_at};
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

async fn master() -> Master {
    Master::start(recorded_at).await
}

fn definition(family: &str) -> Value {
    json!({"family": family, "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 64, "cpu": 128}]})
}

#[tokio::test]
async fn clusters_are_created_listed_described_and_deleted() {
    let master = master().await;
    let created =
        master.ok("CreateCluster", json!({"clusterName": "b", "tags": [{"key": "k", "value": "v"}]})).await;
    expect![[r#"
        activeServicesCount: 0
        attachments: []
        capacityProviders: []
        clusterArn: "arn:aws:ecs:us-east-1:123456789012:cluster/b"
        clusterName: "b"
        defaultCapacityProviderStrategy: []
        pendingTasksCount: 0
        registeredContainerInstancesCount: 0
        runningTasksCount: 0
        settings: [{"name":"containerInsights","value":"disabled"}]
        statistics: []
        status: "ACTIVE"
        tags: [{"key":"k","value":"v"}]
    "#]]
    .assert_eq(&lines(&created["cluster"]));
    master.ok("CreateCluster", json!({"clusterName": "a"})).await;

    let first = master.ok("ListClusters", json!({"maxResults": 2})).await;
    assert_eq!(first["clusterArns"].as_array().unwrap().len(), 2);
    let second = master.ok("ListClusters", json!({"maxResults": 2, "nextToken": first["nextToken"]})).await;
    assert_eq!(second, json!({"clusterArns": ["arn:aws:ecs:us-east-1:123456789012:cluster/default"]}));

    let described =
        master.ok("DescribeClusters", json!({"clusters": ["b", "nope"], "include": ["STATISTICS"]})).await;
    assert_eq!(described["clusters"][0]["tags"], json!([]));
    assert_eq!(described["clusters"][0]["statistics"].as_array().unwrap().len(), 8);
    let missing = json!([{"arn": "arn:aws:ecs:us-east-1:123456789012:cluster/nope", "reason": "MISSING"}]);
    assert_eq!(described["failures"], missing);

    assert_eq!(master.ok("DeleteCluster", json!({"cluster": "b"})).await["cluster"]["status"], "INACTIVE");
    expect!["ClusterContainsContainerInstancesException: The Cluster cannot be deleted while Container Instances are active or draining."].assert_eq(&master.rejected("DeleteCluster", json!({"cluster": "default"})).await);
    expect!["ClusterNotFoundException: Cluster not found."]
        .assert_eq(&master.rejected("DeleteCluster", json!({"cluster": "nope"})).await);
    expect![[r#"InvalidParameterException: Cluster name should be 1 to 255 letters, digits, hyphens and underscores."#]]
    .assert_eq(&master.rejected("CreateCluster", json!({"clusterName": "no blanks"})).await);
}

#[tokio::test]
async fn task_definitions_get_revisions() {
    let master = master().await;
    for revision in 1..=2 {
        let registered = master.ok("RegisterTaskDefinition", definition("web")).await;
        assert_eq!(registered["taskDefinition"]["revision"], revision);
    }
    let described = master.ok("DescribeTaskDefinition", json!({"taskDefinition": "web"})).await;
    let arn = "arn:aws:ecs:us-east-1:123456789012:task-definition/web";
    assert_eq!(described["taskDefinition"]["taskDefinitionArn"], format!("{arn}:2"));
    let deregistered = master.ok("DeregisterTaskDefinition", json!({"taskDefinition": "web:1"})).await;
    assert_eq!(deregistered["taskDefinition"]["status"], "INACTIVE");
    assert!(deregistered["taskDefinition"]["deregisteredAt"].is_f64());
    let active = master.ok("ListTaskDefinitions", json!({"familyPrefix": "web"})).await;
    assert_eq!(active, json!({"taskDefinitionArns": [format!("{arn}:2")]}));
    let inactive = master.ok("ListTaskDefinitions", json!({"status": "INACTIVE", "sort": "DESC"})).await;
    assert_eq!(inactive, json!({"taskDefinitionArns": [format!("{arn}:1")]}));
    expect!["ClientException: Container list cannot be empty."].assert_eq(
        &master
            .rejected("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": []}))
            .await,
    );
    expect!["ClientException: Unable to describe task definition."]
        .assert_eq(&master.rejected("DescribeTaskDefinition", json!({"taskDefinition": "nope"})).await);
    expect!["ClientException: Revision is missing."]
        .assert_eq(&master.rejected("DeregisterTaskDefinition", json!({"taskDefinition": "web"})).await);
}

#[tokio::test]
async fn task_definition_pages_are_complete() {
    let master = master().await;
    for family in ["a", "a-b", "a_b", "ab", "b"] {
        master.ok("RegisterTaskDefinition", definition(family)).await;
    }
    for sort in ["ASC", "DESC"] {
        let unpaged = master.ok("ListTaskDefinitions", json!({"sort": sort})).await;
        let mut seen = Vec::new();
        let mut token = Value::Null;
        loop {
            let page = master
                .ok("ListTaskDefinitions", json!({"sort": sort, "maxResults": 1, "nextToken": token}))
                .await;
            seen.extend(page["taskDefinitionArns"].as_array().unwrap().iter().cloned());
            token = page["nextToken"].clone();
            if token.is_null() {
                break;
            }
        }
        assert_eq!(Value::from(seen), unpaged["taskDefinitionArns"], "{sort}");
    }
}

#[tokio::test]
async fn runs_and_stops_tasks_with_idempotent_token() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let run = json!({"taskDefinition": "web", "count": 2, "clientToken": "t1", "startedBy": "me",
        "overrides": {"containerOverrides": [{"name": "app", "command": ["true"]}]}});
    let started = master.ok("RunTask", run.clone()).await;
    assert_eq!(started["failures"], json!([]));
    let arns: Vec<Value> =
        started["tasks"].as_array().unwrap().iter().map(|task| task["taskArn"].clone()).collect();
    assert_eq!(arns.len(), 2);
    let again = master.ok("RunTask", run.clone()).await;
    let arns_again: Vec<Value> =
        again["tasks"].as_array().unwrap().iter().map(|task| task["taskArn"].clone()).collect();
    assert_eq!(arns_again, arns);
    let other = json!({"taskDefinition": "web", "count": 1, "clientToken": "t1"});
    assert!(master.rejected("RunTask", other.clone()).await.starts_with("ConflictException: "));
    let (_, conflict) = master.call("RunTask", other).await;
    assert_eq!(conflict["resourceIds"].as_array().unwrap().len(), 2);

    let described = master.ok("DescribeTasks", json!({"tasks": arns, "include": ["TAGS"]})).await;
    let task = &described["tasks"][0];
    assert_eq!(task["containers"][0]["memory"], "64");
    assert_eq!(task["overrides"]["containerOverrides"][0]["command"], json!(["true"]));
    assert_eq!(task["group"], "family:web");
    let listed = master.ok("ListTasks", json!({"startedBy": "me"})).await;
    assert_eq!(listed["taskArns"].as_array().unwrap().len(), 2);
    assert_eq!(master.ok("ListTasks", json!({"desiredStatus": "PENDING"})).await, json!({"taskArns": []}));

    let stopped = master.ok("StopTask", json!({"task": arns[0], "reason": "enough"})).await;
    assert_eq!(stopped["task"]["desiredStatus"], "STOPPED");
    assert_eq!(stopped["task"]["stoppedReason"], "enough");
    assert_eq!(stopped["task"]["stopCode"], "UserInitiated");
    let unplaced = master
        .ok(
            "RunTask",
            json!({"taskDefinition": "web", "placementConstraints":
        [{"type": "memberOf", "expression": "attribute:ecs.availability-zone == mars"}]}),
        )
        .await;
    assert_eq!(unplaced["tasks"], json!([]));
    assert!(unplaced["failures"][0]["reason"].is_string(), "{unplaced}");
}

#[tokio::test]
async fn run_task_rejects_invalid_input() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let check = async |mut input: Value, expected: expect_test::Expect| {
        let members = input.as_object_mut().unwrap();
        members.entry("taskDefinition").or_insert("web".into());
        expected.assert_eq(&master.rejected("RunTask", input).await);
    };
    check(json!({"count": 11}), expect!["InvalidParameterException: Count must be between 1 and 10."]).await;
    check(
        json!({"count": "1"}),
        expect!["SerializationException: STRING_VALUE cannot be converted to Integer (at 'count')"],
    )
    .await;
    check(json!({"cluster": "nope"}), expect!["ClusterNotFoundException: Cluster not found."]).await;
    check(
        json!({"launchType": "FARGATE"}),
        expect!["InvalidParameterException: Task definition does not support launch_type FARGATE."],
    )
    .await;
    check(json!({"launchType": "MOON"}), expect!["InvalidParameterException: 1 validation error detected: Value 'MOON' at 'launchType' failed to satisfy constraint: Member must satisfy enum value set: [EC2, FARGATE, EXTERNAL, MANAGED_INSTANCES]"]).await;
    check(json!({"taskDefinition": "nope"}), expect!["ClientException: Unable to describe task definition."])
        .await;
    check(json!({"taskDefinition": null}), expect!["InvalidParameterException: 1 validation error detected: Value null at 'taskDefinition' failed to satisfy constraint: Member must not be null"]).await;
    check(json!({"networkConfiguration": {"awsvpcConfiguration": {"subnets": ["a"]}}}), expect!["InvalidParameterException: Error retrieving subnet information for [a]: The subnet ID 'a' does not exist (ErrorCode: InvalidSubnetID.NotFound)"]).await;
    check(json!({"overrides": {"containerOverrides": [{"name": "nope"}]}}), expect!["InvalidParameterException: Override for container named nope is not a container in the TaskDefinition."]).await;
    let long = json!({"overrides": {"containerOverrides": [{"name": "app", "command": ["x".repeat(8192)]}]}});
    check(long, expect!["InvalidParameterException: Overrides length must be at most 8192: 8246."]).await;
    check(
        json!({"startedBy": "x".repeat(129)}),
        expect!["InvalidParameterException: startedBy cannot be above 128 characters."],
    )
    .await;
    check(
        json!({"placementStrategy": [{"type": "binpack", "field": "disk"}]}),
        expect!["InvalidParameterException: Invalid field for placement strategy of type 'binpack': 'disk'."],
    )
    .await;
    check(json!({"placementConstraints": [{"type": "memberOf", "expression": "a =="}]}), expect!["InvalidParameterException: Invalid placement constraint expression: found `a`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(` (at byte 0)"]).await;
}

#[tokio::test]
async fn services_are_created_updated_and_deleted() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let create = json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 2, "propagateTags": "NONE",
        "deploymentController": {"type": "ECS"}, "deploymentConfiguration": {"maximumPercent": 150,
        "deploymentCircuitBreaker": {"enable": false, "rollback": false}}});
    let created = master.ok("CreateService", create).await;
    let service = &created["service"];
    assert_eq!(service["deploymentConfiguration"]["minimumHealthyPercent"], 100);
    assert_eq!(service["deploymentController"], json!({"type": "ECS"}));
    assert_eq!(service["deployments"].as_array().unwrap().len(), 1);
    assert_eq!(service["deployments"][0]["status"], "PRIMARY");
    assert_eq!(service["deployments"][0]["rolloutState"], "IN_PROGRESS");
    let id = service["deployments"][0]["id"].as_str().unwrap();
    assert_eq!(id.strip_prefix("ecs-svc/").map(str::len), Some(19), "{id}");

    let update = json!({"service": "web", "desiredCount": 0, "deploymentConfiguration": {"minimumHealthyPercent": 50}});
    let updated = master.ok("UpdateService", update).await;
    assert_eq!(updated["service"]["deploymentConfiguration"]["maximumPercent"], 150);
    assert_eq!(updated["service"]["deploymentConfiguration"]["minimumHealthyPercent"], 50);
    assert_eq!(updated["service"]["desiredCount"], 0);

    let listed = master.ok("ListServices", json!({})).await;
    assert_eq!(listed, json!({"serviceArns": ["arn:aws:ecs:us-east-1:123456789012:service/default/web"]}));
    let described = master.ok("DescribeServices", json!({"services": ["web", "nope"]})).await;
    assert_eq!(described["services"].as_array().unwrap().len(), 1);
    assert_eq!(described["failures"][0]["reason"], "MISSING");
    assert_eq!(master.ok("DeleteService", json!({"service": "web"})).await["service"]["status"], "DRAINING");
    expect!["ServiceNotFoundException: Service not found."]
        .assert_eq(&master.rejected("UpdateService", json!({"service": "nope"})).await);
    expect!["InvalidParameterException: desiredCount is required for the REPLICA scheduling strategy."]
        .assert_eq(
            &master.rejected("CreateService", json!({"serviceName": "x", "taskDefinition": "web"})).await,
        );
    expect!["InvalidParameterException: TaskDefinition can not be blank."]
        .assert_eq(&master.rejected("CreateService", json!({"serviceName": "x", "desiredCount": 1})).await);
}

#[tokio::test]
async fn deployment_configuration_round_trips() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let create_request = |name: &str, configuration: Value| {
        json!({"serviceName": name, "taskDefinition": "web", "desiredCount": 0,
            "deploymentConfiguration": configuration})
    };
    let configuration = json!({
        "strategy": "LINEAR",
        "bakeTimeInMinutes": 7,
        "linearConfiguration": {"stepPercent": 12.5, "stepBakeTimeInMinutes": 3},
        "lifecycleHooks": [{"targetType": "PAUSE", "lifecycleStages": ["PRE_SCALE_UP", "POST_SCALE_UP"],
            "timeoutConfiguration": {"timeoutInMinutes": 60, "action": "CONTINUE"}}],
        "alarms": {"enable": true, "rollback": true, "alarmNames": ["errors"]},
    });
    let created =
        master.ok("CreateService", create_request("a", configuration.clone())).await["service"].clone();
    for (name, value) in configuration.as_object().unwrap() {
        assert_eq!(&created["deploymentConfiguration"][name], value, "{name}");
    }
    let check = async |configuration: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.rejected("CreateService", create_request("b", configuration)).await);
    };
    let lambda = json!([{"hookTargetArn": "arn:aws:lambda:us-east-1:1:function:f",
        "lifecycleStages": ["POST_SCALE_UP"]}]);
    check(json!({"strategy": "BLUE_GREEN", "lifecycleHooks": lambda}), expect!["InvalidParameterException: A lifecycle hook needs hookTargetArn and roleArn, unless its targetType is PAUSE."]).await;
    let canary = json!({"strategy": "LINEAR", "canaryConfiguration": {"canaryPercent": 5.0}});
    check(canary, expect!["InvalidParameterException: linearConfiguration is only valid with the strategy LINEAR, and canaryConfiguration with CANARY."]).await;
    let small = json!({"strategy": "LINEAR", "linearConfiguration": {"stepPercent": 1.0}});
    check(small, expect!["InvalidParameterException: stepPercent must be between 3.0 and 100.0 and canaryPercent between 0.1 and 100.0, in multiples of 0.1."]).await;
}

#[tokio::test]
async fn early_success_criteria_are_checked_and_returned() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let service = |criteria: &Value| {
        json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 1,
            "deploymentConfiguration": {"minimumHealthyPercent": 50, "earlySuccessCriteria": criteria}})
    };
    let check = async |criteria: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.rejected("CreateService", service(&criteria)).await);
    };
    check(json!({"enable": true, "healthyPercent": 80}), expect!["InvalidParameterException: Enabled early success criteria require healthyPercent and sourceServiceRevisionCleanup."]).await;
    let low = json!({"enable": true, "healthyPercent": 40, "sourceServiceRevisionCleanup": "DEFERRED"});
    check(low, expect!["InvalidParameterException: healthyPercent of the early success criteria must be between minimumHealthyPercent and 100."]).await;
    let good = json!({"enable": true, "healthyPercent": 80, "sourceServiceRevisionCleanup": "DEFERRED"});
    let created = master.ok("CreateService", service(&good)).await;
    assert_eq!(created["service"]["deploymentConfiguration"]["earlySuccessCriteria"], good);
}

/// Follows Terraform's provider, which after each change finds the service deployment from the PRIMARY
/// deployment's ID and polls it until it finishes.
#[tokio::test]
async fn finds_and_stops_service_deployment() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let create = json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 0, "enableECSManagedTags": true,
        "propagateTags": "SERVICE", "healthCheckGracePeriodSeconds": 5, "enableExecuteCommand": true,
        "deploymentConfiguration": {"deploymentCircuitBreaker": {"enable": true, "rollback": true}}});
    let created = master.ok("CreateService", create).await["service"].clone();
    assert_eq!(created["propagateTags"], "SERVICE");
    assert_eq!(created["healthCheckGracePeriodSeconds"], 5);
    assert_eq!(created["deploymentConfiguration"]["deploymentCircuitBreaker"]["rollback"], true);

    let find = async |service: &Value| {
        let number =
            service["deployments"][0]["id"].as_str().unwrap().trim_start_matches("ecs-svc/").to_owned();
        let listed =
            master.ok("ListServiceDeployments", json!({"service": "web", "createdAt": {"after": 1.5}})).await;
        let all = listed["serviceDeployments"].as_array().unwrap().clone();
        let matches_number =
            |brief: &&Value| brief["targetServiceRevisionArn"].as_str().unwrap().contains(&number);
        all.iter().find(matches_number).unwrap()["serviceDeploymentArn"].clone()
    };
    let first = find(&created).await;
    let described = master.ok("DescribeServiceDeployments", json!({"serviceDeploymentArns": [first]})).await;
    let deployment = &described["serviceDeployments"][0];
    assert_eq!(deployment["status"], "IN_PROGRESS");
    assert_eq!(
        deployment["deploymentCircuitBreaker"],
        json!({"status": "MONITORING", "failureCount": 0, "threshold": 3})
    );
    expect!["ClientException: The service has no completed deployment to roll back to."]
        .assert_eq(&master.rejected("StopServiceDeployment", json!({"serviceDeploymentArn": first})).await);
    let stop = json!({"serviceDeploymentArn": first, "stopType": "ABORT"});
    assert_eq!(master.ok("StopServiceDeployment", stop.clone()).await["serviceDeploymentArn"], first);
    expect!["ConflictException: The service deployment is STOPPED and cannot be stopped."]
        .assert_eq(&master.rejected("StopServiceDeployment", stop).await);

    let revision = deployment["targetServiceRevision"]["arn"].clone();
    let revisions = master.ok("DescribeServiceRevisions", json!({"serviceRevisionArns": [revision]})).await;
    assert_eq!(revisions["serviceRevisions"][0]["containerImages"][0]["image"], "busybox:1");
    let unknown_arn = "arn:aws:ecs:us-east-1:123456789012:service-deployment/default/web/1";
    expect!["ServiceDeploymentNotFoundException: Service deployment not found."].assert_eq(
        &master.rejected("StopServiceDeployment", json!({"serviceDeploymentArn": unknown_arn})).await,
    );
    let paused = json!({"serviceDeploymentArn": first, "hookId": "h"});
    expect!["InvalidParameterException: The service deployment is not paused at a hook 'h'."]
        .assert_eq(&master.rejected("ContinueServiceDeployment", paused).await);
}

#[tokio::test]
async fn instances_are_listed_and_described() {
    let master = master().await;
    let listed = master
        .ok("ListContainerInstances", json!({"filter": "attribute:ecs.availability-zone == us-east-1a"}))
        .await;
    let arns = listed["containerInstanceArns"].clone();
    assert_eq!(arns.as_array().unwrap().len(), 1);
    let described = master.ok("DescribeContainerInstances", json!({"containerInstances": arns})).await;
    let mut instance = described["containerInstances"][0].clone();
    // The value comes from the wall clock.
    assert!(instance["registeredAt"].take().is_f64());
    expect![[r#"
        agentConnected: true
        attachments: []
        attributes: [{"name":"ecs.availability-zone","value":"us-east-1a"}]
        containerInstanceArn: "arn:aws:ecs:us-east-1:123456789012:container-instance/default/000000000000000000000000000000a1"
        ec2InstanceId: "i-1"
        pendingTasksCount: 0
        registeredAt: null
        registeredResources: [{"doubleValue":0.0,"integerValue":2048,"longValue":0,"name":"CPU","type":"INTEGER"},{"doubleValue":0.0,"integerValue":1024,"longValue":0,"name":"MEMORY","type":"INTEGER"},{"doubleValue":0.0,"integerValue":0,"longValue":0,"name":"PORTS","stringSetValue":[],"type":"STRINGSET"},{"doubleValue":0.0,"integerValue":0,"longValue":0,"name":"PORTS_UDP","stringSetValue":[],"type":"STRINGSET"}]
        remainingResources: [{"doubleValue":0.0,"integerValue":2048,"longValue":0,"name":"CPU","type":"INTEGER"},{"doubleValue":0.0,"integerValue":1024,"longValue":0,"name":"MEMORY","type":"INTEGER"},{"doubleValue":0.0,"integerValue":0,"longValue":0,"name":"PORTS","stringSetValue":[],"type":"STRINGSET"},{"doubleValue":0.0,"integerValue":0,"longValue":0,"name":"PORTS_UDP","stringSetValue":[],"type":"STRINGSET"}]
        runningTasksCount: 0
        status: "ACTIVE"
        tags: []
        version: 1
        versionInfo: {"agentVersion":"1.0.0","dockerVersion":"test"}
    "#]].assert_eq(&lines(&instance));
}

#[tokio::test]
async fn full_disk_impairs_instance_and_blocks_placement() {
    let master = master().await;
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let health = async || {
        let arns = master.ok("ListContainerInstances", json!({})).await["containerInstanceArns"].clone();
        let input = json!({"containerInstances": arns, "include": ["CONTAINER_INSTANCE_HEALTH"]});
        let described = master.ok("DescribeContainerInstances", input).await;
        let mut health = described["containerInstances"][0]["healthStatus"].clone();
        // The values come from the wall clock.
        assert!(health["details"][0]["lastStatusChange"].take().is_f64());
        for check in health["details"].as_array_mut().unwrap() {
            assert!(check.as_object_mut().unwrap().remove("lastUpdated").unwrap().is_f64());
        }
        lines(&health)
    };
    expect![[r#"
        details: [{"lastStatusChange":null,"status":"OK","type":"AGENT_CONNECTIVITY"},{"status":"OK","type":"CONTAINER_RUNTIME"}]
        overallStatus: "OK"
    "#]].assert_eq(&health().await);

    master.register_instance(&[("barque.full-disk", "/var/lib/barque")]).await;
    expect![[r#"
        details: [{"lastStatusChange":null,"status":"OK","type":"AGENT_CONNECTIVITY"},{"status":"IMPAIRED","statusReason":"A disk is nearly full: /var/lib/barque","type":"CONTAINER_RUNTIME"}]
        overallStatus: "IMPAIRED"
    "#]].assert_eq(&health().await);
    let start_request =
        json!({"taskDefinition": "web", "containerInstances": [super::master::INSTANCE.to_string()]});
    for (operation, input) in [("RunTask", json!({"taskDefinition": "web"})), ("StartTask", start_request)] {
        let unplaced = master.ok(operation, input).await;
        assert_eq!(unplaced["tasks"], json!([]), "{operation}");
        assert_eq!(unplaced["failures"][0]["reason"], "RESOURCE:DISK", "{operation}: {unplaced}");
    }

    master.register_instance(&[]).await;
    let started = master.ok("RunTask", json!({"taskDefinition": "web"})).await;
    assert_eq!(started["tasks"].as_array().unwrap().len(), 1, "{started}");
}

#[tokio::test]
async fn draining_instance_receives_no_tasks() {
    let master = master().await;
    let arns = master.ok("ListContainerInstances", json!({})).await["containerInstanceArns"].clone();
    master.ok("RegisterTaskDefinition", definition("web")).await;
    let started = master
        .ok("StartTask", json!({"taskDefinition": "web", "containerInstances": [arns[0], "0".repeat(32)]}))
        .await;
    assert_eq!(started["tasks"].as_array().unwrap().len(), 1);
    assert_eq!(started["failures"][0]["reason"], "MISSING");
    let drained = master
        .ok("UpdateContainerInstancesState", json!({"containerInstances": arns, "status": "DRAINING"}))
        .await;
    assert_eq!(drained["containerInstances"][0]["status"], "DRAINING");
    assert_eq!(drained["containerInstances"][0]["remainingResources"][0]["integerValue"], 1920);
    let unplaced = master.ok("RunTask", json!({"taskDefinition": "web"})).await;
    assert_eq!(unplaced["tasks"], json!([]), "{unplaced}");
    let check = async |input: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.rejected("UpdateContainerInstancesState", input).await);
    };
    check(
        json!({"containerInstances": ["x"], "status": "DEREGISTERING"}),
        expect!["InvalidParameterException: Container instance status must be one of ACTIVE, DRAINING."],
    )
    .await;
    check(
        json!({"containerInstances": ["x"], "status": "ACTIVE"}),
        expect!["InvalidParameterException: The specified container instance was not found."],
    )
    .await;
    expect![[r#"
        InvalidParameterException: Invalid filter: (((
           ^ found the end, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(`"#]].assert_eq(&master.rejected("ListContainerInstances", json!({"filter": "((("})).await);
}

#[tokio::test]
async fn unimplemented_operations_return_unsupported_error() {
    let master = master().await;
    expect!["UnsupportedFeatureException: CreateDaemon is not supported by this server yet."]
        .assert_eq(&master.rejected("CreateDaemon", json!({})).await);
    expect!["ClientException: ListDaemonTaskDefinitions is not supported by this server yet."]
        .assert_eq(&master.rejected("ListDaemonTaskDefinitions", json!({})).await);
    expect!["UnknownOperationException: ECS has no operation 'MakeCoffee'."]
        .assert_eq(&master.rejected("MakeCoffee", json!({})).await);

    let schema = super::schema();
    let unserved: Vec<&str> = schema.operation_names().filter(|name| super::find(name).is_none()).collect();
    assert_eq!(unserved.len(), 27);
    for name in unserved {
        let error = master.rejected(name, json!({})).await;
        let declares_unsupported =
            !name.ends_with("DaemonTaskDefinition") && !name.ends_with("DaemonTaskDefinitions");
        let code = if declares_unsupported { "UnsupportedFeatureException" } else { "ClientException" };
        assert_eq!(error, format!("{code}: {name} is not supported by this server yet."));
    }
}

#[tokio::test]
async fn unsupported_capability_registers_but_fails_placement() {
    let master = master().await;
    let mut linked = definition("linked");
    linked["containerDefinitions"][0]["linuxParameters"] = json!({"maxSwap": 0});
    let registered = master.ok("RegisterTaskDefinition", linked).await;
    assert_eq!(
        registered["taskDefinition"]["requiresAttributes"],
        json!([{"name": "barque.capability.swap"}])
    );
    for (operation, input) in [
        ("RunTask", json!({"taskDefinition": "linked"})),
        (
            "StartTask",
            json!({"taskDefinition": "linked", "containerInstances": [super::master::INSTANCE.to_string()]}),
        ),
    ] {
        let started = master.ok(operation, input).await;
        assert_eq!(started["tasks"], json!([]), "{operation}");
        assert_eq!(started["failures"][0]["reason"], "ATTRIBUTE", "{operation}");
        let detail = started["failures"][0]["detail"].as_str().unwrap();
        assert!(detail.contains("barque.capability.swap"), "{detail}");
    }
}

#[tokio::test]
async fn task_definition_deletion_requires_deregistration() {
    let master = master().await;
    for family in ["web", "web", "api"] {
        master.ok("RegisterTaskDefinition", definition(family)).await;
    }
    let delete = json!({"taskDefinitions": ["web:1", "web:9"]});
    let failed = master.ok("DeleteTaskDefinitions", delete.clone()).await;
    assert_eq!(failed["taskDefinitions"], json!([]));
    expect![[r#"
        active: {"arn":"arn:aws:ecs:us-east-1:123456789012:task-definition/web:1","reason":"The specified task definition is still in ACTIVE status. Please deregister the target and try again."}
        unknown: {"arn":"arn:aws:ecs:us-east-1:123456789012:task-definition/web:9","reason":"The specified task definition does not exist. Specify a valid account, family, revision and try again."}
    "#]]
        .assert_eq(&lines(&json!({"active": failed["failures"][0], "unknown": failed["failures"][1]})));

    for revision in ["web:1", "web:2"] {
        master.ok("DeregisterTaskDefinition", json!({"taskDefinition": revision})).await;
    }
    let deleted = master.ok("DeleteTaskDefinitions", delete).await;
    assert_eq!(deleted["taskDefinitions"][0]["status"], "DELETE_IN_PROGRESS");
    assert!(deleted["taskDefinitions"][0]["deleteRequestedAt"].is_number());
    let deleting = master.ok("ListTaskDefinitions", json!({"status": "DELETE_IN_PROGRESS"})).await;
    assert_eq!(deleting["taskDefinitionArns"].as_array().unwrap().len(), 1);
    expect!["ClientException: TaskDefinition is inactive"]
        .assert_eq(&master.rejected("RunTask", json!({"taskDefinition": "web:1"})).await);

    let families =
        async |input: Value| master.ok("ListTaskDefinitionFamilies", input).await["families"].clone();
    assert_eq!(families(json!({})).await, json!(["api", "web"]));
    assert_eq!(families(json!({"status": "ACTIVE"})).await, json!(["api"]));
    assert_eq!(families(json!({"status": "INACTIVE", "familyPrefix": "w"})).await, json!(["web"]));
}
