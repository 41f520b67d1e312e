//! Checks the operations against the model table. Their behavior is tested against a whole cluster.

mod access;
mod boto3;
mod capacity;
mod coverage;
mod exec;
mod flow;
mod master;
mod matrix;
mod metadata;
mod network;
mod one_cluster;
mod plugin;
mod responses;
mod round_trip;
mod routing;
mod scheduling;
mod table;
mod task_sets;
mod unimplemented;
mod update_agent;
mod validation;

use barque_aws_protocol::validate::supported::unknown_paths;
use barque_test_support::aws::lines;
use serde_json::Value;

use super::*;
use crate::dispatch::{declared, validate_input};
use crate::operation::table::{OPERATIONS, find};
use crate::shapes::ErrorKind;

fn schema() -> Schema {
    Schema::from_table(TABLE).expect("the committed table loads")
}

#[test]
fn implements_exactly_operations_with_shapes() {
    let schema = schema();
    for name in schema.operation_names() {
        let has_shapes = schema.operation(name).is_some_and(|operation| operation.input.is_some());
        assert_eq!(has_shapes, find(name).is_some(), "{name}");
    }
    assert_eq!(schema.operation_names().count(), 88);
    assert_eq!(OPERATIONS.len(), 61);
    assert_eq!(schema.invalid_patterns(), [""; 0]);
}

#[test]
fn supported_fields_exist() {
    let schema = schema();
    for operation in OPERATIONS {
        let input = schema.operation(operation.name).unwrap().input.unwrap();
        let unknown = unknown_paths(&schema, input, operation.supported);
        assert!(unknown.is_empty(), "{}: {unknown:?}", operation.name);
    }
}

#[test]
fn undeclared_errors_map_to_common_errors() {
    let schema = schema();
    let map_error = |operation: &str, kind: ErrorKind| {
        let error = declared(schema.operation(operation).unwrap(), error::declared_error(kind, "why"));
        (error.code.json_name(), error.code.json_status().as_u16())
    };
    assert_eq!(map_error("DescribeTasks", ErrorKind::ClusterNotFound), ("ClusterNotFoundException", 400));
    assert_eq!(map_error("ListClusters", ErrorKind::ClusterNotFound), ("ClientException", 400));
    assert_eq!(
        map_error("CreateDaemon", ErrorKind::UnsupportedFeature),
        ("UnsupportedFeatureException", 400)
    );
    assert_eq!(
        map_error("ListDaemonTaskDefinitions", ErrorKind::UnsupportedFeature),
        ("ClientException", 400)
    );
    assert_eq!(map_error("ListClusters", ErrorKind::Server), ("ServerException", 500));
}

#[test]
fn every_operation_declares_common_errors() {
    let schema = schema();
    for name in schema.operation_names() {
        let declared = &schema.operation(name).unwrap().errors;
        for kind in [ErrorKind::Client, ErrorKind::Server, ErrorKind::InvalidParameter] {
            assert!(
                declared.iter().any(|error| error == kind.name()),
                "{name} does not declare {}",
                kind.name()
            );
        }
    }
}

fn register_and_encode(document: Value) -> Result<Value, String> {
    use barque_model::id::TaskDefinitionId;
    use barque_model::{TaskDefinition, TaskDefinitionStatus, Timestamp};

    let schema = schema();
    let operation = find("RegisterTaskDefinition").unwrap();
    let input = schema.operation(operation.name).unwrap();
    validate_input(&schema, input, operation.supported, &document).map_err(|error| error.0.message)?;
    let request = serde_json::from_value(document).unwrap();
    let spec = decode::task_definition::spec(request).map_err(|invalid| invalid.to_string())?;
    let definition = TaskDefinition {
        requires_attributes: barque_model::capability::required(&spec),
        compatibilities: barque_model::task_definition::compatibilities(&spec),
        id: TaskDefinitionId { family: spec.family.clone(), revision: 1 },
        spec,
        status: TaskDefinitionStatus::Active,
        registered_at: Timestamp(1_795_435_200_821),
        registered_by: String::new(),
        deregistered_at: None,
        delete_requested_at: None,
    };
    let scope = Scope { region: "us-east-1".to_owned(), account: "123456789012".to_owned() };
    let shape = encode::task_definition::task_definition(&definition, &scope);
    Ok(serde_json::to_value(&shape).unwrap())
}

#[test]
fn task_definition_is_returned_with_defaults() {
    let definition = serde_json::json!({
        "family": "web", "cpu": ".25 vCPU", "memory": "1GB", "volumes": [],
        "containerDefinitions": [{"name": "app", "image": "busybox:1", "portMappings": [{"containerPort": 80}],
            "healthCheck": {"command": ["CMD", "true"]}}],
    });
    expect_test::expect![[r#"
        compatibilities: ["EXTERNAL","EC2"]
        containerDefinitions: [{"cpu":0,"environment":[],"essential":true,"healthCheck":{"command":["CMD","true"],"interval":30,"retries":3,"timeout":5},"image":"busybox:1","mountPoints":[],"name":"app","portMappings":[{"containerPort":80,"hostPort":0,"protocol":"tcp"}],"systemControls":[],"volumesFrom":[]}]
        cpu: "256"
        family: "web"
        memory: "1024"
        networkMode: "bridge"
        placementConstraints: []
        registeredAt: 1795435200.821
        requiresAttributes: [{"name":"ecs.capability.container-health-check"}]
        revision: 1
        status: "ACTIVE"
        taskDefinitionArn: "arn:aws:ecs:us-east-1:123456789012:task-definition/web:1"
        volumes: []
    "#]].assert_eq(&lines(&register_and_encode(definition).unwrap()));
}

#[test]
fn task_definition_round_trips_every_member() {
    let container: Value = serde_json::from_str(r#"{
        "name": "app", "image": "busybox:1", "cpu": 10, "memory": 64, "memoryReservation": 32, "essential": true,
        "repositoryCredentials": {"credentialsParameter": "arn:registry"}, "versionConsistency": "disabled",
        "resourceRequirements": [{"type": "GPU", "value": "2"}],
        "restartPolicy": {"enabled": true, "ignoredExitCodes": [0, 3], "restartAttemptPeriod": 60},
        "portMappings": [{"containerPort": 80, "hostPort": 8080, "protocol": "udp", "name": "web", "appProtocol": "grpc"},
            {"containerPortRange": "90-99", "protocol": "tcp"}],
        "entryPoint": ["sh"], "command": ["-c", "true"], "environment": [{"name": "A", "value": "b"}],
        "environmentFiles": [{"type": "s3", "value": "arn:aws:s3:::b/a.env"}],
        "secrets": [{"name": "S", "valueFrom": "arn:s"}],
        "dependsOn": [{"containerName": "b", "condition": "HEALTHY"}], "startTimeout": 5, "stopTimeout": 6,
        "hostname": "h", "user": "0:0", "workingDirectory": "/", "privileged": false, "readonlyRootFilesystem": true,
        "interactive": false, "pseudoTerminal": true, "disableNetworking": false,
        "dnsServers": ["10.0.0.2"], "dnsSearchDomains": ["a.example"], "links": ["b:c"],
        "extraHosts": [{"hostname": "d", "ipAddress": "10.0.0.3"}],
        "dockerSecurityOptions": ["no-new-privileges"], "credentialSpecs": ["credentialspec:x"],
        "mountPoints": [{"sourceVolume": "v", "containerPath": "/v", "readOnly": false}],
        "volumesFrom": [{"sourceContainer": "b", "readOnly": true}],
        "ulimits": [{"name": "nofile", "softLimit": 5, "hardLimit": -1}],
        "systemControls": [{"namespace": "net.core.somaxconn", "value": "9"}],
        "linuxParameters": {"capabilities": {"add": ["SYS_PTRACE"], "drop": ["MKNOD"]},
            "devices": [{"hostPath": "/dev/fuse", "containerPath": "/dev/f", "permissions": ["read"]}],
            "initProcessEnabled": true, "maxSwap": 0, "swappiness": 60, "sharedMemorySize": 64,
            "tmpfs": [{"containerPath": "/run", "size": 8, "mountOptions": ["noexec"]}]},
        "logConfiguration": {"logDriver": "awslogs", "options": {"awslogs-group": "g"},
            "secretOptions": [{"name": "t", "valueFrom": "arn:t"}]},
        "firelensConfiguration": {"type": "fluentbit", "options": {"a": "b"}},
        "dockerLabels": {"k": "v"}, "healthCheck": {"command": ["CMD", "true"], "interval": 10, "timeout": 2,
        "retries": 1, "startPeriod": 0}}"#).unwrap();
    let table: Value = serde_json::from_str(TABLE).unwrap();
    for name in table["shapes"]["ContainerDefinition"]["members"].as_object().unwrap().keys() {
        assert!(container.get(name).is_some(), "the test input lacks the member {name}");
    }
    let efs = serde_json::json!({"fileSystemId": "fs", "rootDirectory": "/", "transitEncryption": "ENABLED",
        "transitEncryptionPort": 9, "authorizationConfig": {"accessPointId": "p", "iam": "ENABLED"}});
    let definition = serde_json::json!({
        "family": "web", "networkMode": "bridge", "taskRoleArn": "r", "executionRoleArn": "e", "cpu": "256",
        "memory": "512", "requiresCompatibilities": ["EC2"], "pidMode": "task", "ipcMode": "none",
        "proxyConfiguration": {"type": "APPMESH", "containerName": "app", "properties": [{"name": "a", "value": "b"}]},
        "ephemeralStorage": {"sizeInGiB": 30}, "enableFaultInjection": false,
        "runtimePlatform": {"cpuArchitecture": "ARM64", "operatingSystemFamily": "LINUX"},
        "trustedExecutionConfiguration": {"isolationMode": "SHARED"},
        "volumes": [{"name": "v", "host": {}}, {"name": "h", "host": {"sourcePath": "/srv"}},
            {"name": "d", "dockerVolumeConfiguration": {"scope": "shared", "autoprovision": true, "driver": "local",
                "driverOpts": {"a": "b"}, "labels": {"c": "d"}}},
            {"name": "e", "efsVolumeConfiguration": efs},
            {"name": "f", "fsxWindowsFileServerVolumeConfiguration": {"fileSystemId": "fs", "rootDirectory": "r",
                "authorizationConfig": {"credentialsParameter": "c", "domain": "d"}}},
            {"name": "s", "s3filesVolumeConfiguration": {"fileSystemArn": "a", "rootDirectory": "r",
                "accessPointArn": "p", "transitEncryptionPort": 8}},
            {"name": "l", "configuredAtLaunch": true}],
        "placementConstraints": [{"type": "memberOf", "expression": "attribute:a == b"}],
        "containerDefinitions": [container]});
    let encoded = register_and_encode(definition.clone()).unwrap();
    for (name, value) in
        definition.as_object().unwrap().iter().filter(|(name, _)| *name != "containerDefinitions")
    {
        assert_eq!(&encoded[name], value, "{name}");
    }
    for (name, value) in container.as_object().unwrap() {
        assert_eq!(&encoded["containerDefinitions"][0][name], value, "{name}");
    }
}

#[test]
fn rejects_invalid_task_definitions() {
    let check = |document: Value, expected: expect_test::Expect| {
        expected.assert_eq(&register_and_encode(document).unwrap_err());
    };
    let with_container =
        |container: Value| serde_json::json!({"family": "a", "containerDefinitions": [container]});
    check(
        serde_json::json!({"family": "", "containerDefinitions": []}),
        expect_test::expect!["Family can not be blank."],
    );
    check(
        serde_json::json!({"family": "a b", "containerDefinitions": []}),
        expect_test::expect!["Family should be 1 to 255 letters, digits, hyphens and underscores."],
    );
    check(
        with_container(serde_json::json!({"portMappings": [{"containerPortRange": "80-70"}]})),
        expect_test::expect![
            "Invalid 'containerPortRange' setting: '80-70'. Specify the first and last port, such as 8000-8010."
        ],
    );
    check(
        with_container(serde_json::json!({"portMappings": [{"containerPort": 65536}]})),
        expect_test::expect!["containerPort must be between 0 and 65535: 65536."],
    );
    check(
        with_container(serde_json::json!({"command": ["x".repeat(65536)]})),
        expect_test::expect!["Actual length: '65554'. Max allowed length is '65536' bytes."],
    );
    check(
        with_container(serde_json::json!({"memory": -1})),
        expect_test::expect!["memory must not be negative: -1."],
    );
    check(
        with_container(serde_json::json!({"environment": [{"value": "x"}]})),
        expect_test::expect!["Environment variable names cannot be blank."],
    );
}
