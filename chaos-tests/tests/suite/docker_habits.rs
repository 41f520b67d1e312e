//! Tests the commands that follow Docker's: `run`, `service create --image`, `image ls` and `image rm`.

mod documents;

use crate::health::until_output;
use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::terminal::Terminal;
use chaos_tests::{Installation, Options, Runtime, image, processes, wait, workload};
use serde_json::Value;
use std::io::Write;
use std::process::Stdio;

async fn start(runtime: Runtime) -> Installation {
    let installation = Installation::start(Options { masters: 1, agents: 1, ..Options::new(runtime) }).await;
    workload::load_image(&installation);
    installation
}

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

fn assert_contains(output: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| output.contains(part)), "{parts:?} in:\n{output}");
}

/// Writes a document into the scratch directory, and returns its path.
fn save(installation: &Installation, document: &impl ToString) -> String {
    let path = installation.scratch_dir().join("saved");
    std::fs::write(&path, document.to_string()).unwrap();
    path.display().to_string()
}

fn definition(installation: &Installation, name: &str) -> Value {
    json(installation, &["taskdef", "show", name])["task_definition"]["spec"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_is_created_and_updated_without_json() {
    let installation = &start(Runtime::Sim).await;
    let variables = save(installation, &"# A comment\nA=file\nB=file\n");

    let create =
        format!("service create db --image db:1 --env-file {variables} -e B=flag -m 1g --wait -- serve");
    text(installation, &words(&create));
    assert_contains(&failure(installation, &words(&create)), &["barque service update db"]);

    text(installation, &words("service update db --image db:2 -e C=new --env-rm A --wait"));
    let container = &definition(installation, "db:2")["containers"][0];
    assert_eq!(container["image"], "db:2");
    assert_eq!(container["environment"], serde_json::json!({"B": "flag", "C": "new"}));
    assert_eq!((&container["memory_mib"], &container["command"][0]), (&1024.into(), &"serve".into()));

    let mut remove = command(installation);
    let mut terminal = Terminal::start(remove.args(words("service delete db --force")), 200, 24);
    terminal.wait_for_output("service: db").await;
    terminal.press("\n");
    assert_eq!(terminal.wait_for_exit().await, Some(1));
    assert_eq!(json(installation, &words("service inspect db"))["service"]["service"]["status"], "ACTIVE");

    let mut terminal = Terminal::start(&remove, 200, 24);
    terminal.press("y\n");
    assert_eq!(terminal.wait_for_exit().await, Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shown_json_can_be_passed_back() {
    let installation = &start(Runtime::Sim).await;
    let file = save(
        installation,
        &r#"{"family": "web", "containerDefinitions": [{"name": "a", "image": "a", "memory": 8}]}"#,
    );
    text(installation, &["taskdef", "register", &file]);

    save(installation, &json(installation, &words("taskdef show web")));
    text(installation, &["taskdef", "register", &file]);
    assert_eq!(definition(installation, "web:2"), definition(installation, "web:1"));

    text(installation, &words("service create web --taskdef web:1 --count 0 --wait"));
    until_output(installation, &words("service show web"), 0, &["steady state"]).await;
    let mut shown = json(installation, &words("service show web"));
    shown["service"]["service"]["revision"] = 2.into();
    shown["service"]["service"]["deployment_configuration"]["maximum_percent"] = 150.into();
    save(installation, &shown);
    assert_contains(&text(installation, &["service", "update", "web", "--file", &file]), &["web:2"]);
    text(installation, &words("service update web --taskdef web:1"));
    assert_contains(
        &failure(installation, &["service", "update", "web", "--file", &file]),
        &["now at version", "revision: 2 in the file, 1 now"],
    );

    save(
        installation,
        &r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "ecs:*", "Resource": "*"}]}"#,
    );
    text(installation, &["policy", "put", "first", &file]);
    save(installation, &json(installation, &words("policy show first")));
    text(installation, &["policy", "put", "second", &file]);

    text(installation, &words("role create first"));
    save(installation, &json(installation, &words("role show first")));
    text(installation, &["role", "create", "second", "--trust", &file]);

    documents::check_services(installation);
    documents::check_clusters(installation);
    documents::check_identities(installation);
    documents::check_networks(installation);
    documents::check_settings(installation);
    documents::check_aws_settings(installation).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_suggest_the_likely_command() {
    let installation = &start(Runtime::Sim).await;

    text(installation, &words("service create web --image web:1 --wait"));

    let mistyped = "there is no service or task 'wbe'; did you mean 'web'?";
    for (line, expected) in [
        ("run alpine echo hi", "try `barque run --image alpine -- echo hi`"),
        ("service create web nginx", "try `barque service create web --image nginx`"),
        ("run -d --name web nginx", "try `barque service create NAME --image IMAGE`"),
        ("volume rm db", "try `barque volume rm --persistent VOLUME`"),
        ("logs wbe", mistyped),
        ("logs wbe --stored", mistyped),
        ("exec wbe -- sh", mistyped),
        ("cp wbe:/etc/hosts -", mistyped),
        ("port-forward wbe :80", mistyped),
        ("top wbe", mistyped),
        ("task stop wbe", "there is no task 'wbe'"),
        ("instance rm absent", "barque instance ls"),
        ("master show mastre-1", "did you mean 'master-1'?"),
        ("schedule show absent", "barque schedule ls"),
        ("ps", "try `barque task ls`"),
        ("services", "try `barque service ls`"),
        ("describe service web", "try `barque service describe`"),
        ("service logs web", "try `barque logs SERVICE`"),
        ("volume inspect db", "barque volume ls"),
        ("logs db", "barque service ls"),
        ("run nginx:1.27", "barque run --image nginx:1.27"),
        ("run nginx", "--image"),
        ("run --image x -v ./data:/data", "barque cp"),
        ("service create db --image x -v db:/data:exclusive --count 2", "--count 1"),
        ("image rm absent", "barque image ls"),
    ] {
        assert_contains(&failure(installation, &words(line)), &[expected]);
    }

    let task = json(installation, &words("task ls"))["tasks"][0]["task"]["id"].take();
    let task = task.as_str().unwrap();
    text(installation, &["top", task]);
    assert_contains(&failure(installation, &["task", "rm", task]), &["--force"]);
    let removed = json(installation, &["task", "rm", "-f", task]);
    assert_eq!(removed["task"]["task"]["desired_status"], "STOPPED");
    assert_eq!(json(installation, &words("master ls"))["masters"][0]["name"], "master-1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn run_returns_the_output_and_the_exit_code() {
    require(&[Need::Root]);
    let installation = &start(Runtime::Oci).await;
    let line = |rest: &str| format!("run --image {} {rest}", installation.image());

    assert_eq!(run(installation, &words(&line("--wait -- exit 7"))).status.code(), Some(7));
    let said = run(installation, &words(&line("-- say hello")));
    assert_eq!((&said.stdout[..], &said.stderr[..]), (&b"hello\n"[..], &b"said\n"[..]), "{said:?}");
    assert_contains(&text(installation, &words(&line("-e WORD=ahoy -- variable WORD"))), &["ahoy"]);

    text(installation, &words(&line("-v data:/data -- write /data/word kept")));
    assert_contains(&text(installation, &words(&line("-v data:/data:ro -- read /data/word"))), &["kept"]);

    text(installation, &words(&format!("service create web --image {} --count 0", installation.image())));
    assert_contains(&text(installation, &words("run web -a -e WORD=aye -- variable WORD")), &["aye"]);

    let mut attached = command(installation);
    let mut terminal = Terminal::start(attached.args(words(&line("-- serve 80"))), 80, 24);
    terminal.wait_for_output("serving on 80").await;
    terminal.press("\x03");
    assert_eq!(terminal.wait_for_exit().await, Some(130));
    assert_eq!(json(installation, &words("task ls"))["tasks"], serde_json::json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and BusyBox"]
async fn run_takes_input_and_a_terminal() {
    require(&[Need::Root, Need::Programs(&["busybox"])]);
    let installation = &start(Runtime::Oci).await;
    let archive = image::shell_archive(installation.scratch_dir());
    text(installation, &["image", "load", archive.to_str().unwrap()]);
    let name = image::shell_name(installation.scratch_dir());

    let mut piped = command(installation);
    piped
        .args(["run", "-i", "--image", &name, "--entrypoint", "sh"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut piped = piped.spawn_with_timeout().unwrap();
    piped.stdin.take().unwrap().write_all(b"echo $((6 * 7)); exit 5\n").unwrap();
    let output = piped.wait_with_output().unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(5), &b"42\n"[..]));

    // The image has no shell, and its entry point exits at once.
    let said = run(installation, &["run", "-i", "--image", &installation.image(), "--", "say", "hello"]);
    assert_eq!((&said.stdout[..], &said.stderr[..]), (&b"hello\n"[..], &b"said\n"[..]), "{said:?}");
    let missing = failure(installation, &["run", "-i", "--image", "localhost:1/absent"]);
    assert_contains(&missing, &["CannotPullContainerError"]);

    let mut terminal = Terminal::start(
        command(installation).args(["run", "--rm", "-it", "--image", &name, "--entrypoint", "sh"]),
        80,
        24,
    );
    terminal.wait_for_output("# ").await;
    terminal.press("test -t 0 && exit 9\n");
    assert_eq!(terminal.wait_for_exit().await, Some(9));
    assert!(terminal.is_cooked());
    assert_eq!(json(installation, &words("task ls"))["tasks"], serde_json::json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn volume_of_a_service_outlives_an_update() {
    require(&[Need::Root]);
    let installation = &start(Runtime::Oci).await;

    text(
        installation,
        &words(&format!("service create db --image {} -v db:/data --wait", installation.image())),
    );
    text(installation, &words("exec db -- /guest write /data/word kept"));
    text(installation, &words("service update db -e VERSION=2 --wait --timeout 60"));

    assert_contains(&text(installation, &words("exec db -- /guest read /data/word")), &["kept"]);
    assert_contains(&text(installation, &words("service show db")), &["at most 100 %"]);
    assert_contains(&text(installation, &words("volume ls")), &["persistent"]);

    let shown = json(installation, &words("volume show db"));
    text(installation, &["volume", "create", "agent-1", "copy", "--file", &save(installation, &shown)]);
    assert_eq!(json(installation, &words("volume show copy"))["volume"]["labels"], shown["volume"]["labels"]);
    text(installation, &words("volume create agent-1 cache"));
    assert_contains(&text(installation, &words("volume show cache --instance agent-1")), &["shared"]);
    assert_contains(&text(installation, &words("cp db:/data/word -")), &["kept"]);
}

async fn check_images(runtime: Runtime) {
    let installation = &start(runtime).await;
    let loaded = installation.image();
    let archive = image::archive(installation.scratch_dir()).display().to_string();
    let port = installation.ports().extra(0);

    let pushed = text(installation, &["image", "push", &loaded, "--archive", &archive, "--as", "web:1"]);
    let created =
        text(installation, &words(&format!("service create web --image web:1 -p {port}:80 --wait")));
    let url = created.lines().last().unwrap();
    assert_contains(url, &["http://", &format!(":{port}/")]);
    assert_contains(&text(installation, &words("service show web")), &[url]);
    until_output(installation, &words("logs web"), 0, &["serving on 80"]).await;
    assert_eq!(text(installation, &words("exec web -- /guest say hello")), "hello\n");

    assert_contains(&text(installation, &words("image ls")), &[&loaded, pushed.trim(), "registry, agent-1"]);
    assert_contains(&failure(installation, &words("image rm web:1")), &["service:web", "--force"]);

    let file = save(installation, &json(installation, &words("service show web")));
    text(installation, &["service", "create", "copy", "--file", &file]);
    text(installation, &words("service rm web --force --wait"));
    assert_contains(&text(installation, &words("lb ls")), &["web"]);
    text(installation, &words("service rm copy --force --wait"));

    // A service in another cluster needs the image too, although it has no task.
    text(installation, &words("cluster create other"));
    text(installation, &words("service create idle --image web:1 --count 0 --cluster other"));
    assert_contains(
        &failure(installation, &words("image rm web:1")),
        &["the service idle in the cluster other"],
    );
    text(installation, &words("service rm idle --cluster other --wait"));

    // Deleting the last tag deletes the manifest that the digest names.
    let digest = json(installation, &words("image show web:1"))["images"][pushed.trim()]["digest"].take();
    let by_digest = format!("{}@{}", pushed.trim().strip_suffix(":1").unwrap(), digest.as_str().unwrap());
    text(installation, &words(&format!("service create pinned --image {by_digest} --count 0")));
    assert_contains(&failure(installation, &words("image rm web:1")), &["the service pinned", &by_digest]);
    text(installation, &words("service rm pinned --wait"));

    text(installation, &["image", "rm", &loaded]);
    assert!(!text(installation, &words("image ls")).contains(&loaded));
    if runtime == Runtime::Oci {
        // Docker keeps the image of a stopped container.
        text(installation, &words("image rm web:1"));
        assert!(!text(installation, &words("image ls")).contains("web:1"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn pushed_image_is_served_listed_and_deleted() {
    require(&[Need::Root]);

    check_images(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs Docker"]
async fn pushed_image_is_served_listed_and_deleted_with_docker() {
    require(&[Need::Docker]);

    check_images(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn attached_docker_container_ends_with_its_agent() {
    require(&[Need::Docker]);
    let installation = &start(Runtime::Docker).await;

    let mut attached = command(installation);
    attached.args(["run", "-i", "--image", &installation.image()]).stdin(Stdio::null());
    let mut client = attached.spawn().unwrap();
    until_output(installation, &words("task ls"), 0, &["RUNNING"]).await;

    // The suspended client cannot stop the task.
    let process = processes::Process::find(client.id().cast_signed()).unwrap();
    process.signal(nix::sys::signal::Signal::SIGSTOP);
    processes::kill_now(installation.agent("agent-1").pid);
    client.kill().unwrap();
    client.wait().unwrap();

    wait::until_true("the container has ended", async || installation.containers().is_empty()).await;
}
