//! Tests that an encoded task has every documented member with the right type.

use barque_model::id::{ClusterName, Family, InstanceId, ServiceName, TaskId};
use barque_model::task::TaskTimes;
use barque_model::{
    DeploymentId, DesiredStatus, HealthStatus, LaunchType, PlacementRules, Protocol, Resources, StopCode,
    Tag, TargetHealth, TaskStatus,
};
use barque_test_support::aws::lines;
use expect_test::expect;

use super::*;

fn container(name: &str) -> ContainerState {
    ContainerState {
        name: name.to_owned(),
        image: "busybox:1".to_owned(),
        image_digest: "sha256:ab".to_owned(),
        runtime_id: "c0ffee".to_owned(),
        last_status: TaskStatus::Stopped,
        exit_code: Some(0),
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: vec![NetworkBinding {
            bind_ip: "0.0.0.0".to_owned(),
            container_port: 80,
            host_port: 32768,
            port_count: 1,
            protocol: Protocol::Tcp,
        }],
        restart_count: 0,
    }
}

fn view() -> TaskView {
    let container_override = ContainerOverride {
        name: "app".to_owned(),
        command: vec!["true".to_owned()],
        environment: BTreeMap::from([("A".to_owned(), "b".to_owned())]),
        cpu_units: Some(5),
        memory_mib: None,
        memory_reservation_mib: None,
        environment_files: vec!["arn:aws:s3:::bucket/b.env".to_owned()],
        resource_requirements: Vec::new(),
    };
    let at = |milliseconds: u64| Timestamp(1_795_435_200_000 + milliseconds);
    let task = Task {
        id: TaskId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef),
        cluster: ClusterName::new("default").unwrap(),
        instance: Some(InstanceId(7)),
        definition: TaskDefinitionId { family: Family::new("web").unwrap(), revision: 3 },
        overrides: TaskOverride {
            containers: vec![container_override],
            memory_mib: Some(99),
            task_role_arn: "role/other".to_owned(),
            ..TaskOverride::default()
        },
        group: "service:web".to_owned(),
        started_by: "ecs-svc/1000000000000000001".to_owned(),
        service: Some((ServiceName::new("web").unwrap(), DeploymentId(1_000_000_000_000_000_001))),
        launch_type: LaunchType::Ec2,
        capacity_provider: None,
        placement: PlacementRules::default(),
        tags: vec![Tag { key: "k".to_owned(), value: String::new() }],
        enable_execute_command: true,
        reserved: Resources { cpu_units: 128, memory_mib: 64 },
        ports: Vec::new(),
        desired_status: DesiredStatus::Stopped,
        last_status: TaskStatus::Stopped,
        health: HealthStatus::Unknown,
        health_changed_at: at(0),
        containers: vec![container("app"), container("side")],
        generation: 9,
        version: 4,
        stop_code: Some(StopCode::EssentialContainerExited),
        stopped_reason: "Essential container in task exited".to_owned(),
        protected_until: None,
        fence_after_s: None,
        devices: Vec::new(),
        network: None,
        interface: None,
        times: TaskTimes {
            created_at: at(821),
            started_at: Some(at(1000)),
            stopped_at: Some(at(2500)),
            ..TaskTimes::default()
        },
        routing: None,
        target_health: TargetHealth::Initial,
        drain: None,
    };
    TaskView {
        task: Arc::new(task),
        arn: "arn:aws:ecs:us-east-1:123456789012:task/default/0123456789abcdef0123456789abcdef".to_owned(),
        instance_name: "i-1".to_owned(),
        zone: "us-east-1a".to_owned(),
        connected: true,
        protected_until: None,
    }
}

#[test]
fn task_has_every_documented_member() {
    let scope = Scope { region: "us-east-1".to_owned(), account: "123456789012".to_owned() };
    let context = TaskContext {
        scope: &scope,
        definition: None,
        connectivity_changed_at: Some(Timestamp(5)),
        architecture: Some("x86_64"),
    };
    let encoded = serde_json::to_value(context.task(&view(), true)).unwrap();
    expect![[r#"
        attachments: []
        attributes: [{"name":"ecs.cpu-architecture","value":"x86_64"}]
        availabilityZone: "us-east-1a"
        clusterArn: "arn:aws:ecs:us-east-1:123456789012:cluster/default"
        connectivity: "CONNECTED"
        connectivityAt: 1795435200.821
        containerInstanceArn: "arn:aws:ecs:us-east-1:123456789012:container-instance/default/00000000000000000000000000000007"
        containers: [{"containerArn":"arn:aws:ecs:us-east-1:123456789012:container/default/0123456789abcdef0123456789abcdef/9f143cde-f6e1-b1fa-f2bf-8507d54605da","cpu":"5","exitCode":0,"healthStatus":"UNKNOWN","image":"busybox:1","imageDigest":"sha256:ab","lastStatus":"STOPPED","managedAgents":[{"lastStartedAt":1795435201.0,"lastStatus":"STOPPED","name":"ExecuteCommandAgent","reason":"Received Container Stopped event"}],"name":"app","networkBindings":[{"bindIP":"0.0.0.0","containerPort":80,"hostPort":32768,"protocol":"tcp"}],"networkInterfaces":[],"runtimeId":"c0ffee","taskArn":"arn:aws:ecs:us-east-1:123456789012:task/default/0123456789abcdef0123456789abcdef"},{"containerArn":"arn:aws:ecs:us-east-1:123456789012:container/default/0123456789abcdef0123456789abcdef/3d4db615-773f-35c4-e61a-c5a730705d85","cpu":"0","exitCode":0,"healthStatus":"UNKNOWN","image":"busybox:1","imageDigest":"sha256:ab","lastStatus":"STOPPED","managedAgents":[{"lastStartedAt":1795435201.0,"lastStatus":"STOPPED","name":"ExecuteCommandAgent","reason":"Received Container Stopped event"}],"name":"side","networkBindings":[{"bindIP":"0.0.0.0","containerPort":80,"hostPort":32768,"protocol":"tcp"}],"networkInterfaces":[],"runtimeId":"c0ffee","taskArn":"arn:aws:ecs:us-east-1:123456789012:task/default/0123456789abcdef0123456789abcdef"}]
        cpu: "128"
        createdAt: 1795435200.821
        desiredStatus: "STOPPED"
        enableExecuteCommand: true
        group: "service:web"
        healthStatus: "UNKNOWN"
        lastStatus: "STOPPED"
        launchType: "EC2"
        memory: "64"
        overrides: {"containerOverrides":[{"command":["true"],"cpu":5,"environment":[{"name":"A","value":"b"}],"environmentFiles":[{"type":"s3","value":"arn:aws:s3:::bucket/b.env"}],"name":"app"},{"name":"side"}],"inferenceAcceleratorOverrides":[],"memory":"99","taskRoleArn":"role/other"}
        startedAt: 1795435201.0
        startedBy: "ecs-svc/1000000000000000001"
        stopCode: "EssentialContainerExited"
        stoppedAt: 1795435202.5
        stoppedReason: "Essential container in task exited"
        tags: [{"key":"k","value":""}]
        taskArn: "arn:aws:ecs:us-east-1:123456789012:task/default/0123456789abcdef0123456789abcdef"
        taskDefinitionArn: "arn:aws:ecs:us-east-1:123456789012:task-definition/web:3"
        version: 4
    "#]].assert_eq(&lines(&encoded));
}
