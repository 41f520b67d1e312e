//! Scenarios that take each resource through its lifecycle. The test acts as the agent and the controller.

use std::collections::BTreeSet;

use barque_model::id::ServiceKey;
use barque_model::{ClusterName, ServiceName, TaskStatus, capability};
use barque_state::Command;
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use serde_json::{Value, json};

use super::Recorder;
use crate::tests::routing;

pub(super) async fn run(api: &mut Recorder) {
    api.master.role("job").await;
    api.master.role("pull").await;
    cluster(api).await;
    task_definitions(api).await;
    let instance = instance(api).await;
    standalone_tasks(api, &instance).await;
    rolling_service(api).await;
    blue_green_service(api).await;
    fargate(api).await;
    api.ok("ListAccountSettings", json!({"effectiveSettings": true})).await;
    load_balanced_service(api).await;
    connected_service(api).await;
    service_with_volume(api).await;
    function_hook(api).await;
}

async fn cluster(api: &mut Recorder) {
    let group = json!({"autoScalingGroupArn": "workers", "managedScaling": {"status": "ENABLED"}});
    api.ok("CreateCapacityProvider", json!({"name": "spare", "autoScalingGroupProvider": group})).await;
    let providers = json!({"cluster": "default", "capacityProviders": ["spare", "FARGATE"],
        "defaultCapacityProviderStrategy": []});
    api.ok("PutClusterCapacityProviders", providers).await;
    let configuration = json!({"executeCommandConfiguration": {"logging": "NONE"}});
    api.ok("UpdateCluster", json!({"cluster": "default", "configuration": configuration})).await;
    let defaults = json!({"namespace": "arn:namespace/shop"});
    api.ok("UpdateCluster", json!({"cluster": "default", "serviceConnectDefaults": defaults})).await;
}

async fn task_definitions(api: &mut Recorder) {
    let web = json!({"name": "app", "image": "busybox:1", "memory": 64});
    api.ok("RegisterTaskDefinition", json!({"family": "web", "containerDefinitions": [web]})).await;
    let devices = json!([{"type": "GPU", "value": "1"}, {"type": "NeuronDevice", "value": "1"}]);
    let job = json!({"family": "job", "taskRoleArn": "job", "executionRoleArn": "pull", "pidMode": "host",
        "ipcMode": "host", "enableFaultInjection": false, "cpu": "256", "memory": "256",
        "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 64, "memoryReservation": 32,
            "resourceRequirements": devices}]});
    api.ok("RegisterTaskDefinition", job).await;
    let shared = json!([{"type": "GPU", "sharingStrategy": {"nvidiaMps": {"memory": 1024}}}]);
    let shared = json!({"family": "shared", "trustedExecutionConfiguration": {"isolationMode": "SHARED"},
        "containerDefinitions": [{"name": "app", "image": "i", "memory": 64, "resourceRequirements": shared}]});
    api.ok("RegisterTaskDefinition", shared).await;
    let own = json!({"family": "own", "networkMode": "awsvpc", "cpu": "256", "memory": "512",
        "containerDefinitions": [web]});
    api.ok("RegisterTaskDefinition", own).await;
    let properties = [
        ("IgnoredUID", "1337"),
        ("AppPorts", "80"),
        ("ProxyIngressPort", "15000"),
        ("ProxyEgressPort", "15001"),
        ("EgressIgnoredIPs", "169.254.170.2"),
    ];
    let properties = properties.map(|(name, value)| json!({"name": name, "value": value}));
    let old = json!({"family": "old", "networkMode": "awsvpc", "cpu": "256", "memory": "512",
        "requiresCompatibilities": ["FARGATE"], "ephemeralStorage": {"sizeInGiB": 30},
        "runtimePlatform": {"cpuArchitecture": "ARM64"},
        "proxyConfiguration": {"containerName": "app", "properties": properties}, "containerDefinitions": [web]});
    api.ok("RegisterTaskDefinition", old).await;
    api.ok("DeregisterTaskDefinition", json!({"taskDefinition": "old:1"})).await;
    api.ok("DeleteTaskDefinitions", json!({"taskDefinitions": ["old:1", "web"]})).await;
}

/// Registers an instance that supports every task definition, and returns its ARN.
async fn instance(api: &mut Recorder) -> Value {
    let required: BTreeSet<String> = api.master.replica.with_state(|state| {
        let definitions = state.task_definitions(None);
        definitions.flat_map(|known| capability::required(&known.spec)).map(|needed| needed.name).collect()
    });
    let mut attributes: Vec<Value> = required.iter().map(|name| json!({"name": name})).collect();
    attributes.push(json!({"name": "barque.instance-group", "value": "workers"}));
    attributes.push(json!({"name": "barque.agent-update", "value": "UPDATED 0123"}));
    let amount = |name: &str| json!({"name": name, "type": "INTEGER", "integerValue": 4096});
    let identity = json!({"instanceId": "i-2", "availabilityZone": "us-east-1b"}).to_string();
    let request = json!({"instanceIdentityDocument": identity, "attributes": attributes,
        "totalResources": [amount("CPU"), amount("MEMORY")],
        "platformDevices": [{"type": "GPU", "id": "GPU-0"}, {"type": "GPU", "id": "GPU-1"},
            {"type": "NEURON_DEVICE", "id": "neuron0"}]});
    let registered = api.ok("RegisterContainerInstance", request).await;
    registered["containerInstance"]["containerInstanceArn"].clone()
}

async fn standalone_tasks(api: &mut Recorder, instance: &Value) {
    let start = |definition: &str| {
        json!({"taskDefinition": definition, "containerInstances": [instance], "startedBy": "cron",
            "enableExecuteCommand": true})
    };
    api.ok("StartTask", start("own")).await;
    api.ok("StartTask", start("shared")).await;
    let task = api.ok("StartTask", start("job")).await["tasks"][0]["taskArn"].clone();
    let bindings = json!([{"bindIP": "0.0.0.0", "containerPort": 80, "hostPort": 40000, "protocol": "tcp"},
        {"bindIP": "0.0.0.0", "containerPortRange": "90-91", "hostPortRange": "40001-40002"}]);
    let running = json!({"task": task, "status": "RUNNING", "pullStartedAt": 1.0, "pullStoppedAt": 2.0,
        "containers": [{"containerName": "app", "status": "RUNNING", "runtimeId": "r",
            "imageDigest": "sha256:0", "networkBindings": bindings}]});
    api.ok("SubmitTaskStateChange", running).await;
    api.ok("ExecuteCommand", json!({"task": task, "command": "sh", "interactive": true})).await;
    api.ok("GetTaskProtection", json!({"cluster": "default", "tasks": [task]})).await;
    api.ok("StopTask", json!({"task": task, "reason": "Finished"})).await;
    let stopped = json!({"task": task, "status": "STOPPED", "executionStoppedAt": 3.0,
        "containers": [{"containerName": "app", "status": "STOPPED", "exitCode": 137, "reason": "Killed"}]});
    api.ok("SubmitTaskStateChange", stopped).await;
    api.ok("DescribeTasks", json!({"tasks": [task]})).await;

    let disk =
        json!({"containerInstanceArn": instance, "attributes": [{"name": "barque.full-disk", "value": "/"}]});
    api.ok("RegisterContainerInstance", disk).await;
    let health = json!({"containerInstances": [instance], "include": ["CONTAINER_INSTANCE_HEALTH"]});
    api.ok("DescribeContainerInstances", health).await;
}

/// Completes a deployment, rolls the next one back and aborts the third.
async fn rolling_service(api: &mut Recorder) {
    let create = json!({"serviceName": "web", "taskDefinition": "web", "desiredCount": 1,
        "serviceConnectConfiguration": {"enabled": false}});
    let created = api.ok("CreateService", create).await;
    let task = api.master.start_for_service("web", &created["service"]["deployments"][0]["id"]).await;
    let id = task.as_str().and_then(|arn| arn.rsplit('/').next()?.parse().ok()).unwrap();
    api.master.report_with_digest(id, TaskStatus::Running, &format!("sha256:{}", "0".repeat(64))).await;
    api.ok("UpdateTaskProtection", json!({"cluster": "default", "tasks": [task], "protectionEnabled": true}))
        .await;
    advance(api, "web", DeploymentStep::Complete).await;
    for stop_type in ["ROLLBACK", "ABORT"] {
        let updated = api.ok("UpdateService", json!({"service": "web", "forceNewDeployment": true})).await;
        let arn = &updated["service"]["currentServiceDeployment"];
        api.ok("StopServiceDeployment", json!({"serviceDeploymentArn": arn, "stopType": stop_type})).await;
    }
    describe_history(api, "web").await;
}

/// Pauses a deployment at a lifecycle hook, while two revisions run side by side.
async fn blue_green_service(api: &mut Recorder) {
    api.ok("CreateService", json!({"serviceName": "shop", "taskDefinition": "own", "desiredCount": 0})).await;
    advance(api, "shop", DeploymentStep::Complete).await;
    let hook = json!({"targetType": "PAUSE", "lifecycleStages": ["PRE_SCALE_UP"]});
    let update = json!({"service": "shop", "forceNewDeployment": true,
        "deploymentConfiguration": {"strategy": "BLUE_GREEN", "lifecycleHooks": [hook]}});
    api.ok("UpdateService", update).await;
    describe_history(api, "shop").await;
}

async fn function_hook(api: &mut Recorder) {
    api.ok("CreateService", json!({"serviceName": "cart", "taskDefinition": "own", "desiredCount": 0})).await;
    advance(api, "cart", DeploymentStep::Complete).await;
    let hook = json!({"hookTargetArn": "arn:aws:lambda:us-east-1:123456789012:function:check", "roleArn": "deploy",
        "lifecycleStages": ["PRE_SCALE_UP"], "hookDetails": {"path": "/health"}});
    let metrics = json!([{"metricNames": ["CPUUtilization"], "resolutionSeconds": 20}]);
    let update = json!({"service": "cart", "forceNewDeployment": true, "monitoring": {"metricConfigurations": metrics},
        "deploymentConfiguration": {"strategy": "BLUE_GREEN", "lifecycleHooks": [hook]}});
    api.ok("UpdateService", update).await;
    describe_history(api, "cart").await;
}

async fn connected_service(api: &mut Recorder) {
    let ports = json!([{"name": "http", "containerPort": 80}]);
    let container = json!({"name": "app", "image": "nginx:1", "memory": 16, "portMappings": ports});
    api.ok("RegisterTaskDefinition", json!({"family": "peer", "containerDefinitions": [container]})).await;
    let connect = json!({"enabled": true, "namespace": "shop", "services": [{"portName": "http"}]});
    let create = json!({"serviceName": "peer", "taskDefinition": "peer", "desiredCount": 0,
        "serviceConnectConfiguration": connect});
    let created = api.ok("CreateService", create).await;
    let resources = &created["service"]["deployments"][0]["serviceConnectResources"];
    assert_eq!(*resources, json!([{"discoveryName": "http"}]));
}

async fn service_with_volume(api: &mut Recorder) {
    let container = json!({"name": "app", "image": "nginx:1", "memory": 16, "mountPoints": [{"sourceVolume": "data", "containerPath": "/data"}]});
    let volume = json!({"name": "data", "configuredAtLaunch": true});
    api.ok(
        "RegisterTaskDefinition",
        json!({"family": "disk", "containerDefinitions": [container], "volumes": [volume]}),
    )
    .await;

    let configuration = json!({"name": "data", "managedEBSVolume": {"sizeInGiB": 1, "roleArn": "job"}});
    let create = json!({"serviceName": "disk", "taskDefinition": "disk", "desiredCount": 0, "volumeConfigurations": [configuration]});
    api.ok("CreateService", create).await;
    describe_history(api, "disk").await;
}

async fn fargate(api: &mut Recorder) {
    let subnet = api.master.replica.with_state(|state| state.network().subnets()[0].id.to_string());
    let network = json!({"awsvpcConfiguration": {"subnets": [subnet]}});
    let strategy = json!([{"capacityProvider": "FARGATE", "weight": 1}]);
    api.ok("RunTask", json!({"taskDefinition": "own", "capacityProviderStrategy": strategy})).await;
    let create = json!({"serviceName": "api", "taskDefinition": "own", "desiredCount": 0,
        "launchType": "FARGATE", "networkConfiguration": network});
    api.ok("CreateService", create).await;
    describe_history(api, "api").await;
    api.ok("CreateService", json!({"serviceName": "sets", "deploymentController": {"type": "EXTERNAL"}}))
        .await;
    let task_set = json!({"cluster": "default", "service": "sets", "taskDefinition": "own", "externalId": "blue",
        "launchType": "FARGATE", "networkConfiguration": network});
    api.ok("CreateTaskSet", task_set).await;
}

async fn load_balanced_service(api: &mut Recorder) {
    routing::register_server(&api.master).await;
    api.ok("CreateService", routing::service(json!({"loadBalancers": [routing::blue_green()]}))).await;
    describe_history(api, "site").await;
}

/// Takes a step of a service's primary deployment.
async fn advance(api: &Recorder, service: &str, step: DeploymentStep) {
    let key = ServiceKey {
        cluster: ClusterName::new("default").unwrap(),
        name: ServiceName::new(service).unwrap(),
    };
    let deployment =
        api.master.replica.with_state(|state| state.service(&key).unwrap().primary().unwrap().id);
    let events = vec![format!("(service {service}) has reached a steady state.")];
    api.master.propose(Command::AdvanceDeployment(AdvanceDeployment { key, deployment, step, events })).await;
}

/// Describes a service with all its deployments and revisions.
async fn describe_history(api: &mut Recorder, service: &str) {
    api.ok("DescribeServices", json!({"services": [service]})).await;
    let listed = api.ok("ListServiceDeployments", json!({"service": service})).await;
    for brief in listed["serviceDeployments"].as_array().unwrap() {
        api.ok(
            "DescribeServiceDeployments",
            json!({"serviceDeploymentArns": [brief["serviceDeploymentArn"]]}),
        )
        .await;
        api.ok(
            "DescribeServiceRevisions",
            json!({"serviceRevisionArns": [brief["targetServiceRevisionArn"]]}),
        )
        .await;
    }
}
