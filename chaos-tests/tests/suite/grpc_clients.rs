//! Runs the client libraries, their examples, `grpcurl` and `buf` against masters with TLS.

use barque_proto::control::v1::RegisterTaskDefinitionRequest;
use barque_proto::types::v1::{MountPoint, Volume, volume};
use chaos_tests::api::{self, Api};
use chaos_tests::command_line::{command, json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::MasterEntry;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, binary, processes, python, workload};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto/examples");

/// A running example, which is killed on drop.
struct Example {
    child: Child,
    output: PathBuf,
}

impl Example {
    fn start(installation: &Installation, language: &str, name: &str, arguments: &[&str]) -> Self {
        let mut command =
            Command::new(if language == "rust" { binary::example(name) } else { python::program().into() });
        if language == "python" {
            command.args(["-B", &format!("{EXAMPLES}/python/{name}.py")]);
        }
        let file = installation.file();
        command.env("BARQUE_ENDPOINT", file.grpc.join(","));
        // One example authenticates with a certificate, and the other with an access key.
        if name == "scheduler" {
            command.env("BARQUE_IDENTITY", file.identity.unwrap());
        } else {
            let aws = python::command(&file, &file.aws);
            command.envs(aws.get_envs().filter_map(|(name, value)| Some((name, value?))));
        }

        Self::spawn(installation, &format!("{language}-{name}"), command.args(arguments))
    }

    fn spawn(installation: &Installation, name: &str, command: &mut Command) -> Self {
        let output = installation.scratch_dir().join(format!("{name}.txt"));
        let log = File::create(&output).unwrap();
        command.stdout(log.try_clone().unwrap()).stderr(log);
        Self { child: command.spawn_with_timeout().unwrap(), output }
    }

    /// Waits until `find` returns a value for the output.
    async fn wait_for<T>(&self, description: &str, find: impl Fn(&str) -> Option<T>) -> T {
        wait::until(&format!("{} {description}", self.output.display()), TIMEOUT, async || {
            let output = fs::read_to_string(&self.output).unwrap();
            find(&output).ok_or(output)
        })
        .await
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until a scheduler runs four tasks on three instances, none of them `except`. Returns one of them.
async fn wait_for_spread(installation: &Installation, scheduler: &str, except: &str) -> String {
    wait::until(&format!("the {scheduler} scheduler runs four tasks"), TIMEOUT, async || {
        let listed = json(installation, &["task", "ls"]);
        let tasks = listed["tasks"].as_array().unwrap().iter().map(|view| &view["task"]);
        let mut by_instance: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for task in tasks.filter(|task| task["started_by"] == scheduler && task["id"] != except) {
            by_instance
                .entry(task["instance"].as_str().unwrap())
                .or_default()
                .push(task["id"].as_str().unwrap());
        }
        let ids: Vec<&str> = by_instance.values().flatten().copied().collect();
        if (by_instance.len(), ids.len()) == (3, 4) {
            Ok(ids[0].to_owned())
        } else {
            Err(format!("{by_instance:?}"))
        }
    })
    .await
}

/// Runs all examples while `fail` disables the first master, to which they connect.
async fn check_examples(fail: impl FnOnce(&Installation, &MasterEntry)) {
    require(&[Need::Python("barque")]);

    let options = Options::new(Runtime::Sim).with_tls().with_switch().no_restart();
    let installation = &Installation::start(options).await;
    workload::register_web(installation, "web", "1").await;
    let mut running = Vec::new();
    for language in &["rust", "python"] {
        let runner = Example::start(installation, language, "run_task", &["web"]);
        running.push((
            language,
            runner,
            Example::start(installation, language, "scheduler", &[language, "web", "4"]),
        ));
    }
    for (language, runner, _) in &running {
        runner.wait_for("reports RUNNING", |output| output.contains(" RUNNING").then_some(())).await;
        wait_for_spread(installation, language, "").await;
    }

    let events = Example::spawn(installation, "events", command(installation).args(["events", "--follow"]));
    events.wait_for("prints past events", |output| output.contains("web:1").then_some(())).await;

    let first = installation.file().masters.remove(0);
    fail(installation, &first);
    for (language, runner, _) in &mut running {
        // The examples can learn of these stops only through their resumed watches.
        let stopped = wait_for_spread(installation, language, "").await;
        text(installation, &["task", "stop", &stopped]);
        wait_for_spread(installation, language, &stopped).await;
        let id =
            |output: &str| output.lines().find_map(|line| line.strip_suffix(" RUNNING")).map(str::to_owned);
        let task = runner.wait_for("reports its task", id).await;
        text(installation, &["task", "stop", &task]);
        runner.wait_for("reports STOPPED", |output| output.contains(" STOPPED").then_some(())).await;
        assert!(runner.child.wait().unwrap().success());
    }

    text(installation, &["cluster", "create", "after-failover"]);
    events.wait_for("follows another master", |output| output.contains("after-failover").then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs Python packages"]
async fn examples_resume_when_their_master_is_killed() {
    check_examples(|_, master| processes::kill_now(master.pid)).await;
}

/// The master keeps its client connections, so only it can end their watches.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn examples_resume_when_their_master_loses_quorum() {
    check_examples(|installation, master| {
        let others: Vec<String> =
            installation.file().masters.into_iter().skip(1).map(|master| master.name).collect();
        installation.switch().partition(&[&master.name], &others);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs grpcurl"]
async fn grpcurl_uses_reflection() {
    require(&[Need::Programs(&["grpcurl"])]);

    let installation =
        Installation::start(Options { masters: 1, ..Options::without_agents().with_tls() }).await;
    api::leader(&installation).await;
    let leader = Api::first(&installation).status().await.unwrap().leader;
    let file = installation.file();
    let readme = fs::read_to_string(format!("{EXAMPLES}/README.md")).unwrap();
    let block =
        readme.split("```").find(|block| block.starts_with("sh\n") && block.contains("grpcurl")).unwrap();
    let mut shell = Command::new("bash");
    shell.env("BARQUE_ENDPOINT", file.grpc.join(",")).env("BARQUE_IDENTITY", file.identity.unwrap());
    let output = shell.args(["-ec", &block["sh\n".len()..]]).output_with_timeout().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}{}", String::from_utf8_lossy(&output.stderr));
    for expected in [
        "barque.control.v1.WatchService\n",
        "rpc RunTask",
        "\"SERVING\"",
        &format!("\"leader\": \"{leader}\""),
    ] {
        assert!(printed.contains(expected), "{expected} is missing from:\n{printed}");
    }
}

#[test]
#[ignore = "ci: needs buf and protoc-gen-go"]
fn buf_accepts_the_protocol_and_generates_go() {
    require(&[Need::Programs(&["buf", "protoc-gen-go"])]);

    let dir = tempfile::tempdir().unwrap();
    let template = r#"{"version": "v2", "plugins": [{"local": "protoc-gen-go", "out": "."}]}"#;
    for arguments in
        [&["lint"][..], &["generate", "--template", template, "--output", dir.path().to_str().unwrap()]]
    {
        let output =
            Command::new("buf").args(arguments).current_dir(format!("{EXAMPLES}/..")).output_with_timeout();
        assert!(output.as_ref().unwrap().status.success(), "{output:?}");
    }
    assert!(dir.path().join("barque/control/v1/control.pb.go").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and Python packages"]
async fn task_calls_the_api_with_its_role() {
    require(&[Need::Root, Need::Python("barque")]);

    let options =
        Options { masters: 1, agents: 1, mounts_python: true, ..Options::new(Runtime::Oci).with_tls() };
    let installation = &Installation::start(options).await;
    let api = &Api::first(installation);
    workload::load_image(installation);

    workload::create_role(api, "client", &["barque:Watch", "ecs:ListTasks", "ecs:DescribeTasks"]).await;
    let mut spec = workload::definition(&installation.image(), "client", &["serve", "80"]);
    spec.task_role_arn = "arn:aws:iam::000000000000:role/client".into();
    spec.containers[0].memory_mib = Some(512);
    let (program, directories) = python::for_containers();
    for (number, (path, container_path)) in directories.into_iter().enumerate() {
        let name = format!("python-{number}");
        let mount = MountPoint { source_volume: name.clone(), container_path, read_only: Some(true) };
        spec.containers[0].mount_points.push(mount);
        spec.volumes.push(Volume { name, source: Some(volume::Source::HostPath(path)) });
    }
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();

    let started = json(installation, &["run", "client", "--wait"]);
    let task = started["tasks"][0]["task"]["id"].as_str().unwrap();
    let script = include_str!("../../python/grpc_client_in_task.py");
    text(installation, &["exec", task, "--", &program, "-c", script, task]);
}
