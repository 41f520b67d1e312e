//! `barque dev` with default settings and one of the two runtimes.

use crate::control::{Control, small_container};
use crate::engine::{init_pids, labelled};
use crate::options::BenchOptions;
use crate::peers::Masters;
use crate::processes::{children, shims, signal};
use crate::start::{IMAGE, prepare};
use crate::subprocess::run_command;
use anyhow::Context;
use barque_proto::control::v1::CreateServiceRequest;
use barque_proto::types::v1::{ContainerDefinition, DeploymentConfiguration, LinuxParameters};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::path::PathBuf;
use tokio::time::Instant;
use tonic::Status;

pub(super) const FAMILY: &str = "bench";

pub(super) struct Installation {
    pub(super) masters: Masters,
    agents: u32,
    pub(super) control: Control,
    runtime: &'static str,
}

impl Installation {
    pub(super) async fn start(
        options: &BenchOptions,
        runtime: &'static str,
        agents: u32,
    ) -> anyhow::Result<Self> {
        Self::start_binary(options.program.clone(), runtime, agents).await
    }

    pub(super) async fn start_binary(
        program: Option<PathBuf>,
        runtime: &'static str,
        agents: u32,
    ) -> anyhow::Result<Self> {
        let arguments = ["--agents", &agents.to_string(), "--runtime", runtime];
        let masters = Masters::start_with(program, &arguments).await?;
        if runtime == "oci" {
            prepare(masters.directory())?;
        }
        let control = Control::connect(&masters.addresses()).await?;
        // An init process, so that the container exits on `SIGTERM`.
        let linux = LinuxParameters { init_process_enabled: Some(true), ..LinuxParameters::default() };
        let container = ContainerDefinition { linux_parameters: Some(linux), ..small_container(IMAGE) };
        control.register(FAMILY, "host", container).await?;
        Ok(Self { masters, agents, control, runtime })
    }

    pub(super) async fn create(&self, name: &str, count: u32) -> anyhow::Result<()> {
        // Replace one task at a time, as Swarm does.
        let deployment = DeploymentConfiguration {
            minimum_healthy_percent: Some(90),
            maximum_percent: Some(100),
            ..DeploymentConfiguration::default()
        };
        let request = CreateServiceRequest {
            name: name.to_owned(),
            task_definition: FAMILY.to_owned(),
            desired_count: count,
            deployment_configuration: Some(deployment),
            ..CreateServiceRequest::default()
        };
        self.control.create_service(request).await
    }

    pub(super) async fn running(&self, name: &str) -> Result<BTreeSet<String>, Status> {
        let tasks = self.control.tasks(name, "RUNNING").await?.into_iter();
        let tasks = tasks.filter(|view| view.connected).filter_map(|view| view.task);
        Ok(tasks.filter(|task| task.last_status == "RUNNING").map(|task| task.id).collect())
    }

    pub(super) async fn kill_one(&self, name: &str) -> anyhow::Result<Instant> {
        let running = self.running(name).await.map_err(crate::control::status_message)?;
        let task = running.first().context("no task is running")?;
        let pids = if self.runtime == "oci" {
            // A container's init process is a child of its shim.
            let shims = shims(self.masters.directory()).into_iter();
            // A shim's standard error is a log file in its task directory.
            let is_of_task = |pid: &u32| {
                let log = std::fs::read_link(format!("/proc/{pid}/fd/2"));
                log.is_ok_and(|log| log.to_string_lossy().contains(task))
            };
            shims.map(|(pid, _)| pid).filter(is_of_task).flat_map(children).collect()
        } else {
            init_pids(task).await?
        };
        let killed_at = Instant::now();
        pids.into_iter().try_for_each(|pid| signal(pid, Signal::SIGKILL))?;
        Ok(killed_at)
    }

    /// Stops the installation and removes its Docker containers, which the agent would otherwise keep for
    /// debugging.
    pub(super) async fn stop(self) -> anyhow::Result<()> {
        let owners = self.masters.directory().join("agents");
        self.masters.stop().await?;
        if self.runtime != "docker" {
            return Ok(());
        }
        let mut exited = Vec::new();
        for agent in 1..=self.agents {
            exited
                .extend(labelled("dev.barque.owner", &format!("{}/agent-{agent}", owners.display())).await?);
        }
        let mut arguments = vec!["rm", "--force"];
        arguments.extend(exited.iter().map(String::as_str));
        if exited.is_empty() { Ok(()) } else { run_command("docker", &arguments).await }
    }
}
