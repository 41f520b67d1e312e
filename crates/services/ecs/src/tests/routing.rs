//! Load balancers, service registries and Service Connect on services and task sets.

use barque_model::TaskStatus;
use barque_test_support::aws::recorded_at;
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

const ELB: &str = "arn:aws:elasticloadbalancing:r:0";

/// Registers a task definition with a dynamic and a static host port, and returns its ARN.
pub(super) async fn register_server(master: &Master) -> String {
    let ports = json!([{"containerPort": 80, "name": "http"}, {"containerPort": 81, "hostPort": 8081}]);
    let container = json!({"name": "app", "image": "i", "memory": 64, "portMappings": ports});
    let registered = master
        .ok("RegisterTaskDefinition", json!({"family": "server", "containerDefinitions": [container]}))
        .await;
    registered["taskDefinition"]["taskDefinitionArn"].as_str().unwrap().to_owned()
}

async fn start() -> Master {
    let master = Master::start(recorded_at).await;
    register_server(&master).await;
    master
}

fn merged(mut base: Value, members: Value) -> Value {
    base.as_object_mut().unwrap().extend(serde_json::from_value::<serde_json::Map<_, _>>(members).unwrap());
    base
}

/// Returns a request that creates the service `site`, with further members.
pub(super) fn service(members: Value) -> Value {
    merged(json!({"serviceName": "site", "taskDefinition": "server", "desiredCount": 1}), members)
}

fn target(group: &str) -> Value {
    json!({"targetGroupArn": format!("{ELB}:targetgroup/{group}/1"), "containerName": "app", "containerPort": 80})
}

pub(super) fn blue_green() -> Value {
    let advanced = json!({"alternateTargetGroupArn": format!("{ELB}:targetgroup/green/1"), "roleArn": "arn:role",
        "productionListenerRule": format!("{ELB}:listener-rule/app/a/1/1/1"),
        "testListenerRule": format!("{ELB}:listener/net/n/1/1")});
    merged(target("blue"), json!({"advancedConfiguration": advanced}))
}

fn registries() -> Value {
    json!([{"registryArn": "arn:registry", "containerName": "app", "containerPort": 80}])
}

fn connect(service: Value) -> Value {
    json!({"serviceConnectConfiguration": {"enabled": true, "namespace": "shop", "services": [service]}})
}

#[tokio::test]
async fn members_are_returned_as_given_and_changes_start_deployments() {
    let master = start().await;
    let offered = json!({"portName": "http", "discoveryName": "web", "clientAliases": [{"port": 80, "dnsName": "web"}],
        "timeout": {"idleTimeoutSeconds": 0, "perRequestTimeoutSeconds": 5}});
    let lists = json!({"loadBalancers": [blue_green(), target("other")], "serviceRegistries": registries()});
    let given = merged(lists, connect(offered));
    let created = master.ok("CreateService", service(merged(given.clone(), json!({"role": "ecs"})))).await;
    let created = &created["service"];
    assert_eq!(created["roleArn"], format!("arn:aws:iam::{}:role/ecs", barque_test_support::aws::ACCOUNT));
    let arns = json!({"serviceRevisionArns": [created["currentServiceRevisions"][0]["arn"]]});
    let revision = &master.ok("DescribeServiceRevisions", arns).await["serviceRevisions"][0];
    for (name, value) in given.as_object().unwrap() {
        let returned = created.get(name).unwrap_or(&created["deployments"][0][name]);
        assert_eq!((returned, &revision[name]), (value, value), "{name}");
    }

    let disabled = json!({"serviceConnectConfiguration": {"enabled": false}});
    for (members, deployments) in
        [(given, 1), (json!({"loadBalancers": []}), 2), (disabled.clone(), 3), (disabled, 3)]
    {
        let updated = master.ok("UpdateService", merged(json!({"service": "site"}), members)).await;
        assert_eq!(updated["service"]["deployments"].as_array().unwrap().len(), deployments);
        assert_eq!(updated["service"]["serviceRegistries"], registries());
    }
}

#[tokio::test]
async fn task_sets_have_their_own_targets() {
    let master = start().await;
    let external = json!({"serviceName": "site", "deploymentController": {"type": "EXTERNAL"}});
    let lists = json!({"loadBalancers": [target("blue")], "serviceRegistries": registries()});
    let refused = master.rejected("CreateService", merged(external.clone(), lists.clone())).await;
    assert!(refused.ends_with("Specify them on the service's task sets."), "{refused}");
    master.ok("CreateService", external).await;
    let request = json!({"cluster": "default", "service": "site", "taskDefinition": "server"});
    let created = master.ok("CreateTaskSet", merged(request, lists.clone())).await;
    for (name, value) in lists.as_object().unwrap() {
        assert_eq!(&created["taskSet"][name], value, "{name}");
    }
}

#[tokio::test]
async fn stopped_target_is_deactivating() {
    let master = start().await;
    let created = master.ok("CreateService", service(json!({"loadBalancers": [target("blue")]}))).await;
    let task = master.start_for_service("site", &created["service"]["deployments"][0]["id"]).await;
    let id = task.as_str().and_then(|arn| arn.rsplit('/').next()?.parse().ok()).unwrap();
    master.report(id, TaskStatus::Running).await;
    let stopped = &master.ok("StopTask", json!({"task": task})).await["task"];
    assert_eq!(
        (&stopped["lastStatus"], &stopped["desiredStatus"]),
        (&json!("DEACTIVATING"), &json!("STOPPED"))
    );
}

#[tokio::test]
async fn invalid_members_are_rejected() {
    let master = start().await;
    let balancer = |members| json!({"loadBalancers": [merged(target("blue"), members)]});
    let advanced = json!({"alternateTargetGroupArn": format!("{ELB}:targetgroup/green/1"), "productionListenerRule": "r"});
    let mut messages = Vec::new();
    for members in [
        balancer(json!({"containerPort": 82})),
        balancer(json!({"containerName": "db"})),
        balancer(json!({"loadBalancerName": "old"})),
        balancer(json!({"loadBalancerName": "old", "targetGroupArn": ""})),
        balancer(json!({"advancedConfiguration": advanced})),
        json!({"loadBalancers": [target("blue"), target("blue")]}),
        merged(balancer(json!({})), json!({"deploymentConfiguration": {"strategy": "BLUE_GREEN"}})),
        json!({"serviceRegistries": [{"registryArn": "arn:registry"}]}),
        json!({"role": "ecs"}),
        connect(json!({"portName": "grpc"})),
        json!({"serviceConnectConfiguration": {"enabled": true, "namespace": "missing"}}),
    ] {
        let message = master.rejected("CreateService", service(members)).await;
        messages.push(message.strip_prefix("InvalidParameterException: ").expect(&message).to_owned());
    }
    expect![[r#"
        The container app did not have a container port 82 defined.
        The container db does not exist in the task definition.
        loadBalancerName and targetGroupArn cannot both be specified.
        The task definition is configured to use a dynamic host port, but the Classic Load Balancer old requires a static host port.
        productionListenerRule has an invalid ARN format. Must be RuleArn for ALB or ListenerArn for NLB. Got: r
        Duplicate targetGroupArn found: arn:aws:elasticloadbalancing:r:0:targetgroup/blue/1
        advancedConfiguration field is required for all loadBalancers when using a non-ROLLING deployment strategy
        When specifying 'host' or 'bridge' for networkMode, values for 'containerName' and 'containerPort' must be specified from the task definition.
        IAM roles are only valid for services configured to use load balancers.
        portName(grpc) does not refer to any named PortMapping in the container definitions.
        The namespace was not found."#]]
    .assert_eq(&messages.join("\n"));
    assert_eq!(master.ok("ListServices", json!({})).await["serviceArns"], json!([]));
}
