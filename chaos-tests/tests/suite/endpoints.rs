//! Compares the endpoints at 169.254.170.2 and the container metadata file with the fields that ECS documents
//! (`endpoints.json`).

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, RunTaskRequest};
use barque_proto::types::v1::{
    ContainerDefinition, HealthCheck, LogConfiguration, MountPoint, TaskDefinitionSpec, Volume,
};
use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, need, python, workload};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

const ROLE: &str = "arn:aws:iam::000000000000:role/web";

/// An endpoint, with the expected value kind at each JSON pointer of its response.
#[derive(Deserialize)]
struct Endpoint {
    ask: String,
    fields: BTreeMap<String, String>,
}

fn guest(installation: &Installation, task: &str, args: &[&str]) -> String {
    let arguments = [&["exec", task, "--", image::PROGRAM], args].concat();
    command_line::text(installation, &arguments).trim().to_owned()
}

fn document(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Returns the value at a JSON pointer. A leading `/*` matches the first member.
fn at<'a>(response: &'a Value, pointer: &str) -> Option<&'a Value> {
    match pointer.strip_prefix("/*") {
        Some(rest) => response.as_object()?.values().next()?.pointer(rest),
        None => response.pointer(pointer),
    }
}

fn has_kind(kind: &str, value: &Value) -> bool {
    let text = value.as_str().unwrap_or_default();
    match kind {
        "text" => value.is_string(),
        "arn" => text.starts_with("arn:aws:"),
        "digest" => text.starts_with("sha256:"),
        "time" => text.len() >= 20 && text.ends_with('Z') && text.as_bytes()[10] == b'T',
        "number" => value.is_number(),
        "switch" => value.is_boolean(),
        "list" => value.is_array(),
        "object" => value.is_object(),
        "nothing" => value.is_null(),
        _ => panic!("unknown kind: {kind}"),
    }
}

/// Returns a task definition that populates every metadata field.
fn full_definition(installation: &Installation) -> TaskDefinitionSpec {
    let mut spec = workload::definition(&installation.image(), "full", &["serve", "80"]);
    ROLE.clone_into(&mut spec.task_role_arn);
    (spec.cpu_units, spec.memory_mib) = (Some(128), Some(64));
    spec.volumes.push(Volume { name: "scratch".into(), source: None });
    let main = &mut spec.containers[0];
    main.mount_points.push(MountPoint {
        source_volume: "scratch".into(),
        container_path: "/scratch".into(),
        read_only: None,
    });
    main.health_check = Some(HealthCheck {
        command: ["CMD", image::PROGRAM, "say", "well"].map(str::to_owned).to_vec(),
        interval_s: 5,
        timeout_s: 5,
        retries: 3,
        start_period_s: None,
    });
    main.log_configuration = Some(LogConfiguration {
        driver: "json-file".into(),
        options: BTreeMap::from([("max-file".into(), "2".into())]),
        ..LogConfiguration::default()
    });
    let neighbour = ContainerDefinition {
        name: "neighbour".into(),
        image: main.image.clone(),
        command: main.command.clone(),
        ..ContainerDefinition::default()
    };
    spec.containers.push(neighbour);
    spec
}

async fn register(api: &Api, spec: TaskDefinitionSpec) {
    let register = RegisterTaskDefinitionRequest { spec: Some(spec) };
    api.task_definitions().register_task_definition(register).await.unwrap();
}

async fn assert_documented_fields(runtime: Runtime) {
    let installation = Installation::start(Options::new(runtime)).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    register(&api, full_definition(&installation)).await;
    workload::create_service(&api, "full", "full", 1).await;
    let task = workload::id(&workload::steady(&api, "full", 1).await[0]);
    let v4 = "ECS_CONTAINER_METADATA_URI_V4";
    wait::until("the container is HEALTHY", TIMEOUT, async || {
        let response = document(&guest(&installation, &task, &["ask", v4]));
        if response["Health"]["status"] == "HEALTHY" { Ok(()) } else { Err(response.to_string()) }
    })
    .await;

    let table: Vec<Endpoint> = serde_json::from_str(include_str!("../../endpoints.json")).unwrap();
    let mut mismatches = Vec::new();
    for Endpoint { ask, fields } in table {
        let response = document(&guest(&installation, &task, &["ask", &ask]));
        for (pointer, kind) in fields {
            if !at(&response, &pointer).is_some_and(|value| has_kind(&kind, value)) {
                mismatches.push(format!("{ask} {pointer} is not a {kind}: {response}"));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));

    check_v2_neighbour(&installation, &task);
    check_task_protection(&installation, &api, &task).await;
    check_metadata_file(&installation, &task);
    check_host_network_metadata(&installation, &api, &task).await;
}

/// Checks version 2, which addresses containers by runtime ID.
fn check_v2_neighbour(installation: &Installation, task: &str) {
    let fetch = |path: &str| document(&guest(installation, task, &["ask", path]));
    let metadata = fetch("http://169.254.170.2/v2/metadata");
    let containers = metadata["Containers"].as_array().unwrap();
    let other = containers.iter().find(|container| container["Name"] == "neighbour").unwrap();
    assert!(other["Networks"][0]["IPv4Addresses"][0].is_string(), "{other}");
    let id = other["DockerId"].as_str().unwrap();
    assert_eq!(fetch(&format!("http://169.254.170.2/v2/metadata/{id}"))["Name"], "neighbour");
    assert_eq!(fetch(&format!("http://169.254.170.2/v2/stats/{id}"))["id"], *id);
}

async fn check_task_protection(installation: &Installation, api: &Api, task: &str) {
    let state = "ECS_AGENT_URI/task-protection/v1/state";
    let put = |body: &str| document(&guest(installation, task, &["put", state, body]));
    let response = put(r#"{"ProtectionEnabled":true,"ExpiresInMinutes":60}"#);
    assert!(response["protection"]["ExpirationDate"].is_string(), "{response}");
    assert_ne!(api.task(task).await.unwrap().task.unwrap().protected_until_ms, 0);
    let response = put(r#"{"ProtectionEnabled":true,"ExpiresInMinutes":2881}"#);
    assert_eq!(response["error"]["Code"], "InvalidParameterException", "{response}");
    assert_eq!(put(r#"{"ProtectionEnabled":false}"#)["protection"]["ProtectionEnabled"], false);
}

fn check_metadata_file(installation: &Installation, task: &str) {
    let path = guest(installation, task, &["variable", "ECS_CONTAINER_METADATA_FILE"]);
    let file = document(&guest(installation, task, &["read", &path]));
    assert_eq!(file["MetadataFileStatus"], "READY", "{file}");
    assert!(file["TaskARN"].as_str().unwrap().ends_with(task), "{file}");
    for (pointer, kind) in [
        ("/Cluster", "text"),
        ("/ContainerInstanceARN", "arn"),
        ("/TaskDefinitionFamily", "text"),
        ("/TaskDefinitionRevision", "text"),
        ("/ContainerID", "text"),
        ("/ContainerName", "text"),
        ("/DockerContainerName", "text"),
        ("/ImageID", "digest"),
        ("/ImageName", "text"),
        ("/PortMappings/0/ContainerPort", "number"),
        ("/PortMappings/0/HostPort", "number"),
        ("/PortMappings/0/BindIp", "text"),
        ("/PortMappings/0/Protocol", "text"),
        ("/Networks/0/NetworkMode", "text"),
        ("/Networks/0/IPv4Addresses/0", "text"),
        ("/AvailabilityZone", "text"),
    ] {
        assert!(
            file.pointer(pointer).is_some_and(|value| has_kind(kind, value)),
            "{pointer} is not a {kind}: {file}"
        );
    }
    let write_args = [&["exec", task, "--", image::PROGRAM, "write"][..], &[&path, "mine"]].concat();
    let result = command_line::run(installation, &write_args);
    assert!(String::from_utf8_lossy(&result.stdout).contains("Read-only"), "{result:?}");
}

/// Checks that containers in `host` network mode get metadata through an unguessable path.
async fn check_host_network_metadata(installation: &Installation, api: &Api, other: &str) {
    let mut spec = workload::definition(&installation.image(), "host", &["count"]);
    ROLE.clone_into(&mut spec.task_role_arn);
    spec.network_mode = "host".into();
    spec.containers[0].port_mappings.clear();
    register(api, spec).await;
    let request = RunTaskRequest { task_definition: "host".into(), count: 1, ..RunTaskRequest::default() };
    let launched = api.tasks().run_task(request).await.unwrap().into_inner();
    let task = workload::id(&launched.tasks[0]);
    workload::wait_for_status(api, &task, "RUNNING").await;
    let url = guest(installation, &task, &["variable", "ECS_CONTAINER_METADATA_URI_V4"]);
    assert!(url.starts_with("http://169.254.170.2"), "{url}");
    let response = document(&guest(installation, &task, &["ask", &url]));
    assert_eq!(
        (&response["Name"], &response["Networks"][0]["NetworkMode"]),
        (&"main".into(), &"host".into())
    );
    let guessed = format!("{}0000000000", url.split_at(url.len() - 10).0);
    assert!(guest(installation, &task, &["ask", &guessed]).contains("no container with this ID"));
    // A container with its own network namespace uses a different metadata listener.
    let path = &url[url.find("/v4/").unwrap()..];
    let elsewhere = format!("http://169.254.170.2{path}");
    assert!(guest(installation, other, &["ask", &elsewhere]).contains("no container with this ID"));
}

/// Waits for the agent's introspection API, as scripts do. An agent that started while another held the port
/// never listens on it.
const WAIT_FOR_AGENT: &str =
    "curl --silent --retry 8 --retry-delay 1 --retry-all-errors http://localhost:51678/v1/metadata || true";
/// The user data script from the ECS documentation that starts a task on an instance at launch.
const AT_LAUNCH: &str = r"
metadata() { curl --silent --fail http://localhost:51678/v1/metadata; }
instance=$(metadata | jq -r .ContainerInstanceArn | awk -F/ '{ print $NF }')
region=$(metadata | jq -r .ContainerInstanceArn | awk -F: '{ print $4 }')
cluster=$(metadata | jq -r .Cluster | awk -F/ '{ print $NF }')
aws ecs start-task --cluster $cluster --region $region --task-definition web --container-instances $instance \
    --started-by $instance";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_data_starts_task_on_new_instance() {
    if !need::python() || !need::programs(&["curl", "jq", "awk"]) {
        return;
    }
    let installation = Installation::start(Options::new(need::best_runtime())).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    // Agents of other tests on this host may hold the port for a while.
    let agent = wait::until("the new agent responds on the default port", TIMEOUT, async || {
        let agent = Agent::join(&installation, "new");
        let output = python::user_data(&installation.file(), WAIT_FOR_AGENT);
        let instances = api.list_instances().await.map_err(|status| status.to_string())?;
        let mut joined = instances.into_iter().filter_map(|view| view.instance);
        let is_new_agent = joined.any(|instance| instance.name == "new" && output.contains(&instance.id));
        if is_new_agent { Ok(agent) } else { Err(output) }
    })
    .await;
    let started = document(&python::user_data(&installation.file(), AT_LAUNCH));
    let task = started["tasks"][0]["taskArn"].as_str().unwrap().rsplit('/').next().unwrap().to_owned();
    assert_eq!(workload::wait_for_status(&api, &task, "RUNNING").await.instance_name, "new");
    drop(agent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_matches_ecs_documentation() {
    if need::oci() && need::root() {
        assert_documented_fields(Runtime::Oci).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn docker_metadata_matches_ecs_documentation() {
    if need::docker() && need::root() {
        assert_documented_fields(Runtime::Docker).await;
    }
}
