//! Runs the example clients in `proto/examples`, and `grpcurl`, against masters with TLS.

use chaos_tests::api::{self, Api};
use chaos_tests::command_line::{json, text};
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
        command.env("BARQUE_ENDPOINT", file.grpc.join(",")).env("BARQUE_IDENTITY", file.identity.unwrap());
        let output = installation.scratch_dir().join(format!("{language}-{name}.txt"));
        let log = File::create(&output).unwrap();
        command.args(arguments).stdout(log.try_clone().unwrap()).stderr(log);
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

    /// Waits until the example has opened a watch on a master other than `failed`.
    async fn wait_for_failover(&self, failed: &MasterEntry) {
        self.wait_for("watches on another master", |output| {
            let (_, connection) = output.rsplit_once("connected to ")?;
            (!connection.starts_with(&failed.grpc) && connection.contains("watching after")).then_some(())
        })
        .await;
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
    require(&[Need::Python("grpc_tools, grpc_health")]);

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

    let first = installation.file().masters.remove(0);
    fail(installation, &first);
    for (language, runner, scheduler) in &mut running {
        runner.wait_for_failover(&first).await;
        scheduler.wait_for_failover(&first).await;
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
