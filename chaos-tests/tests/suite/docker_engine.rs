//! Tests Docker volume plugins, the NVIDIA runtime for GPUs, and the behaviour of tasks when the Docker
//! daemon hangs.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, StopTaskRequest};
use barque_proto::types::v1::{
    DockerVolume, MountPoint, ResourceRequirement, TaskDefinitionSpec, Volume, volume,
};
use chaos_tests::agent::{Agent, Settings};
use chaos_tests::api::Api;
use chaos_tests::engine::{Engine, VOLUME_PLUGIN};
use chaos_tests::fault::Faults;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, workload};
use serde_json::Value;
use std::collections::BTreeMap;

const INSTANCE_NAME: &str = "own";
/// `/dev/null` stands in for the GPU device.
const GPUS: &str = "[gpus]\nGPU-1 = \"/dev/null\"\n";
const CREDENTIALS: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
/// Clock shift that triggers renewal. Credentials are valid for an hour and are renewed after half of it.
const RENEWAL_SHIFT_S: i64 = 40 * 60;

/// Returns a task definition that needs no network.
fn idle(installation: &Installation, family: &str) -> TaskDefinitionSpec {
    let mut spec = workload::definition(&installation.image(), family, &["count"]);
    spec.network_mode = "none".into();
    spec.containers[0].port_mappings.clear();
    spec
}

async fn register(api: &Api, spec: TaskDefinitionSpec) {
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
}

async fn start(api: &Api, family: &str) -> String {
    let description = format!("the instance accepts a task of {family}");
    let start = async || workload::start_on(api, family, INSTANCE_NAME).await;
    wait::until(&description, TIMEOUT, start).await
}

fn guest(installation: &Installation, task: &str, args: &[&str]) -> String {
    let arguments = [&["exec", task, "--", image::PROGRAM], args].concat();
    command_line::text(installation, &arguments).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn tasks_use_docker_extensions_and_time_out_on_hung_daemon() {
    require(&[Need::Root, Need::Programs(&["dockerd", "docker", "runc"])]);

    let engine = Engine::start(false).await;
    engine.install_volume_plugin();
    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Docker) };
    let installation = Installation::start_with_engine(options, engine.host()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    let faults =
        Faults::new(installation.scratch_dir(), INSTANCE_NAME, &installation.scratch_dir().join("none"));
    let mut environment = faults.environment();
    environment.extend([
        ("DOCKER_HOST", engine.host().into()),
        ("ECS_DISABLE_PRIVILEGED", "true".into()),
        ("ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION", "1s".into()),
        ("ECS_IMAGE_PULL_TIMEOUT", "8s".into()),
    ]);
    let settings = Settings { tables: GPUS, environment };
    let _agent = Agent::join_with(&installation, INSTANCE_NAME, &settings);

    register(&api, idle(&installation, "idle")).await;
    check_volume_and_gpu(&installation, &api, &engine).await;
    check_credential_renewal(&installation, &api, &faults).await;
    check_privileged_is_rejected(&installation, &api).await;
    check_hung_daemon(&api, &engine).await;
}

async fn check_volume_and_gpu(installation: &Installation, api: &Api, engine: &Engine) {
    let mut spec = idle(installation, "equipped");
    let docker_volume = DockerVolume {
        scope: "task".into(),
        driver: VOLUME_PLUGIN.into(),
        driver_options: BTreeMap::from([("greeting".into(), "hello".into())]),
        ..DockerVolume::default()
    };
    spec.volumes.push(Volume { name: "v".into(), source: Some(volume::Source::Docker(docker_volume)) });
    let main = &mut spec.containers[0];
    main.mount_points.push(MountPoint {
        source_volume: "v".into(),
        container_path: "/v".into(),
        read_only: None,
    });
    main.resource_requirements.push(ResourceRequirement {
        r#type: "GPU".into(),
        value: "1".into(),
        ..ResourceRequirement::default()
    });
    register(api, spec).await;
    let plain = start(api, "idle").await;
    let task = start(api, "equipped").await;
    for task in [&plain, &task] {
        workload::wait_for_status(api, task, "RUNNING").await;
    }
    let output = guest(installation, &task, &["read", "/v/greeting", ",", "write", "/v/word", "1"]);
    assert_eq!(output.lines().collect::<Vec<_>>(), ["hello", "written"]);
    assert_eq!(guest(installation, &task, &["variable", "NVIDIA_VISIBLE_DEVICES"]), "GPU-1");
    assert_eq!(engine.gpus(), "NVIDIA_VISIBLE_DEVICES=GPU-1\n", "only this container has a GPU");

    let volumes = || engine.docker(&["volume", "ls", "--format", "{{.Driver}} {{.Name}}"]);
    let before = volumes();
    assert!(before.starts_with(VOLUME_PLUGIN) && before.lines().count() == 1, "{before}");
    for task in [plain, task] {
        api.tasks().stop_task(StopTaskRequest { task, ..StopTaskRequest::default() }).await.unwrap();
    }
    wait::until("the volume is removed with its task", TIMEOUT, async || {
        let remaining = volumes();
        if remaining.is_empty() { Ok(()) } else { Err(remaining) }
    })
    .await;
}

/// Checks that a container receives new credentials before the old ones expire.
async fn check_credential_renewal(installation: &Installation, api: &Api, faults: &Faults) {
    workload::create_role(api, "web", &[]).await;
    let mut spec = idle(installation, "trusted");
    spec.task_role_arn = "arn:aws:iam::000000000000:role/web".into();
    register(api, spec).await;
    let task = start(api, "trusted").await;
    workload::wait_for_status(api, &task, "RUNNING").await;
    let fetch_credentials =
        || -> Value { serde_json::from_str(&guest(installation, &task, &["ask", CREDENTIALS])).unwrap() };
    let first = fetch_credentials();
    assert!(first["Expiration"].is_string() && first["Token"] != "", "{first}");
    assert_eq!(fetch_credentials(), first, "credentials are cached");
    faults.shift_clock(RENEWAL_SHIFT_S);
    let second = fetch_credentials();
    faults.shift_clock(0);
    assert_ne!((&second["AccessKeyId"], &second["Token"]), (&first["AccessKeyId"], &first["Token"]));
    assert!(second["Expiration"].as_str() >= first["Expiration"].as_str(), "{first} {second}");
}

/// Checks that `ECS_DISABLE_PRIVILEGED` is enforced.
async fn check_privileged_is_rejected(installation: &Installation, api: &Api) {
    let mut spec = idle(installation, "mighty");
    spec.containers[0].privileged = Some(true);
    register(api, spec).await;
    let rejection = workload::start_on(api, "mighty", INSTANCE_NAME).await.unwrap_err().to_string();
    assert!(rejection.contains("privileged-container"), "{rejection}");
}

/// Checks that tasks time out while the daemon hangs, and that no task is reported STOPPED while its
/// container may be running.
async fn check_hung_daemon(api: &Api, engine: &Engine) {
    let running = start(api, "idle").await;
    workload::wait_for_status(api, &running, "RUNNING").await;
    engine.suspend();
    let stop = StopTaskRequest { task: running.clone(), ..StopTaskRequest::default() };
    api.tasks().stop_task(stop).await.unwrap();
    let late = start(api, "idle").await;
    let stopped = workload::wait_for_status(api, &late, "STOPPED").await.task.unwrap();
    let reason = &stopped.containers[0].reason;
    assert_eq!(stopped.stop_code, "TaskFailedToStart", "{stopped:?}");
    assert!(reason.starts_with("DockerTimeoutError: Could not transition to pulled"), "{reason}");
    let stopping = api.task(&running).await.unwrap();
    assert_ne!(workload::last_status(&stopping), "STOPPED", "its container is still running");
    engine.resume();
    workload::wait_for_status(api, &running, "STOPPED").await;
    let next = start(api, "idle").await;
    workload::wait_for_status(api, &next, "RUNNING").await;
}
