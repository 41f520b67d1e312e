//! What an operator adds to a Docker Engine is there for tasks: plugins for volumes, NVIDIA's runtime for GPUs. And what tasks hear of an
//! Engine that hangs.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, StopTaskRequest};
use barque_proto::types::v1::{
    DockerVolume, MountPoint, ResourceRequirement, TaskDefinitionSpec, Volume, volume,
};
use chaos_tests::agent::{Agent, Settings};
use chaos_tests::api::Api;
use chaos_tests::engine::{Engine, VOLUME_PLUGIN};
use chaos_tests::fault::Faults;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, command_line, image, need, workload};
use serde_json::Value;
use std::collections::BTreeMap;

const MACHINE: &str = "own";
/// A device that every machine has stands for the GPU.
const GPUS: &str = "[gpus]\nGPU-1 = \"/dev/null\"\n";
const CREDENTIALS: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
/// Credentials hold for an hour, and are renewed when half of it is left.
const LATER_S: i64 = 40 * 60;

/// A task that needs no network.
fn idle(installation: &Installation, family: &str) -> TaskDefinitionSpec {
    let mut spec = workload::definition(&installation.image(), family, &["count"]);
    spec.network_mode = "none".into();
    spec.containers[0].port_mappings.clear();
    spec
}

async fn register(api: &Api, spec: TaskDefinitionSpec) {
    let register = RegisterTaskDefinitionRequest { spec: Some(spec) };
    api.task_definitions().register_task_definition(register).await.unwrap();
}

async fn start(api: &Api, family: &str) -> String {
    let what = format!("the machine takes a task of {family}");
    let start = async || workload::start_on(api, family, MACHINE).await;
    wait::until(&what, PATIENCE, start).await
}

fn guest(installation: &Installation, task: &str, words: &[&str]) -> String {
    let arguments = [&["exec", task, "--", image::PROGRAM], words].concat();
    command_line::text(installation, &arguments).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn tasks_have_what_their_engine_was_given_and_hear_of_it_when_it_hangs() {
    if !(need::root() && need::programs(&["dockerd", "docker", "runc"])) {
        return;
    }
    let engine = Engine::start(false).await;
    engine.install_volume_plugin();
    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Docker) };
    let installation = Installation::start_with_engine(options, engine.host()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    let faults = Faults::new(installation.scratch_dir(), MACHINE, &installation.scratch_dir().join("none"));
    let mut environment = faults.environment();
    environment.extend([
        ("DOCKER_HOST", engine.host().into()),
        ("ECS_DISABLE_PRIVILEGED", "true".into()),
        ("ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION", "1s".into()),
        ("ECS_IMAGE_PULL_TIMEOUT", "8s".into()),
    ]);
    let settings = Settings { tables: GPUS, environment, asks_for_credentials: true };
    let _agent = Agent::join_with(&installation, MACHINE, &settings);

    register(&api, idle(&installation, "idle")).await;
    it_has_a_volume_and_a_gpu(&installation, &api, &engine).await;
    its_credentials_are_renewed(&installation, &api, &faults).await;
    nobody_is_privileged(&installation, &api).await;
    a_hanging_engine_is_told_of(&api, &engine).await;
}

async fn it_has_a_volume_and_a_gpu(installation: &Installation, api: &Api, engine: &Engine) {
    let mut spec = idle(installation, "equipped");
    let made = DockerVolume {
        scope: "task".into(),
        driver: VOLUME_PLUGIN.into(),
        driver_options: BTreeMap::from([("greeting".into(), "hello".into())]),
        ..DockerVolume::default()
    };
    spec.volumes.push(Volume { name: "v".into(), source: Some(volume::Source::Docker(made)) });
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
        workload::task_is(api, task, "RUNNING").await;
    }
    let said = guest(installation, &task, &["read", "/v/greeting", ",", "write", "/v/word", "1"]);
    assert_eq!(said.lines().collect::<Vec<_>>(), ["hello", "written"]);
    assert_eq!(guest(installation, &task, &["variable", "NVIDIA_VISIBLE_DEVICES"]), "GPU-1");
    assert_eq!(engine.gpus(), "NVIDIA_VISIBLE_DEVICES=GPU-1\n", "and no container but this one has any");

    let volumes = || engine.ask(&["volume", "ls", "--format", "{{.Driver}} {{.Name}}"]);
    let before = volumes();
    assert!(before.starts_with(VOLUME_PLUGIN) && before.lines().count() == 1, "{before}");
    for task in [plain, task] {
        api.tasks().stop_task(StopTaskRequest { task, ..StopTaskRequest::default() }).await.unwrap();
    }
    wait::until("the volume goes with its task", PATIENCE, async || {
        let left = volumes();
        if left.is_empty() { Ok(()) } else { Err(left) }
    })
    .await;
}

/// What a container is told before its credentials end, and signs with from then on.
async fn its_credentials_are_renewed(installation: &Installation, api: &Api, faults: &Faults) {
    let mut spec = idle(installation, "trusted");
    spec.task_role_arn = "arn:aws:iam::000000000000:role/web".into();
    register(api, spec).await;
    let task = start(api, "trusted").await;
    workload::task_is(api, &task, "RUNNING").await;
    let ask =
        || -> Value { serde_json::from_str(&guest(installation, &task, &["ask", CREDENTIALS])).unwrap() };
    let first = ask();
    assert!(first["Expiration"].is_string() && first["Token"] != "", "{first}");
    assert_eq!(ask(), first, "they hold for a while");
    faults.shift_clock(LATER_S);
    let second = ask();
    faults.shift_clock(0);
    assert_ne!((&second["AccessKeyId"], &second["Token"]), (&first["AccessKeyId"], &first["Token"]));
    assert!(second["Expiration"].as_str() >= first["Expiration"].as_str(), "{first} {second}");
}

/// The operator of this machine has said so.
async fn nobody_is_privileged(installation: &Installation, api: &Api) {
    let mut spec = idle(installation, "mighty");
    spec.containers[0].privileged = Some(true);
    register(api, spec).await;
    let refused = workload::start_on(api, "mighty", MACHINE).await.unwrap_err().to_string();
    assert!(refused.contains("privileged-container"), "{refused}");
}

/// No task waits for ever, and none is called STOPPED whose container may run.
async fn a_hanging_engine_is_told_of(api: &Api, engine: &Engine) {
    let running = start(api, "idle").await;
    workload::task_is(api, &running, "RUNNING").await;
    engine.hang();
    let stop = StopTaskRequest { task: running.clone(), ..StopTaskRequest::default() };
    api.tasks().stop_task(stop).await.unwrap();
    let late = start(api, "idle").await;
    let stopped = workload::task_is(api, &late, "STOPPED").await.task.unwrap();
    let reason = &stopped.containers[0].reason;
    assert_eq!(stopped.stop_code, "TaskFailedToStart", "{stopped:?}");
    assert!(reason.starts_with("DockerTimeoutError: Could not transition to pulled"), "{reason}");
    let stopping = api.task(&running).await.unwrap();
    assert_ne!(workload::last_status(&stopping), "STOPPED", "its container runs");
    engine.go_on();
    workload::task_is(api, &running, "STOPPED").await;
    let next = start(api, "idle").await;
    workload::task_is(api, &next, "RUNNING").await;
}
