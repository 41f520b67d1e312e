//! Tests of `awsvpc` and Fargate tasks.

use barque_model::{Attribute, ClusterName, InstanceId, Resources, SecurityGroupId, Verbatim};
use barque_state::Command;
use barque_state::command::{CreateSecurityGroup, RegisterInstance};
use barque_test_support::aws::{lines, recorded_at};
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

/// Starts a master with an `awsvpc` definition `own`, and an instance in `us-east-1b` that can run it.
async fn master() -> Master {
    let master = Master::start(recorded_at).await;
    let attribute = |name: &str, value: Option<&str>| Attribute {
        name: name.to_owned(),
        value: value.map(str::to_owned),
    };
    master
        .propose(Command::RegisterInstance(RegisterInstance {
            id: InstanceId(0xb2),
            cluster: ClusterName::new("default").unwrap(),
            name: "i-2".to_owned(),
            registered: Resources { cpu_units: 2048, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            devices: Vec::new(),
            attributes: vec![
                attribute("ecs.availability-zone", Some("us-east-1b")),
                attribute("ecs.capability.task-eni", None),
            ],
            agent_version: "1.0.0".to_owned(),
            runtime_version: "test".to_owned(),
            verbatim: Verbatim::default(),
        }))
        .await;
    let definition = json!({"family": "own", "networkMode": "awsvpc", "cpu": "256", "memory": "512",
        "containerDefinitions": [{"name": "app", "image": "busybox:1"}]});
    master.ok("RegisterTaskDefinition", definition).await;
    master
}

fn subnet(master: &Master, zone: &str) -> String {
    master.replica.with_state(|state| {
        let subnets = state.network().subnets();
        subnets.iter().find(|subnet| subnet.zone == zone).unwrap().id.to_string()
    })
}

fn in_subnet(subnet: &str) -> Value {
    json!({"awsvpcConfiguration": {"subnets": [subnet]}})
}

#[tokio::test]
async fn task_reports_network_interface() {
    let master = master().await;
    let network = in_subnet(&subnet(&master, "us-east-1b"));
    let run = json!({"taskDefinition": "own", "networkConfiguration": network});
    let started = master.ok("RunTask", run).await;
    let task = &started["tasks"][0];
    let attachment = &task["attachments"][0];
    assert_eq!(
        (&attachment["type"], &attachment["status"]),
        (&"ElasticNetworkInterface".into(), &"ATTACHING".into())
    );
    let details = attachment["details"].as_array().unwrap();
    let names: Vec<&str> = details.iter().filter_map(|detail| detail["name"].as_str()).collect();
    assert_eq!(
        names,
        ["subnetId", "networkInterfaceId", "macAddress", "privateDnsName", "privateIPv4Address"]
    );
    let interface = &task["containers"][0]["networkInterfaces"][0];
    assert_eq!(interface["privateIpv4Address"], details[4]["value"]);
    assert_eq!(interface["attachmentId"], attachment["id"]);

    // No instance in this zone supports task interfaces.
    let network = in_subnet(&subnet(&master, "us-east-1a"));
    let elsewhere =
        master.ok("RunTask", json!({"taskDefinition": "own", "networkConfiguration": network})).await;
    assert_eq!(elsewhere["tasks"], json!([]));
    let unknown =
        json!({"taskDefinition": "own", "networkConfiguration": in_subnet("subnet-0123456789abcdef0")});
    expect!["InvalidParameterException: Error retrieving subnet information for [subnet-0123456789abcdef0]: The subnet ID 'subnet-0123456789abcdef0' does not exist (ErrorCode: InvalidSubnetID.NotFound)"].assert_eq(&master.rejected("RunTask", unknown).await);
}

#[tokio::test]
async fn network_change_starts_deployment() {
    let master = master().await;
    let one = subnet(&master, "us-east-1a");
    let other = subnet(&master, "us-east-1b");
    let create = json!({"serviceName": "web", "taskDefinition": "own", "desiredCount": 1,
        "networkConfiguration": in_subnet(&one)});
    let service = &master.ok("CreateService", create).await["service"];
    assert_eq!(service["networkConfiguration"]["awsvpcConfiguration"]["subnets"], json!([one]));
    let same = json!({"service": "web", "networkConfiguration": in_subnet(&one)});
    let service = &master.ok("UpdateService", same).await["service"];
    assert_eq!(service["deployments"].as_array().unwrap().len(), 1);
    let update = json!({"service": "web", "networkConfiguration": in_subnet(&other)});
    let service = &master.ok("UpdateService", update).await["service"];
    assert_eq!(
        service["deployments"][0]["networkConfiguration"]["awsvpcConfiguration"]["subnets"],
        json!([other])
    );
    assert_eq!(service["deployments"][0]["status"], "PRIMARY");
}

#[tokio::test]
async fn fargate_tasks_wait_for_provisioning() {
    let master = master().await;
    let started = master.ok("RunTask", json!({"taskDefinition": "own", "launchType": "FARGATE"})).await;
    let task = &started["tasks"][0];
    assert_eq!((&task["lastStatus"], &task["launchType"]), (&"PROVISIONING".into(), &"FARGATE".into()));
    assert_eq!((&task["platformVersion"], &task["platformFamily"]), (&"1.4.0".into(), &"Linux".into()));
    assert_eq!((&task["containerInstanceArn"], &task["capacityProviderName"]), (&Value::Null, &Value::Null));

    let create = json!({"clusterName": "spot", "capacityProviders": ["FARGATE", "FARGATE_SPOT"],
        "defaultCapacityProviderStrategy": [{"capacityProvider": "FARGATE_SPOT", "weight": 1}]});
    master.ok("CreateCluster", create).await;
    let started = master.ok("RunTask", json!({"cluster": "spot", "taskDefinition": "own"})).await;
    let task = &started["tasks"][0];
    assert_eq!(
        (&task["launchType"], &task["capacityProviderName"]),
        (&"FARGATE".into(), &"FARGATE_SPOT".into())
    );

    let described = master.ok("DescribeCapacityProviders", json!({"capacityProviders": ["FARGATE"]})).await;
    expect![[r#"
        capacityProviderArn: "arn:aws:ecs:us-east-1:123456789012:capacity-provider/FARGATE"
        name: "FARGATE"
        status: "ACTIVE"
        tags: []
        type: "FARGATE"
    "#]]
    .assert_eq(&lines(&described["capacityProviders"][0]));
    let all = master.ok("DescribeCapacityProviders", json!({})).await;
    assert_eq!(all["capacityProviders"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn rejects_daemon_on_fargate() {
    let master = master().await;
    let create = json!({"serviceName": "agent", "taskDefinition": "own", "schedulingStrategy": "DAEMON"});
    master.ok("CreateService", create).await;
    let update = json!({"service": "agent", "capacityProviderStrategy": [{"capacityProvider": "FARGATE"}]});
    expect![[r#"InvalidParameterException: The daemon scheduling strategy is not supported with FARGATE launch type."#]]
    .assert_eq(&master.rejected("UpdateService", update).await);
}

#[tokio::test]
async fn task_set_network_defaults_to_service_network() {
    let master = master().await;
    let network = in_subnet(&subnet(&master, "us-east-1a"));
    let create = json!({"serviceName": "steered", "deploymentController": {"type": "EXTERNAL"},
        "desiredCount": 1, "networkConfiguration": network});
    master.ok("CreateService", create).await;
    let task_set = |definition: &str| {
        json!({"cluster": "default", "service": "steered", "taskDefinition": definition,
            "scale": {"value": 100.0, "unit": "PERCENT"}})
    };
    let bridged = json!({"family": "bridged",
        "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 64}]});
    master.ok("RegisterTaskDefinition", bridged).await;
    let created = master.ok("CreateTaskSet", task_set("own")).await;
    assert_eq!(created["taskSet"]["networkConfiguration"], Value::Null);
    let mut elsewhere = task_set("own");
    let other = subnet(&master, "us-east-1b");
    elsewhere["networkConfiguration"] = in_subnet(&other);
    let created = master.ok("CreateTaskSet", elsewhere).await;
    let configuration = &created["taskSet"]["networkConfiguration"]["awsvpcConfiguration"];
    assert_eq!(configuration["subnets"], json!([other]));
    expect!["InvalidParameterException: Network Configuration is not valid for the given networkMode of this task definition."]
        .assert_eq(&master.rejected("CreateTaskSet", task_set("bridged")).await);
}

#[tokio::test]
async fn returns_security_groups_and_rejects_unknown_ones() {
    let master = master().await;
    let web = SecurityGroupId::of("web");
    let create = CreateSecurityGroup { name: "web".into(), description: String::new() };
    master.propose(Command::CreateSecurityGroup(create)).await;
    let subnet = subnet(&master, "us-east-1b");
    let group = |id: &str| json!({"awsvpcConfiguration": {"subnets": [subnet], "securityGroups": [id]}});
    let known = group(&web.to_string());
    let unknown = group("sg-0123456789abcdef0");

    let create = json!({"serviceName": "web", "taskDefinition": "own", "desiredCount": 1,
        "networkConfiguration": known});
    let service = &master.ok("CreateService", create.clone()).await["service"];
    assert_eq!(
        service["networkConfiguration"]["awsvpcConfiguration"]["securityGroups"],
        json!([web.to_string()])
    );
    // A new group blocks inbound traffic, which the subnet's only instance cannot enforce.
    let run = json!({"taskDefinition": "own", "networkConfiguration": known});
    let started = master.ok("RunTask", run).await;
    let is_for_instance = |failure: &&Value| failure["arn"].as_str().is_some_and(|arn| arn.ends_with("b2"));
    let failure = started["failures"].as_array().unwrap().iter().find(is_for_instance).unwrap();
    assert_eq!(failure["reason"], "ATTRIBUTE");

    let rejected_calls = [
        ("RunTask", json!({"taskDefinition": "own", "networkConfiguration": unknown})),
        (
            "CreateService",
            json!({"serviceName": "other", "taskDefinition": "own", "desiredCount": 1,
            "networkConfiguration": unknown}),
        ),
        ("UpdateService", json!({"service": "web", "networkConfiguration": unknown})),
    ];
    for (operation, request) in rejected_calls {
        expect!["InvalidParameterException: Error retrieving security group information for [sg-0123456789abcdef0]: The security group 'sg-0123456789abcdef0' does not exist (ErrorCode: InvalidGroup.NotFound)"]
            .assert_eq(&master.rejected(operation, request).await);
    }
}
