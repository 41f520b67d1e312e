//! The commands for people, on real containers.

use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::in_time::InTime;
use chaos_tests::{Installation, Options, Runtime, image, need, workload};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

/// The only task in an answer such as that of `barque run -o json`.
fn only_task(answer: &Value) -> String {
    assert_eq!(answer["tasks"].as_array().map(Vec::len), Some(1), "{answer}");
    answer["tasks"][0]["task"]["id"].as_str().unwrap().to_owned()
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
async fn people_see_and_change_clusters_instances_definitions_and_services() {
    let installation = Installation::start(Options::new(need::best_runtime())).await;
    let on = &installation;
    workload::load_image(on);

    let status = json(on, &["status"]);
    let masters: Vec<String> = on.file().masters.into_iter().map(|master| master.name).collect();
    assert!(masters.iter().any(|name| status["leader"] == **name), "{status}");
    assert_eq!(
        (&status["connected_instance_count"], &status["cluster_count"]),
        (&3.into(), &1.into()),
        "{status}"
    );
    let people = text(on, &["status"]);
    assert!(
        people.contains("leader") && people.contains("3 (3 connected)") && people.contains("us-east-1b"),
        "{people}"
    );
    assert_eq!(json(on, &["status", "--stale"])["leader"], status["leader"]);

    clusters(on);
    instances(on);
    definitions(on);
    services(on);
    mistakes(on);
}

fn clusters(on: &Installation) {
    let made = json(on, &["cluster", "create", "blue"]);
    assert_eq!(made["cluster"]["cluster"]["name"], "blue", "{made}");
    let listed = text(on, &["cluster", "ls"]);
    assert!(listed.contains("blue") && listed.contains("default"), "{listed}");
    assert!(text(on, &["cluster", "show", "blue"]).contains("ACTIVE"));
    text(on, &["cluster", "rm", "blue"]);
    assert!(!text(on, &["cluster", "ls"]).contains("blue"));
}

fn instances(on: &Installation) {
    let listed = json(on, &["instance", "ls"]);
    assert_eq!(listed["instances"].as_array().map(Vec::len), Some(3), "{listed}");
    let one = json(on, &["instance", "ls", "--filter", "attribute:ecs.availability-zone == us-east-1b"]);
    assert_eq!(one["instances"][0]["instance"]["name"], "agent-2", "{one}");
    assert!(text(on, &["instance", "show", "agent-2"]).contains("us-east-1b"));
    assert_eq!(json(on, &["instance", "drain", "agent-2"])["instance"]["instance"]["status"], "DRAINING");
    assert_eq!(json(on, &["instance", "activate", "agent-2"])["instance"]["instance"]["status"], "ACTIVE");
}

fn definitions(on: &Installation) {
    let file = write_definition(on, "web");
    for revision in 1..=2 {
        let made = json(on, &["taskdef", "register", &file]);
        assert_eq!(made["task_definition"]["revision"], revision, "{made}");
    }
    let listed = text(on, &["taskdef", "ls", "--family", "web"]);
    assert!(listed.contains("web:1") && listed.contains("web:2"), "{listed}");
    assert!(text(on, &["taskdef", "show", "web"]).contains("dynamic->80"));
    text(on, &["taskdef", "deregister", "web:1"]);
    assert!(!text(on, &["taskdef", "ls"]).contains("web:1"));
    assert!(text(on, &["taskdef", "ls", "--inactive"]).contains("web:1"));
}

fn services(on: &Installation) {
    let create = ["service", "create", "web", "--taskdef", "web", "--count", "3", "--wait"];
    let arguments = [&create[..], &["--strategy", "spread:attribute:ecs.availability-zone"]].concat();
    let made = json(on, &arguments);
    assert_eq!(made["service"]["running_count"], 3, "{made}");
    assert!(text(on, &["service", "ls"]).contains("web:2"));
    let tasks = json(on, &["task", "ls", "--service", "web"]);
    assert_eq!(tasks["tasks"].as_array().map(Vec::len), Some(3), "{tasks}");
    // A deployment replaces them all.
    text(on, &["service", "update", "web", "--force", "--count", "2", "--wait"]);
    let after = json(on, &["task", "ls", "--service", "web"]);
    assert_eq!(after["tasks"].as_array().map(Vec::len), Some(2), "{after}");
    let shown = text(on, &["service", "show", "web"]);
    assert!(shown.contains("has reached a steady state"), "{shown}");
    assert!(failure(on, &["service", "rm", "web"]).contains("force"), "it runs tasks");
    text(on, &["service", "rm", "web", "--force", "--wait"]);
    let left = json(on, &["task", "ls", "--service", "web"]);
    assert_eq!(left["tasks"].as_array().map(Vec::len), Some(0), "{left}");
    history(on);
}

/// What was, after it is gone.
fn history(on: &Installation) {
    let stopped = text(on, &["task", "ls", "--stopped", "--since", "1h", "--service", "web"]);
    assert!(stopped.lines().count() > 5, "three tasks, then two others: {stopped}");
    let told = text(on, &["events", "web", "--since", "1h"]);
    for expected in
        ["was created", "was placed on agent-", "is RUNNING on agent-", "has stopped", "steady state"]
    {
        assert!(told.contains(expected), "{expected}: {told}");
    }
    assert_eq!(text(on, &["events", "-n", "1"]).lines().count(), 1);
    assert!(text(on, &["events", "agent-2", "--since", "1h"]).contains("was changed: DRAINING"));
}

/// What goes wrong is said in words, with what to do next.
fn mistakes(on: &Installation) {
    for (arguments, expected) in [
        (&["task", "ls", "--cluster", "nope"][..], "barque cluster ls"),
        (&["service", "show", "nope"], "barque service ls"),
        (&["run", "nope"], "barque taskdef ls"),
        (&["taskdef", "show", "nope"], "barque taskdef ls"),
        (&["taskdef", "register", "/does/not/exist"], "/does/not/exist"),
        (&["task", "show", "0123456789abcdef0123456789abcdef"], "barque task ls"),
        (&["instance", "show", "nope"], "barque instance ls"),
        (&["image", "load", "/does/not/exist"], "/does/not/exist"),
        (
            &["image", "load", "/dev/null"],
            if on.runtime().is_real() { "archive" } else { "does not support loading images" },
        ),
        (&["run", "--image", &on.image(), "--port", "http"], "is not a port"),
    ] {
        let said = failure(on, arguments);
        assert!(said.starts_with("barque: ") && said.contains(expected), "{arguments:?}: {said}");
        assert!(!said.contains("panicked"), "{arguments:?}: {said}");
    }
    let nobody = command(on).args(["status", "--endpoint", "http://127.0.0.1:9"]).output_in_time().unwrap();
    let said = String::from_utf8_lossy(&nobody.stderr);
    assert!(!nobody.status.success() && said.contains("barque dev") && said.contains("--endpoint"), "{said}");
    // The first address that answers is taken.
    let second = format!("http://127.0.0.1:9,{}", on.file().grpc[1]);
    assert!(command(on).args(["status", "--endpoint", &second]).output_in_time().unwrap().status.success());
    assert!(text(on, &["completions", "bash"]).contains("barque"));
}

fn tasks(on: &Installation) {
    let answer = json(on, &["run", "--image", &on.image(), "--port", "80", "--wait", "--", "count"]);
    let task = only_task(&answer);
    let short = &task[..8];
    assert_eq!(answer["tasks"][0]["task"]["last_status"], "RUNNING", "{answer}");
    assert!(text(on, &["task", "show", short]).contains("RUNNING"));
    assert!(text(on, &["task", "ls"]).contains(short));

    logs(on, &task);
    exec(on, &task);

    let stopped = json(on, &["task", "stop", short, "--reason", "enough", "--wait"]);
    let stopped = &stopped["task"]["task"];
    assert_eq!(
        (&stopped["stop_code"], &stopped["stopped_reason"]),
        (&"UserInitiated".into(), &"enough".into())
    );
    assert_eq!(stopped["containers"][0]["exit_code"], 0, "{stopped}");
    assert!(text(on, &["task", "ls", "--stopped"]).contains(short));
    let logged = text(on, &["logs", short, "--tail", "1"]);
    assert_eq!(logged, "stopping\n", "the log outlives its container");
    let ended = run(on, &["exec", short, "--", image::PROGRAM, "exit"]);
    assert!(!ended.status.success());

    // A task that ends before it runs is no success of --wait.
    let said = failure(on, &["run", "--image", "barque/no-such-image:1", "--wait"]);
    assert!(said.contains("CannotPullContainerError"), "{said}");
}

fn logs(on: &Installation, task: &str) {
    let mut follow = command(on).args(["logs", "-f", task]).stdout(Stdio::piped()).spawn_in_time().unwrap();
    let lines = BufReader::new(follow.stdout.take().unwrap()).lines().map(Result::unwrap);
    let first: Vec<String> = lines.take(20).collect();
    let expected: Vec<String> = (1..=20).map(|number| format!("line {number}")).collect();
    assert_eq!(first, expected, "every line once, in order, as they are written");
    follow.kill().unwrap();
    follow.wait().unwrap();
    let stamped = text(on, &["logs", task, "--tail", "2", "--timestamps"]);
    assert_eq!(stamped.lines().count(), 2, "{stamped}");
    assert!(stamped.contains("Z line "), "{stamped}");
    assert!(text(on, &["logs", task, "--since", "1h"]).starts_with("line 1\n"));
    assert_eq!(text(on, &["logs", task, "--since", "2200-01-01T00:00:00Z"]), "");
}

fn exec(on: &Installation, task: &str) {
    let said = run(on, &["exec", task, "--", image::PROGRAM, "say", "one", "two words"]);
    assert!(said.status.success(), "{said:?}");
    assert_eq!(String::from_utf8_lossy(&said.stdout), "one\ntwo words\n");
    assert_eq!(String::from_utf8_lossy(&said.stderr), "said\n");
    for code in [0, 1, 42, 255] {
        let ended = run(on, &["exec", task, "-c", "main", "--", image::PROGRAM, "exit", &code.to_string()]);
        assert_eq!(ended.status.code(), Some(code), "{ended:?}");
    }
    let mut cat = command(on);
    cat.args(["exec", "-i", task, "--", image::PROGRAM, "cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut cat = cat.spawn_in_time().unwrap();
    // More than pipes hold, so that both directions must flow at once.
    let input: Vec<u8> = (0..1_000_000_u32).map(|number| (number % 251) as u8).collect();
    let mut pipe = cat.stdin.take().unwrap();
    let sent = input.clone();
    let writer = std::thread::spawn(move || pipe.write_all(&sent));
    let output = cat.wait_with_output().unwrap();
    writer.join().unwrap().unwrap();
    assert!(output.status.success(), "{}", output.status);
    assert!(output.stdout == input, "{} bytes came back of {}", output.stdout.len(), input.len());
    let unknown = failure(on, &["exec", task, "-c", "nope", "--", "x"]);
    assert!(unknown.contains("nope"), "{unknown}");
    // An Engine says so on standard output.
    let missing = run(on, &["exec", task, "--", "/no/such/program"]);
    let said = String::from_utf8_lossy(&[missing.stdout, missing.stderr].concat()).into_owned();
    assert!(!missing.status.success() && said.contains("/no/such/program"), "{said:?}");
}

/// `logs -f` ends by itself with its task.
fn following_ends(on: &Installation) {
    let task = only_task(&json(on, &["run", "--image", &on.image(), "--", "say", "hello"]));
    let followed = run(on, &["logs", "-f", &task]);
    assert!(followed.status.success(), "{followed:?}");
    assert_eq!(String::from_utf8_lossy(&followed.stdout), "hello\n");
    assert_eq!(String::from_utf8_lossy(&followed.stderr), "said\n");
}

async fn tasks_logs_and_exec(runtime: Runtime) {
    let installation = Installation::start(Options { agents: 1, masters: 3, ..Options::new(runtime) }).await;
    workload::load_image(&installation);
    tasks(&installation);
    following_ends(&installation);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_run_are_read_and_entered() {
    if need::oci() {
        tasks_logs_and_exec(Runtime::Oci).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_of_docker_run_are_read_and_entered() {
    if need::docker() {
        tasks_logs_and_exec(Runtime::Docker).await;
    }
}
