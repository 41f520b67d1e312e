//! Tests the `barque` CLI with real containers.

use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, image, workload};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

/// Returns the ID of the only task in a response such as that of `barque run -o json`.
fn only_task(response: &Value) -> String {
    assert_eq!(response["tasks"].as_array().map(Vec::len), Some(1), "{response}");
    response["tasks"][0]["task"]["id"].as_str().unwrap().to_owned()
}

fn write_definition(installation: &Installation, family: &str) -> String {
    let path = installation.scratch_dir().join(format!("{family}.json"));
    let definition = serde_json::json!({
        "family": family,
        "containerDefinitions": [{
            "name": "main", "image": installation.image(), "memory": 32, "essential": true,
            "command": ["serve", "80", "cli"], "portMappings": [{ "containerPort": 80 }],
        }],
    });
    fs::write(&path, definition.to_string()).unwrap();
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manages_clusters_instances_definitions_and_services() {
    let installation = Installation::start(Options::new(Runtime::Sim)).await;
    let installation_ref = &installation;
    workload::load_image(installation_ref);

    let status = json(installation_ref, &["status"]);
    let masters: Vec<String> =
        installation_ref.file().masters.into_iter().map(|master| master.name).collect();
    assert!(masters.iter().any(|name| status["leader"] == **name), "{status}");
    assert_eq!(
        (&status["connected_instance_count"], &status["cluster_count"]),
        (&3.into(), &1.into()),
        "{status}"
    );
    let summary = text(installation_ref, &["status"]);
    assert!(
        summary.contains("leader") && summary.contains("3 (3 connected)") && summary.contains("us-east-1b"),
        "{summary}"
    );
    assert_eq!(json(installation_ref, &["status", "--stale"])["leader"], status["leader"]);

    clusters(installation_ref);
    instances(installation_ref);
    definitions(installation_ref);
    services(installation_ref);
    error_messages(installation_ref);
}

fn clusters(installation: &Installation) {
    let created = json(installation, &["cluster", "create", "blue"]);
    assert_eq!(created["cluster"]["cluster"]["name"], "blue", "{created}");
    let listed = text(installation, &["cluster", "ls"]);
    assert!(listed.contains("blue") && listed.contains("default"), "{listed}");
    assert!(text(installation, &["cluster", "show", "blue"]).contains("ACTIVE"));
    text(installation, &["cluster", "rm", "blue"]);
    assert!(!text(installation, &["cluster", "ls"]).contains("blue"));
}

fn instances(installation: &Installation) {
    let listed = json(installation, &["instance", "ls"]);
    assert_eq!(listed["instances"].as_array().map(Vec::len), Some(3), "{listed}");
    let filtered =
        json(installation, &["instance", "ls", "--filter", "attribute:ecs.availability-zone == us-east-1b"]);
    assert_eq!(filtered["instances"][0]["instance"]["name"], "agent-2", "{filtered}");
    assert!(text(installation, &["instance", "show", "agent-2"]).contains("us-east-1b"));
    assert_eq!(
        json(installation, &["instance", "drain", "agent-2"])["instance"]["instance"]["status"],
        "DRAINING"
    );
    assert_eq!(
        json(installation, &["instance", "activate", "agent-2"])["instance"]["instance"]["status"],
        "ACTIVE"
    );
}

fn definitions(installation: &Installation) {
    let file = write_definition(installation, "web");
    for revision in 1..=2 {
        let created = json(installation, &["taskdef", "register", &file]);
        assert_eq!(created["task_definition"]["revision"], revision, "{created}");
    }
    let listed = text(installation, &["taskdef", "ls", "--family", "web"]);
    assert!(listed.contains("web:1") && listed.contains("web:2"), "{listed}");
    assert!(text(installation, &["taskdef", "show", "web"]).contains("dynamic->80"));
    text(installation, &["taskdef", "deregister", "web:1"]);
    assert!(!text(installation, &["taskdef", "ls"]).contains("web:1"));
    assert!(text(installation, &["taskdef", "ls", "--inactive"]).contains("web:1"));

    // The output of `aws ecs describe-task-definition`, with members that a request does not have.
    let file = write_definition(installation, "saved");
    let mut saved: Value = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
    (saved["revision"], saved["ipcMode"]) = (7.into(), Value::Null);
    fs::write(&file, serde_json::json!({ "taskDefinition": saved, "tags": [] }).to_string()).unwrap();
    assert_eq!(json(installation, &["taskdef", "register", &file])["task_definition"]["revision"], 1);
}

fn services(installation: &Installation) {
    let create = ["service", "create", "web", "--taskdef", "web", "--count", "3", "--wait"];
    let arguments = [&create[..], &["--strategy", "spread:attribute:ecs.availability-zone"]].concat();
    let created = json(installation, &arguments);
    assert_eq!(created["service"]["running_count"], 3, "{created}");
    assert!(text(installation, &["service", "ls"]).contains("web:2"));
    let tasks = json(installation, &["task", "ls", "--service", "web"]);
    assert_eq!(tasks["tasks"].as_array().map(Vec::len), Some(3), "{tasks}");
    // A forced deployment replaces all tasks.
    text(installation, &["service", "update", "web", "--force", "--count", "2", "--wait"]);
    let after = json(installation, &["task", "ls", "--service", "web"]);
    assert_eq!(after["tasks"].as_array().map(Vec::len), Some(2), "{after}");
    let shown = text(installation, &["service", "show", "web"]);
    assert!(shown.contains("has reached a steady state"), "{shown}");
    assert!(
        failure(installation, &["service", "rm", "web"]).contains("force"),
        "the service still has tasks"
    );
    text(installation, &["service", "rm", "web", "--force", "--wait"]);
    let remaining = json(installation, &["task", "ls", "--service", "web"]);
    assert_eq!(remaining["tasks"].as_array().map(Vec::len), Some(0), "{remaining}");
    history(installation);
}

/// Checks that the history of a deleted service is still available.
fn history(installation: &Installation) {
    let stopped = text(installation, &["task", "ls", "--stopped", "--since", "1h", "--service", "web"]);
    assert!(stopped.lines().count() > 5, "three original tasks and two replacements: {stopped}");
    let events = text(installation, &["events", "web", "--since", "1h"]);
    for expected in
        ["was created", "was placed on agent-", "is RUNNING on agent-", "has stopped", "steady state"]
    {
        assert!(events.contains(expected), "{expected}: {events}");
    }
    assert_eq!(text(installation, &["events", "-n", "1"]).lines().count(), 1);
    assert!(text(installation, &["events", "agent-2", "--since", "1h"]).contains("was changed: DRAINING"));
}

/// Checks that errors state the problem and the next step.
fn error_messages(installation: &Installation) {
    for (arguments, expected) in [
        (&["task", "ls", "--cluster", "nope"][..], "barque cluster ls"),
        (&["service", "show", "nope"], "barque service ls"),
        (&["run", "nope"], "barque taskdef ls"),
        (&["taskdef", "show", "nope"], "barque taskdef ls"),
        (&["taskdef", "register", "/does/not/exist"], "/does/not/exist"),
        (&["task", "show", "0123456789abcdef0123456789abcdef"], "barque task ls"),
        (&["instance", "show", "nope"], "barque instance ls"),
        (&["image", "load", "/does/not/exist"], "/does/not/exist"),
        (&["image", "load", "/dev/null"], "does not support loading images"),
        (&["run", "--image", &installation.image(), "--port", "http"], "is not a valid port"),
    ] {
        let output = failure(installation, arguments);
        assert!(output.starts_with("barque: ") && output.contains(expected), "{arguments:?}: {output}");
        assert!(!output.contains("panicked"), "{arguments:?}: {output}");
    }
    let unreachable = command(installation)
        .args(["status", "--endpoint", "http://127.0.0.1:9"])
        .output_with_timeout()
        .unwrap();
    let output = String::from_utf8_lossy(&unreachable.stderr);
    assert!(
        !unreachable.status.success() && output.contains("127.0.0.1:9") && output.contains("barque doctor"),
        "{output}"
    );
    // The CLI uses the first endpoint that responds.
    let second = format!("http://127.0.0.1:9,{}", installation.file().grpc[1]);
    assert!(
        command(installation)
            .args(["cluster", "ls", "--endpoint", &second])
            .output_with_timeout()
            .unwrap()
            .status
            .success()
    );
    assert!(text(installation, &["completions", "bash"]).contains("barque"));
}

fn tasks(installation: &Installation) {
    let response = json(
        installation,
        &["run", "--image", &installation.image(), "--port", "80", "--wait", "--", "count"],
    );
    let task = only_task(&response);
    let short = &task[..8];
    assert_eq!(response["tasks"][0]["task"]["last_status"], "RUNNING", "{response}");
    assert!(text(installation, &["task", "show", short]).contains("RUNNING"));
    assert!(text(installation, &["task", "ls"]).contains(short));

    logs(installation, &task);
    exec(installation, &task);

    let stopped = json(installation, &["task", "stop", short, "--reason", "enough", "--wait"]);
    let stopped = &stopped["task"]["task"];
    assert_eq!(
        (&stopped["stop_code"], &stopped["stopped_reason"]),
        (&"UserInitiated".into(), &"enough".into())
    );
    assert_eq!(stopped["containers"][0]["exit_code"], 0, "{stopped}");
    assert!(text(installation, &["task", "ls", "--stopped"]).contains(short));
    let logged = text(installation, &["logs", short, "--tail", "1"]);
    assert_eq!(logged, "stopping\n", "the log outlives its container");
    let result = run(installation, &["exec", short, "--", image::PROGRAM, "exit"]);
    assert!(!result.status.success());

    // `--wait` fails if the task stops before it is running.
    let output = failure(installation, &["run", "--image", "barque/no-such-image:1", "--wait"]);
    assert!(output.contains("CannotPullContainerError"), "{output}");
}

fn logs(installation: &Installation, task: &str) {
    let mut follow =
        command(installation).args(["logs", "-f", task]).stdout(Stdio::piped()).spawn_with_timeout().unwrap();
    let lines = BufReader::new(follow.stdout.take().unwrap()).lines().map(Result::unwrap);
    let first: Vec<String> = lines.take(20).collect();
    let expected: Vec<String> = (1..=20).map(|number| format!("line {number}")).collect();
    assert_eq!(first, expected, "lines arrive exactly once and in order");
    follow.kill().unwrap();
    follow.wait().unwrap();
    let stamped = text(installation, &["logs", task, "--tail", "2", "--timestamps"]);
    assert_eq!(stamped.lines().count(), 2, "{stamped}");
    assert!(stamped.contains("Z line "), "{stamped}");
    assert!(text(installation, &["logs", task, "--since", "1h"]).starts_with("line 1\n"));
    assert_eq!(text(installation, &["logs", task, "--since", "2200-01-01T00:00:00Z"]), "");
}

fn exec(installation: &Installation, task: &str) {
    let output = run(installation, &["exec", task, "--", image::PROGRAM, "say", "one", "two words"]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "one\ntwo words\n");
    assert_eq!(String::from_utf8_lossy(&output.stderr), "said\n");
    for code in [0, 1, 42, 255] {
        let result =
            run(installation, &["exec", task, "-c", "main", "--", image::PROGRAM, "exit", &code.to_string()]);
        assert_eq!(result.status.code(), Some(code), "{result:?}");
    }
    let mut cat = command(installation);
    cat.args(["exec", "-i", task, "--", image::PROGRAM, "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut cat = cat.spawn_with_timeout().unwrap();
    // Exceeds the pipe buffers, so both directions must flow concurrently.
    let input: Vec<u8> = (0..1_000_000_u32).map(|number| (number % 251) as u8).collect();
    let mut pipe = cat.stdin.take().unwrap();
    let sent = input.clone();
    let writer = std::thread::spawn(move || pipe.write_all(&sent));
    let output = cat.wait_with_output().unwrap();
    writer.join().unwrap().unwrap();
    assert!(output.status.success(), "{}", output.status);
    assert!(output.stdout == input, "received {} of {} bytes", output.stdout.len(), input.len());
    let unknown = failure(installation, &["exec", task, "-c", "nope", "--", "x"]);
    assert!(unknown.contains("nope"), "{unknown}");
    // Docker reports this error on standard output.
    let missing = run(installation, &["exec", task, "--", "/no/such/program"]);
    let output = String::from_utf8_lossy(&[missing.stdout, missing.stderr].concat()).into_owned();
    assert!(!missing.status.success() && output.contains("/no/such/program"), "{output:?}");
}

/// Checks that `logs -f` exits when its task stops.
fn follow_ends_with_task(installation: &Installation) {
    let task =
        only_task(&json(installation, &["run", "--image", &installation.image(), "--", "say", "hello"]));
    let followed = run(installation, &["logs", "-f", &task]);
    assert!(followed.status.success(), "{followed:?}");
    assert_eq!(String::from_utf8_lossy(&followed.stdout), "hello\n");
    assert_eq!(String::from_utf8_lossy(&followed.stderr), "said\n");
}

async fn tasks_logs_and_exec(runtime: Runtime) {
    let installation = Installation::start(Options { agents: 1, masters: 3, ..Options::new(runtime) }).await;
    workload::load_image(&installation);
    tasks(&installation);
    follow_ends_with_task(&installation);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn runs_tasks_with_logs_and_exec() {
    require(&[Need::Oci]);

    tasks_logs_and_exec(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs Docker"]
async fn runs_docker_tasks_with_logs_and_exec() {
    require(&[Need::Docker]);

    tasks_logs_and_exec(Runtime::Docker).await;
}
