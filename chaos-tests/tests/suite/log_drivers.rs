//! Tests log delivery. moto emulates CloudWatch Logs, and also the S3 bucket that holds an environment file.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, RunTaskRequest, StopTaskRequest};
use barque_proto::types::v1::LogConfiguration;
use chaos_tests::api::Api;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::python::{Server, aws_raw};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, processes, workload};
use serde_json::Value;

const GROUP: &str = "ship";

/// Returns the messages of a log stream, oldest first.
fn events(installation: &Installation, cloud_watch: &Server, stream: &str) -> Vec<String> {
    let names = ["--log-group-name", GROUP, "--log-stream-name", stream, "--start-from-head"];
    let read = [&["logs", "get-log-events"], &names[..]].concat();
    let response = aws_raw(&installation.file(), &cloud_watch.address, &read);
    let response: Value = serde_json::from_slice(&response.stdout).unwrap_or_default();
    let events = response["events"].as_array().cloned().unwrap_or_default();
    events.iter().filter_map(|event| event["message"].as_str()).map(str::to_owned).collect()
}

/// Uploads an environment file to a bucket.
fn put_environment(installation: &Installation, s3: &Server) {
    let file = installation.scratch_dir().join("talker.env");
    std::fs::write(&file, "FROM=a bucket\n").unwrap();
    let body = file.display().to_string();
    let bucket = ["s3api", "create-bucket", "--bucket", "ship"];
    let object = ["s3api", "put-object", "--bucket", "ship", "--key", "talker.env", "--body", &body];
    for arguments in [&bucket[..], &object] {
        let output = aws_raw(&installation.file(), &s3.address, arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Creates the execution role, and restarts the agent with static credentials for it.
async fn configure_role(installation: &Installation, api: &Api) {
    workload::create_role(api, "talker", &[]).await;
    let file = installation.data_dir().join("agents/agent-1.toml");
    let roles = "\n[roles.'*']\naccess_key_id = 'id'\nsecret_access_key = 'secret'\n";
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + roles).unwrap();
    processes::kill_now(installation.agent("agent-1").pid);
}

/// Runs a task that logs continuously and returns its ID.
async fn run_logging_task(installation: &Installation, api: &Api, cloud_watch: &Server) -> String {
    let mut spec = workload::definition(&installation.image(), "talker", &["count", "FROM"]);
    spec.containers[0].environment_files = vec!["arn:aws:s3:::ship/talker.env".into()];
    // The agent reads the bucket with this role.
    spec.execution_role_arn = "arn:aws:iam::000000000000:role/talker".into();
    let options = [
        ("awslogs-group", GROUP),
        ("awslogs-region", "us-east-1"),
        ("awslogs-stream-prefix", "talker"),
        ("awslogs-create-group", "true"),
        ("awslogs-endpoint", &cloud_watch.address),
    ];
    spec.containers[0].log_configuration = Some(LogConfiguration {
        driver: "awslogs".into(),
        options: options.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        ..LogConfiguration::default()
    });
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
    let request = RunTaskRequest { task_definition: "talker".into(), count: 1, ..RunTaskRequest::default() };
    wait::until("the restarted agent takes the task", TIMEOUT, async || {
        let launched = api.tasks().run_task(request.clone()).await?.into_inner();
        launched.tasks.first().map(workload::id).ok_or_else(|| anyhow::anyhow!("{:?}", launched.failures))
    })
    .await
}

async fn assert_lossless_delivery(runtime: Runtime) {
    let cloud_watch = Server::start("cloud_watch.py");
    // Leaked because the options need a `'static` string.
    let secrets: &str = format!("environment_files = {:?}", cloud_watch.address).leak();
    let options = Options { masters: 1, agents: 1, secrets, ..Options::new(runtime) };
    let installation = Installation::start(options).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    configure_role(&installation, &api).await;
    put_environment(&installation, &cloud_watch);
    let task = run_logging_task(&installation, &api, &cloud_watch).await;
    let stream = format!("talker/main/{task}");

    let arrived = async |count: usize| {
        wait::until(&format!("{count} lines have arrived"), TIMEOUT, async || {
            let events = events(&installation, &cloud_watch, &stream);
            if events.len() >= count { Ok(events.len()) } else { Err(format!("{events:?}")) }
        })
        .await
    };
    let mut before = arrived(20).await;
    for _ in 0..2 {
        processes::kill_now(installation.agent("agent-1").pid);
        before = arrived(before + 40).await;
    }
    let stop = StopTaskRequest { task: task.clone(), ..StopTaskRequest::default() };
    api.tasks().stop_task(stop).await.unwrap();
    workload::wait_for_status(&api, &task, "STOPPED").await;

    let written: Vec<String> =
        command_line::text(&installation, &["logs", &task]).lines().map(str::to_owned).collect();
    assert_eq!(written[0], "a bucket");
    assert!(written.len() > 20 && written.last().is_some_and(|line| line == "stopping"), "{written:?}");
    let delivered = wait::until("the last line has arrived", TIMEOUT, async || {
        let events = events(&installation, &cloud_watch, &stream);
        if events.last() == written.last() { Ok(events) } else { Err(format!("{:?}", events.last())) }
    })
    .await;
    // Delivery is at least once: lines in flight when the agent was killed are duplicated, and none is lost.
    let mut deduplicated: Vec<String> = Vec::new();
    for event in &delivered {
        if !deduplicated.contains(event) {
            deduplicated.push(event.clone());
        }
    }
    assert_eq!(deduplicated, written);
    chaos_tests::report::print(&format!(
        "{} of {} lines were duplicated",
        delivered.len() - deduplicated.len(),
        deduplicated.len()
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn awslogs_delivers_every_line_across_agent_kills() {
    require(&[Need::Oci, Need::Python("awscli, moto.server")]);

    assert_lossless_delivery(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_awslogs_delivers_every_line_across_agent_kills() {
    require(&[Need::Docker, Need::Python("awscli, moto.server")]);

    assert_lossless_delivery(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn merges_logs_of_service_tasks() {
    require(&[Need::Oci]);

    let installation = Installation::start(Options { masters: 1, ..Options::new(Runtime::Oci) }).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", 3).await;
    let tasks: Vec<String> = workload::steady(&api, "web", 3).await.iter().map(workload::id).collect();
    let output = wait::until("every task has logged a line", TIMEOUT, async || {
        let output = command_line::text(&installation, &["logs", "--service", "web"]);
        if output.lines().count() == 3 { Ok(output) } else { Err(output) }
    })
    .await;
    for task in &tasks {
        let expected = format!("{}/main  serving on 80", &task[..8]);
        assert!(output.lines().any(|line| line == expected), "{expected} in {output}");
    }
    let container = format!("{}/main", &tasks[0][..8]);
    assert_eq!(command_line::text(&installation, &["logs", &container]), "serving on 80\n");
    let pair = command_line::text(&installation, &["logs", &tasks[0], &tasks[1], "--tail", "1"]);
    assert_eq!(pair.lines().count(), 2, "{pair}");
    let rejection = command_line::failure(&installation, &["logs", &format!("{}/missing", tasks[0])]);
    assert!(rejection.contains("has no container missing; its containers are: main"), "{rejection}");

    check_follow_adds_new_task(&installation, &api).await;
    check_long_line(&installation, &api).await;
}

/// Checks that following a service picks up new tasks.
async fn check_follow_adds_new_task(installation: &Installation, api: &Api) {
    let path = installation.scratch_dir().join("followed");
    let mut follow = command_line::command(installation);
    follow.args(["logs", "-f", "--service", "web"]).stdout(std::fs::File::create(&path).unwrap());
    let mut follow = follow.spawn_with_timeout().unwrap();
    let lines = async |count: usize| {
        wait::until(&format!("{count} tasks are followed"), TIMEOUT, async || {
            let output = std::fs::read_to_string(&path).unwrap();
            if output.lines().count() == count { Ok(()) } else { Err(output) }
        })
        .await;
    };
    lines(3).await;
    workload::scale(api, "web", 4).await;
    lines(4).await;
    follow.kill().unwrap();
    follow.wait().unwrap();
}

/// Checks that a line that the runtime stores in several parts is printed as one line.
async fn check_long_line(installation: &Installation, api: &Api) {
    let line = "x".repeat(40_000);
    let spec = Some(workload::definition(&installation.image(), "wide", &["say", &line]));
    api.task_definitions()
        .register_task_definition(RegisterTaskDefinitionRequest { spec, ..Default::default() })
        .await
        .unwrap();
    let request = RunTaskRequest { task_definition: "wide".into(), count: 1, ..RunTaskRequest::default() };
    let task = workload::id(&api.tasks().run_task(request).await.unwrap().into_inner().tasks[0]);
    workload::wait_for_status(api, &task, "STOPPED").await;
    for arguments in [&["logs", &task][..], &["logs", &task, "--follow"]] {
        let output = command_line::text(installation, arguments);
        assert!(output == format!("{line}\n"), "{arguments:?} printed {} lines", output.lines().count());
    }
}
