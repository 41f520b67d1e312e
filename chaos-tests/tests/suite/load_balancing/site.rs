//! An installation with the published service `web`.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, TaskView};
use barque_proto::types::v1::TaskDefinitionSpec;
use chaos_tests::api::Api;
use chaos_tests::command_line::{json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::load::Load;
use chaos_tests::need::Need;
use chaos_tests::processes::{self, Process};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, workload};
use std::collections::BTreeSet;
use std::process::Command;

pub(super) struct Site {
    pub(super) installation: Installation,
    pub(super) api: Api,
    pub(super) url: String,
    network_mode: &'static str,
}

/// The clients that send requests to a site.
pub(super) const CLIENTS: Need = Need::Programs(&["wrk", "curl"]);

/// Returns the name of an ELBv2 operation.
pub(super) fn elb(operation: &str) -> String {
    format!("elasticloadbalancing@2015-12-01:{operation}")
}

/// Returns the body of a successful response.
pub(super) fn fetch(url: &str) -> anyhow::Result<String> {
    let output = Command::new("curl").args(["-sSf", "--noproxy", "*", url]).output_with_timeout()?;
    anyhow::ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

impl Site {
    /// Creates the service with version 1 and further `arguments`, and waits until it serves.
    pub(super) async fn start(options: Options, network_mode: &'static str, arguments: &[&str]) -> Self {
        let installation = Installation::start(options).await;
        Self::start_on(installation, network_mode, arguments).await
    }

    pub(super) async fn start_on(
        installation: Installation,
        network_mode: &'static str,
        arguments: &[&str],
    ) -> Self {
        workload::load_image(&installation);
        let mut site =
            Self { api: Api::first(&installation), installation, url: String::new(), network_mode };
        site.register(site.definition("web", "1")).await;
        let ports = format!("{}:{}", site.port(), workload::PORT);
        let create = ["service", "create", "web", "--taskdef", "web", "--publish", &ports, "--wait"];
        site.url = site.run(&[&create, arguments].concat()).lines().last().unwrap().to_owned();
        assert!(site.url.ends_with(&format!(".elb.localhost:{}/", site.port())), "{}", site.url);
        site.steady().await;
        assert!(fetch(&site.url).unwrap().contains("version 1"));
        site
    }

    fn port(&self) -> u16 {
        self.installation.ports().extra(0)
    }

    pub(super) fn run(&self, arguments: &[&str]) -> String {
        text(&self.installation, arguments)
    }

    pub(super) async fn load(&self) -> Load {
        Load::start(self.installation.scratch_dir(), self.port()).await
    }

    pub(super) fn definition(&self, family: &str, version: &str) -> TaskDefinitionSpec {
        let command = ["web", &workload::PORT.to_string(), version];
        let spec = workload::definition(&self.installation.image(), family, &command);
        TaskDefinitionSpec { network_mode: self.network_mode.into(), ..spec }
    }

    pub(super) async fn register(&self, spec: TaskDefinitionSpec) {
        let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
        self.api.task_definitions().register_task_definition(request).await.unwrap();
    }

    /// Starts the deployment of a new version.
    pub(super) async fn deploy(&self, version: &str, arguments: &[&str]) {
        self.register(self.definition("web", version)).await;
        self.run(&[&["service", "update", "web", "--taskdef", "web"], arguments].concat());
    }

    /// Waits until the service has one deployment, all its tasks are healthy targets, and all others have stopped.
    pub(super) async fn steady(&self) -> Vec<TaskView> {
        let desired =
            async || anyhow::Ok(self.api.service("web").await?.service.unwrap_or_default().desired_count);
        let count = wait::until("the service is readable", TIMEOUT, desired).await;
        wait::until("only the service's current tasks run and are targets", TIMEOUT, async || {
            let tasks = workload::steady(&self.api, "web", count).await;
            let stopping = self.api.tasks_of("web", "STOPPED").await?;
            let is_stopped = |task: &TaskView| workload::last_status(task) == "STOPPED" || !task.connected;
            anyhow::ensure!(stopping.iter().all(is_stopped), "tasks are still stopping");
            let shown = json(&self.installation, &["lb", "show", "web"]);
            let states: Vec<_> = shown["targets"].as_array().unwrap().iter().map(|it| &it["state"]).collect();
            // The tasks of a disconnected instance remain targets.
            let lost =
                self.api.tasks_of("web", "RUNNING").await?.iter().filter(|task| !task.connected).count();
            let count_of = |state: &str| states.iter().filter(|it| **it == state).count();
            let counts = (count_of("healthy"), count_of("unhealthy"), states.len());
            anyhow::ensure!(counts == (tasks.len(), lost, tasks.len() + lost), "{}", shown["targets"]);
            Ok(tasks)
        })
        .await
    }

    /// Waits until a sample of responses comes from exactly these versions.
    pub(super) async fn wait_for_versions(&self, load: &Load, expected: &[&str]) {
        wait::until(&format!("the versions {expected:?} respond"), TIMEOUT, async || {
            let responses = load.flows().await;
            let versions: BTreeSet<&str> =
                responses.iter().filter_map(|it| it.body.rsplit(' ').next()).collect();
            if versions.iter().eq(expected) { Ok(()) } else { Err(format!("{versions:?}")) }
        })
        .await;
    }

    /// Returns the proxy processes of an agent.
    pub(super) fn proxies(&self, agent: &str) -> BTreeSet<Process> {
        let mut found = processes::mentioning(&self.installation.agent(agent).data_dir);
        found.retain(|process| {
            // A proxy's broker has the same command line.
            let name = std::fs::read_to_string(format!("/proc/{}/comm", process.pid)).unwrap_or_default();
            name.trim() != "barque-broker"
                && processes::command_line(process.pid).get(1).is_some_and(|command| command == "proxy")
        });
        found
    }
}
