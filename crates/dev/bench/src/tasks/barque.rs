//! `barque dev` as it begins by itself, with one of the two runtimes.

use crate::control::{Control, small};
use crate::engine::{first_process, labelled};
use crate::options::Wanted;
use crate::peers::Masters;
use crate::processes::{children, shims, signal};
use crate::start::{IMAGE, prepare};
use crate::subprocess::said;
use anyhow::Context;
use barque_proto::control::v1::CreateServiceRequest;
use barque_proto::types::v1::{ContainerDefinition, DeploymentConfiguration, LinuxParameters};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use tokio::time::Instant;
use tonic::Status;

const FAMILY: &str = "bench";

pub(super) struct Installation {
    pub(super) masters: Masters,
    agents: u32,
    pub(super) control: Control,
    runtime: &'static str,
}

impl Installation {
    pub(super) async fn start(wanted: &Wanted, runtime: &'static str, agents: u32) -> anyhow::Result<Self> {
        let arguments = ["--agents", &agents.to_string(), "--runtime", runtime];
        let masters = Masters::start_with(wanted.program.clone(), &arguments).await?;
        if runtime == "oci" {
            prepare(masters.directory())?;
        }
        let control = Control::connect(&masters.addresses()).await?;
        // A first process that ends when it is told to.
        let linux = LinuxParameters { init_process_enabled: Some(true), ..LinuxParameters::default() };
        let container = ContainerDefinition { linux_parameters: Some(linux), ..small(IMAGE) };
        control.register(FAMILY, "host", container).await?;
        Ok(Self { masters, agents, control, runtime })
    }

    pub(super) async fn create(&self, name: &str, count: u32) -> anyhow::Result<()> {
        // One after the other, as Swarm does it.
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
        let running = self.running(name).await.map_err(crate::control::said)?;
        let task = running.first().context("no task runs")?;
        let pids = if self.runtime == "oci" {
            // The first process of a container is its shim's child.
            let shims = shims(self.masters.directory()).into_iter();
            // A shim's standard error is a log file in its task directory.
            let is_of_task = |pid: &u32| {
                let log = std::fs::read_link(format!("/proc/{pid}/fd/2"));
                log.is_ok_and(|log| log.to_string_lossy().contains(task))
            };
            shims.map(|(pid, _)| pid).filter(is_of_task).flat_map(children).collect()
        } else {
            first_process(task).await?
        };
        let begun = Instant::now();
        pids.into_iter().try_for_each(|pid| signal(pid, Signal::SIGKILL))?;
        Ok(begun)
    }

    /// Ends it with its containers. Those of an Engine stay, for who wants to know why they ended: nobody does here.
    pub(super) async fn stop(self) -> anyhow::Result<()> {
        let owners = self.masters.directory().join("agents");
        self.masters.stop().await?;
        if self.runtime != "docker" {
            return Ok(());
        }
        let mut ended = Vec::new();
        for agent in 1..=self.agents {
            ended.extend(labelled("dev.barque.owner", &format!("{}/agent-{agent}", owners.display())).await?);
        }
        let mut arguments = vec!["rm", "--force"];
        arguments.extend(ended.iter().map(String::as_str));
        if ended.is_empty() { Ok(()) } else { said("docker", &arguments).await }
    }
}
