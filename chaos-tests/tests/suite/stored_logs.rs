//! Tests of the logs that agents store on the masters, and of the protocols of the monitoring services.

use barque_proto::control::v1::RegisterTaskDefinitionRequest;
use barque_proto::types::v1::LogConfiguration;
use chaos_tests::api::{self, Api};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, processes, python, workload};
use serde_json::json;

/// Waits until `barque` succeeds with these arguments and its output satisfies `is_complete`.
async fn output(
    installation: &Installation,
    arguments: &[&str],
    is_complete: impl Fn(&str) -> bool,
) -> String {
    wait::until(&format!("barque {arguments:?} prints the log"), TIMEOUT, async || {
        let output = command_line::run(installation, arguments);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() && is_complete(&text) {
            Ok(text)
        } else {
            Err(format!("{text:.300} {}", String::from_utf8_lossy(&output.stderr)))
        }
    })
    .await
}

/// Checks that a task that the masters do not know is found by the name of its stream.
async fn assert_finds_forgotten_task(installation: &Installation) {
    let api = Api::first(installation);
    let task = "f".repeat(32);
    let mut input = json!({"logGroupName": "old"});
    workload::invoke(&api, "logs:CreateLogGroup", input.clone()).await;
    input["logStreamName"] = json!(format!("ecs/main/{task}"));
    workload::invoke(&api, "logs:CreateLogStream", input.clone()).await;
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000;
    input["logEvents"] = json!([{"timestamp": now_ms, "message": "kept"}]);
    workload::invoke(&api, "logs:PutLogEvents", input).await;
    for name in [&task[..], &task[..8]] {
        assert_eq!(command_line::text(installation, &["logs", name]), "kept\n");
    }
}

async fn assert_logs_outlive_machines(runtime: Runtime) {
    let installation = Installation::start(Options { agents: 1, ..Options::new(runtime).no_restart() }).await;
    workload::load_image(&installation);
    let run =
        command_line::json(&installation, &["run", "--image", &installation.image(), "--", "lines", "1000"]);
    let task = run["tasks"][0]["task"]["id"].as_str().unwrap();
    workload::wait_for_status(&Api::first(&installation), task, "STOPPED").await;
    let expected: String = (1..=1000).map(|number| format!("line {number}\n")).collect();
    output(&installation, &["logs", task, "--stored"], |text| text == expected).await;

    assert_finds_forgotten_task(&installation).await;

    let agent = installation.agent("agent-1");
    let leader = api::leader(&installation).await;
    let survivor = installation.file().masters.into_iter().find(|master| master.name != leader).unwrap();
    let leader = installation.master(&leader);
    processes::power_off(agent.pid, &agent.data_dir);
    processes::kill_now(leader.pid);
    std::fs::remove_dir_all(leader.data_dir).unwrap();

    let read = ["logs", "--endpoint", &survivor.grpc, task];
    assert_eq!(output(&installation, &read, |_| true).await, expected);
    let search = [&read[..], &["--filter", "\"line 99\"", "--tail", "2"]].concat();
    assert_eq!(command_line::text(&installation, &search), "line 998\nline 999\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn logs_outlive_task_instance_and_disk_of_leader() {
    require(&[Need::Oci]);

    assert_logs_outlive_machines(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_logs_outlive_task_instance_and_disk_of_leader() {
    require(&[Need::Docker]);

    assert_logs_outlive_machines(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn stores_each_line_once_across_agent_and_master_kills() {
    require(&[Need::Oci]);

    let installation = Installation::start(Options { agents: 1, ..Options::new(Runtime::Oci) }).await;
    let api = Api::first(&installation);
    let file = installation.data_dir().join("agents/agent-1.toml");
    let settings = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, settings.replace("[awslogs]\n", "[awslogs]\nagent_log = true\n")).unwrap();
    workload::load_image(&installation);
    let mut spec = workload::definition(&installation.image(), "talker", &["count"]);
    let options = [
        ("awslogs-group", "/ecs/talker"),
        ("awslogs-region", "us-east-1"),
        ("awslogs-stream-prefix", "ecs"),
        ("awslogs-create-group", "true"),
        ("mode", "blocking"),
    ];
    let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    spec.containers[0].log_configuration =
        Some(LogConfiguration { driver: "awslogs".into(), options, ..LogConfiguration::default() });
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
    workload::create_service(&api, "talker", "talker", 1).await;
    let task = workload::id(&workload::steady(&api, "talker", 1).await[0]);

    let stored = ["logs", &task, "--stored"];
    let mut count = 0;
    for victim in ["agent-1", "master-1", "agent-1", "master-2", "master-3"] {
        count =
            output(&installation, &stored, |text| text.lines().count() > count + 30).await.lines().count();
        let is_agent = victim.starts_with("agent");
        processes::kill_now(if is_agent {
            installation.agent(victim).pid
        } else {
            installation.master(victim).pid
        });
    }
    output(&installation, &stored, |text| text.lines().count() > count + 30).await;

    let path = installation.scratch_dir().join("followed");
    let mut follow = command_line::command(&installation);
    follow
        .args(["logs", "-f", "--service", "talker", "--stored"])
        .stdout(std::fs::File::create(&path).unwrap());
    let mut follow = follow.spawn_with_timeout().unwrap();
    workload::scale(&api, "talker", 0).await;
    workload::wait_for_status(&api, &task, "STOPPED").await;
    let written = command_line::text(&installation, &["logs", &task]);
    assert_eq!(output(&installation, &stored, |text| text.ends_with("stopping\n")).await, written);
    let followed = wait::until("the last line is followed", TIMEOUT, async || {
        let text = std::fs::read_to_string(&path).unwrap();
        if text.ends_with("stopping\n") { Ok(text) } else { Err(text) }
    })
    .await;
    follow.kill().unwrap();
    follow.wait().unwrap();
    assert_eq!(followed.replace(&format!("{}/main  ", &task[..8]), ""), written);
    output(&installation, &["logs", "--group", "/barque/agents"], |text| {
        text.contains("session established")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn botocore_speaks_every_protocol() {
    require(&[Need::AwsClients]);

    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim) };
    python::script(&Installation::start(options).await.file(), "protocols.py", &[]);
}
