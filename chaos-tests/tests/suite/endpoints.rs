//! Compares the endpoints at 169.254.170.2, the container metadata file and the introspection API with those of
//! Amazon's agent (`endpoints.json`), in every network mode and on FARGATE.

mod table;

use barque_proto::control::v1::tag_service_client::TagServiceClient;
use barque_proto::control::v1::{ChangeTagsRequest, RegisterTaskDefinitionRequest, RunTaskRequest};
use barque_proto::types::v1::{
    ContainerDefinition, FirelensConfiguration, HealthCheck, LogConfiguration, MountPoint, Tag,
    TaskDefinitionSpec, Volume, VolumeFrom,
};
use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, python, workload};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use table::Table;

const ROLE: &str = "arn:aws:iam::000000000000:role/web";
/// The conditions that hold for each tested task. The first is its network mode.
const TASKS: [&[&str]; 5] =
    [&["awsvpc", "fargate"], &["bridge", "service"], &["host"], &["awsvpc"], &["none"]];

fn guest(installation: &Installation, task: &str, args: &[&str]) -> String {
    let arguments = [&["exec", task, "--container", "main", "--", image::PROGRAM], args].concat();
    command_line::text(installation, &arguments).trim().to_owned()
}

fn document(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Returns a definition of two containers that populate every metadata field.
fn full_definition(installation: &Installation, facts: &[&str]) -> TaskDefinitionSpec {
    let mut spec = workload::definition(&installation.image(), &facts.join("-"), &["count"]);
    ROLE.clone_into(&mut spec.task_role_arn);
    facts[0].clone_into(&mut spec.network_mode);
    (spec.cpu_units, spec.memory_mib) = (Some(256), Some(512));
    spec.volumes.push(Volume { name: "scratch".into(), source: None });
    let main = &mut spec.containers[0];
    main.health_check = Some(HealthCheck {
        command: ["CMD", image::PROGRAM, "say", "healthy"].map(str::to_owned).to_vec(),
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
    if facts.contains(&"fargate") {
        // FARGATE does not support this driver.
        main.log_configuration = None;
    }
    let volumes_from = vec![VolumeFrom { source_container: "main".into(), read_only: None }];
    let neighbour = ContainerDefinition { name: "neighbour".into(), volumes_from, ..main.clone() };
    main.mount_points.push(MountPoint {
        source_volume: "scratch".into(),
        container_path: "/scratch".into(),
        read_only: None,
    });
    spec.containers.push(neighbour);
    // The containers may share the host's ports, so each maps a different free one.
    let listeners = [(); 2].map(|()| TcpListener::bind("0.0.0.0:0").unwrap());
    for (container, listener) in spec.containers.iter_mut().zip(&listeners) {
        container.port_mappings[0].container_port = listener.local_addr().unwrap().port().into();
        if facts[0] == "none" {
            container.port_mappings.clear();
        }
    }
    spec
}

async fn register(api: &Api, spec: TaskDefinitionSpec) {
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
}

async fn run_task(api: &Api, family: &str, is_fargate: bool) -> String {
    let launch_type = if is_fargate { "FARGATE".to_owned() } else { String::new() };
    let request = RunTaskRequest { task_definition: family.into(), launch_type, ..RunTaskRequest::default() };
    let launched = api.tasks().run_task(request).await.unwrap().into_inner();
    workload::id(launched.tasks.first().unwrap_or_else(|| panic!("{launched:?}")))
}

async fn assert_documented_fields(runtime: Runtime) {
    let installation = Installation::start(Options { masters: 1, ..Options::new(runtime) }).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::create_role(&api, "web", &[]).await;
    let mut tasks = Vec::new();
    for facts in TASKS {
        let family = facts.join("-");
        register(&api, full_definition(&installation, facts)).await;
        tasks.push(if facts.contains(&"service") {
            workload::create_service(&api, &family, &family, 1).await;
            let listed = async || {
                let tasks = api.tasks_of(&family, "RUNNING").await.map_err(|status| status.to_string())?;
                tasks.first().map(workload::id).ok_or_else(|| "no task".to_owned())
            };
            wait::until("the service has a task", TIMEOUT, listed).await
        } else {
            run_task(&api, &family, facts.contains(&"fargate")).await
        });
    }
    let mut mismatches = Vec::new();
    for (task, facts) in tasks.iter().zip(TASKS) {
        mismatches.extend(check_task(&installation, &api, task, facts).await);
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));

    let service_task = &tasks[1];
    let host_task = &tasks[2];
    check_task_protection(&installation, &api, service_task).await;
    check_host_network_isolation(&installation, host_task, service_task);
}

/// Returns how the responses that a task receives differ from the table.
async fn check_task(installation: &Installation, api: &Api, task: &str, facts: &[&str]) -> Vec<String> {
    let instance = workload::wait_for_status(api, task, "RUNNING").await.instance_name;
    let metadata = wait::until("the containers are HEALTHY", TIMEOUT, async || {
        let response = guest(installation, task, &["ask", "ECS_CONTAINER_METADATA_URI_V4/task"]);
        if response.matches("\"HEALTHY\"").count() == 2 { Ok(document(&response)) } else { Err(response) }
    })
    .await;
    let environment = guest(installation, task, &["environment"]);
    let environment: BTreeMap<_, _> = environment.lines().filter_map(|line| line.split_once('=')).collect();
    let (base, id) = environment["ECS_CONTAINER_METADATA_URI_V4"].split_once("/v4/").unwrap();
    check_environment(&environment, (base, id), facts.contains(&"fargate"));
    let arn = metadata["TaskARN"].as_str().unwrap();
    let neighbour = &metadata["Containers"][1];
    let table = Table::read(&[
        ("{id}", id),
        ("{arn}", arn),
        ("{neighbour}", neighbour["DockerId"].as_str().unwrap()),
    ]);

    let path = environment["ECS_CONTAINER_METADATA_FILE"];
    let file = document(&guest(installation, task, &["read", path]));
    let mut mismatches = table.compare("metadata file", "file", &file, facts);
    let written = ["exec", task, "--container", "main", "--", image::PROGRAM, "write", path, "mine"];
    let written = command_line::run(installation, &written);
    assert!(String::from_utf8_lossy(&written.stdout).contains("Read-only"), "{written:?}");

    // The endpoint must report tags that were set after the task started.
    for arn in [arn, file["ContainerInstanceARN"].as_str().unwrap()] {
        let set = vec![Tag { key: "set".into(), value: "later".into() }];
        let request = ChangeTagsRequest { arn: arn.into(), set, removed: Vec::new(), ..Default::default() };
        TagServiceClient::new(api.channel()).change_tags(request).await.unwrap();
    }
    let routes: Vec<_> = table.routes.iter().filter(|route| route.applies(facts)).collect();
    let urls: Vec<_> = routes.iter().map(|route| format!("{base}{}", route.get)).collect();
    let requests =
        routes.iter().zip(&urls).flat_map(|(route, url)| [url, route.put.as_deref().unwrap_or_default()]);
    let responses = guest(installation, task, &["exchange"].into_iter().chain(requests).collect::<Vec<_>>());
    let responses: Vec<_> = responses.split('\0').collect();
    assert_eq!(responses.len(), routes.len() + 1, "{responses:?}");
    mismatches.extend(
        routes.iter().zip(responses).flat_map(|(route, response)| table.check(route, response, facts)),
    );

    if facts.contains(&"fargate") {
        assert!(metadata["Cluster"].as_str().unwrap().starts_with("arn:aws:ecs:"), "{metadata}");
    } else {
        let address = installation.agent(&instance).introspection;
        let check = |route: &table::Route| table.check(route, &http_get(&address, &route.get), facts);
        mismatches.extend(table.introspection.iter().flat_map(check));
    }
    if facts.contains(&"service") {
        require(&[Need::AwsClients]);
        let described = python::aws_ecs(&installation.file(), &["describe-tasks", "--tasks", task]);
        assert_eq!(neighbour["ContainerARN"], described["tasks"][0]["containers"][1]["containerArn"]);
    }
    mismatches
}

fn check_environment(environment: &BTreeMap<&str, &str>, (base, id): (&str, &str), is_fargate: bool) {
    assert_eq!(environment["ECS_CONTAINER_METADATA_URI"], format!("{base}/v3/{id}"));
    assert_eq!(environment["ECS_AGENT_URI"], format!("{base}/api/{id}"));
    assert_eq!(environment["AWS_EXECUTION_ENV"], if is_fargate { "AWS_ECS_FARGATE" } else { "AWS_ECS_EC2" });
    assert_eq!([environment["AWS_REGION"], environment["AWS_DEFAULT_REGION"]], ["us-east-1"; 2]);
    // Only one agent on a host can serve port 80 of the host network.
    if base == "http://169.254.170.2" {
        assert_eq!(environment["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"], format!("/v2/credentials/{id}"));
    } else {
        assert_eq!(environment["AWS_CONTAINER_CREDENTIALS_FULL_URI"], format!("{base}/v2/credentials/{id}"));
    }
}

/// Returns the complete response to a request.
fn http_get(url: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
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

/// Checks that containers in `host` network mode get metadata through an unguessable path.
fn check_host_network_isolation(installation: &Installation, task: &str, other: &str) {
    let url = guest(installation, task, &["variable", "ECS_CONTAINER_METADATA_URI_V4"]);
    let guessed = format!("{}0000000000", url.split_at(url.len() - 10).0);
    assert!(guest(installation, task, &["ask", &guessed]).contains("unable to get docker ID"));
    // A container with its own network namespace uses a different metadata listener.
    let elsewhere = format!("http://169.254.170.2{}", &url[url.find("/v4/").unwrap()..]);
    assert!(guest(installation, other, &["ask", &elsewhere]).contains("unable to get docker ID"));
}

/// Checks that a router receives logs through a socket whose path does not fit in a socket address.
async fn assert_fargate_routes_logs(runtime: Runtime) {
    let options = Options { masters: 1, agents: 1, ..Options::new(runtime) };
    let installation = Installation::start(options.with_long_data_dir()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    let mut spec = workload::definition(&installation.image(), "routed", &["count"]);
    "awsvpc".clone_into(&mut spec.network_mode);
    (spec.cpu_units, spec.memory_mib) = (Some(256), Some(512));
    let main = &mut spec.containers[0];
    main.port_mappings.clear();
    let firelens = FirelensConfiguration { r#type: "fluentbit".into(), ..FirelensConfiguration::default() };
    let router = ContainerDefinition {
        name: "router".into(),
        command: vec!["route".into()],
        firelens_configuration: Some(firelens),
        ..main.clone()
    };
    main.log_configuration =
        Some(LogConfiguration { driver: "awsfirelens".into(), ..LogConfiguration::default() });
    spec.containers.push(router);
    register(&api, spec).await;
    let task = run_task(&api, "routed", true).await;
    workload::wait_for_status(&api, &task, "RUNNING").await;
    wait::until("the router receives a line", TIMEOUT, async || {
        let logs = command_line::text(&installation, &["logs", &task, "--container", "router"]);
        if logs.contains("main-firelens-") { Ok(()) } else { Err(logs) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn log_router_works_below_long_data_directory() {
    require(&[Need::Root]);

    assert_fargate_routes_logs(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_log_router_works_below_long_data_directory() {
    require(&[Need::Docker, Need::Root]);

    assert_fargate_routes_logs(Runtime::Docker).await;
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
#[ignore = "full/runtimes: slow"]
async fn user_data_starts_task_on_new_instance() {
    require(&[Need::Oci, Need::AwsClients, Need::Programs(&["curl", "jq", "awk"])]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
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
#[ignore = "ci: needs root and the AWS clients"]
async fn metadata_matches_ecs_documentation() {
    require(&[Need::Root]);

    assert_documented_fields(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_metadata_matches_ecs_documentation() {
    require(&[Need::Docker, Need::Root]);

    assert_documented_fields(Runtime::Docker).await;
}
