//! Tests of client tokens and expected versions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use barque_control::VERSION_KEY;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::*;
use bytes::{BufMut, Bytes};
use http_body_util::{BodyExt, Full};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::ServiceExt;

use crate::access::TlsListener;
use crate::world::{World, web};

const CASES: &str = include_str!("safe_writes.txt");
/// `chaos-tests/python/grpc_client.py` has the backup store and the agent that these need. A deployment continues with the
/// same command with which it stops.
const TESTED_ELSEWHERE: [&str; 6] = [
    "BackupService/CreateBackup",
    "MachineService/CreateVolume",
    "ServiceService/ContinueServiceDeployment",
    "VolumeBackupService/CreateVolumeBackup",
    "VolumeBackupService/SetVolumeBackupSchedule",
    "VolumeService/CreatePersistentVolume",
];

static METHODS: LazyLock<BTreeMap<String, MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(barque_proto::COMPACT_DESCRIPTORS).unwrap();
    let services = pool.services().filter(|service| service.package_name() == "barque.control.v1");
    let methods = services.flat_map(|service| Vec::from_iter(service.methods()));
    methods.map(|method| (format!("{}/{}", method.parent_service().name(), method.name()), method)).collect()
});

async fn call(world: &World, rpc: &str, request: &Value) -> Result<Value, Status> {
    let method = &METHODS[rpc];
    let message = DynamicMessage::deserialize(method.input(), request).unwrap().encode_to_vec();
    let mut body = vec![0];
    body.put_u32(message.len().try_into().unwrap());
    body.extend(message);

    let request =
        http::Request::post(format!("/barque.control.v1.{rpc}")).header("content-type", "application/grpc");
    let request = request.body(Body::new(Full::new(Bytes::from(body)))).unwrap();
    let response = world.channel.clone().oneshot(request).await.unwrap();
    if let Some(status) = Status::from_header_map(response.headers()) {
        return Err(status);
    }

    let body = response.into_body().collect().await.unwrap().to_bytes();
    Ok(serde_json::to_value(DynamicMessage::decode(method.output(), &body[5..]).unwrap()).unwrap())
}

fn with(request: &Value, field: &str, value: impl Into<Value>) -> Value {
    let mut request = request.clone();
    request[field] = value.into();
    request
}

/// Splits `RPC REQUEST`.
fn parse(text: &str) -> (&str, Value) {
    let (rpc, request) = text.split_once(' ').unwrap();
    (rpc, serde_json::from_str(request).unwrap())
}

/// Returns the index of the last log entry that changed a resource.
fn last_change(world: &World) -> u64 {
    world.operations.replica().changes_after(0, usize::MAX).unwrap().last().unwrap().index
}

async fn check_creation(world: &World, text: &str) -> Value {
    let (rpc, request) = parse(text);
    let request = with(&request, "client_token", "once");
    let first = call(world, rpc, &request).await.expect(text);

    let before = last_change(world);
    assert_eq!(call(world, rpc, &request).await.expect(text), first, "{text}");
    assert_eq!(last_change(world), before, "{text}");
    first
}

async fn check_update(world: &World, text: &str, changes_version: bool) -> Value {
    let (write, read) = text.split_once(" <- ").unwrap();
    let (read, path) = read.rsplit_once(' ').unwrap();
    let (read_rpc, read) = parse(read);
    let version = async || {
        let response = call(world, read_rpc, &read).await.unwrap_or_default();
        response.pointer(path).map_or(0, |version| version.as_str().unwrap().parse::<u64>().unwrap())
    };
    let (rpc, write) = parse(write);
    let current = version().await;

    let before = last_change(world);
    let refusal = call(world, rpc, &with(&write, "expected_version", current + 1)).await.expect_err(text);
    assert_eq!(refusal.code(), Code::Aborted, "{text}: {refusal}");
    assert_eq!(refusal.metadata().get(VERSION_KEY).unwrap(), current.to_string().as_str(), "{text}");
    assert_eq!(last_change(world), before, "{text}");

    let response = call(world, rpc, &with(&write, "expected_version", current)).await.expect(text);
    assert_eq!(version().await != current, changes_version, "{text}");
    response
}

#[tokio::test]
async fn creations_are_idempotent_and_updates_conditional() {
    let world = &World::start().await;
    let mut variables = BTreeMap::<&str, String>::new();

    for line in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let line = variables.iter().fold(line.to_owned(), |line, (name, value)| line.replace(name, value));
        let response = match line.split_once(' ').unwrap() {
            ("create", text) => check_creation(world, text).await,
            ("update", text) => check_update(world, text, true).await,
            ("noop", text) => check_update(world, text, false).await,
            (_, text) => call(world, parse(text).0, &parse(text).1).await.expect(text),
        };

        let paths = [
            ("$TASK", "/tasks/0/task/id"),
            ("$KEY", "/accessKeyId"),
            ("$SET", "/taskSet/arn"),
            ("$DEPLOYMENT", "/deployments/0/id"),
        ];
        for (name, path) in paths {
            variables.extend(response.pointer(path).map(|value| (name, value.as_str().unwrap().to_owned())));
        }
    }
}

/// A handler that forgot its field would ignore it.
#[test]
fn every_token_and_expected_version_has_a_case() {
    let cases =
        CASES.lines().filter(|line| !line.starts_with("call")).filter_map(|line| line.split(' ').nth(1));
    let tested: BTreeSet<&str> = cases.chain(TESTED_ELSEWHERE).collect();

    for (rpc, method) in &*METHODS {
        let has = |field| method.input().get_field_by_name(field).is_some();
        assert!(has("client_token") || !method.name().starts_with("Create"), "{rpc} needs a client token");
        assert!(tested.contains(rpc.as_str()) || !has("client_token") && !has("expected_version"), "{rpc}");
    }
}

#[test]
fn rpcs_without_side_effects_are_those_that_are_not_audited() {
    for (rpc, method) in METHODS.iter().filter(|(rpc, _)| *rpc != "ResourceService/Invoke") {
        let level =
            method.method_descriptor_proto().options.as_ref().map(|options| options.idempotency_level());
        let is_read = barque_control::mutating_action(&format!("/barque.control.v1.{rpc}")).is_none();
        assert_eq!(
            level == Some(prost_types::method_options::IdempotencyLevel::NoSideEffects),
            is_read,
            "{rpc}"
        );
    }
}

#[tokio::test]
async fn concurrent_duplicates_take_effect_once() {
    let world = &World::start().await;
    let register = RegisterTaskDefinitionRequest { spec: Some(web()), client_token: "once".into() };
    let registrations =
        (0..8).map(async |_| world.definitions().register_task_definition(register.clone()).await);
    for registered in futures::future::join_all(registrations).await {
        assert!(registered.unwrap().into_inner().arn.ends_with("web:1"));
    }

    let start = json!({"task_definition": "web", "instances": ["machine-1"], "client_token": "once"});
    let started =
        futures::future::join_all((0..8).map(|_| call(world, "TaskService/StartTask", &start))).await;
    let arns = BTreeSet::from_iter(
        started.into_iter().map(|response| response.unwrap()["tasks"][0]["arn"].to_string()),
    );
    assert_eq!(arns.len(), 1);

    let service =
        call(world, "ServiceService/CreateService", &json!({"name": "web", "task_definition": "web"}))
            .await
            .unwrap();
    let update = json!({"service": "web", "expected_version": service["service"]["service"]["version"]});
    let updates = (1..=8).map(async |count| {
        call(world, "ServiceService/UpdateService", &with(&update, "desired_count", count)).await
    });
    assert_eq!(futures::future::join_all(updates).await.into_iter().flatten().count(), 1);
}

#[tokio::test]
async fn token_reveals_a_result_only_to_its_authorized_owner() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    for name in ["ann", "bob"] {
        crate::access::create_administrator(&world, name).await;
    }
    let create = async |operator, user: &str| {
        let request = CreateAccessKeyRequest { user: user.into(), client_token: "once".into() };
        let response =
            UserServiceClient::new(listener.operator(operator).await).create_access_key(request).await;
        response.map(tonic::Response::into_inner).map_err(|status| status.code())
    };

    let first = create("ann", "ann").await.unwrap();
    assert_ne!(create("bob", "ann").await.unwrap(), first);
    assert_eq!(create("ann", "bob").await, Err(Code::AlreadyExists));

    call(&world, "UserService/ChangeUserPolicies", &json!({"user": "ann", "detached": ["ann"]}))
        .await
        .unwrap();
    assert_eq!(create("ann", "ann").await, Err(Code::PermissionDenied));
}

#[tokio::test]
async fn omitted_fields_have_the_defaults_of_ecs() {
    let world = &World::start().await;
    let container = json!({"name": "web", "image": "web", "memory_mib": 8});
    let sidecar = json!({"name": "sidecar", "image": "web", "memory_mib": 8, "essential": false});
    let request = json!({"spec": {"family": "web", "containers": [container, sidecar]}});
    let registered = call(world, "TaskDefinitionService/RegisterTaskDefinition", &request).await.unwrap();
    let containers = &registered["taskDefinition"]["spec"]["containers"];
    assert_eq!([&containers[0]["essential"], &containers[1]["essential"]], [true, false]);

    let request =
        json!({"name": "pool", "group": "pool", "settings": {"managed_scaling": {"enabled": true}}});
    let created = call(world, "CapacityProviderService/CreateCapacityProvider", &request).await.unwrap();
    let scaling = json!({"enabled": true, "targetCapacityPercent": 100, "stepMin": 1, "stepMax": 10000, "instanceWarmupS": 300});
    assert_eq!(
        created["capacityProvider"]["capacityProvider"]["settings"],
        json!({"managedScaling": scaling, "managedDraining": true})
    );
}
