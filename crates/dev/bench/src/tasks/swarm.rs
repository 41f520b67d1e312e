//! A single-node Docker Swarm with the documented setup, tuned for speed: no restart delay and no registry
//! lookup.

use crate::engine::{self, docker};
use crate::processes::signal;
use crate::start::IMAGE;
use anyhow::Context;
use nix::sys::signal::Signal;
use serde::Deserialize;
use std::path::PathBuf;
use tokio::time::Instant;

/// Network that remains after leaving a Swarm.
const BRIDGE: &str = "docker_gwbridge";

pub(super) struct Swarm {
    socket: PathBuf,
    had_bridge: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Task {
    #[serde(rename = "ID")]
    pub(super) id: String,
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    state: String,
    container_status: Option<ContainerStatus>,
}

#[derive(Deserialize)]
struct ContainerStatus {
    #[serde(rename = "PID", default)]
    pid: u32,
}

impl Swarm {
    pub(super) async fn start() -> anyhow::Result<Self> {
        let socket = engine::local()?;
        let had_bridge = docker(&socket, &["network", "inspect", BRIDGE]).await.is_ok();
        docker(&socket, &["swarm", "init", "--advertise-addr", "127.0.0.1"]).await?;
        Ok(Self { socket, had_bridge })
    }

    /// Uses the existing Swarm of the daemon at `socket`.
    pub(super) const fn existing(socket: PathBuf) -> Self {
        Self { socket, had_bridge: true }
    }

    pub(super) async fn create(&self, name: &str, count: u32) -> anyhow::Result<()> {
        let count = count.to_string();
        let mut arguments = vec!["service", "create", "--detach", "--no-resolve-image", "--init"];
        arguments.extend(["--network", "host", "--restart-delay", "0s", "--name", name]);
        arguments.extend(["--replicas", &count, IMAGE]);
        docker(&self.socket, &arguments).await
    }

    pub(super) async fn redeploy(&self, name: &str) -> anyhow::Result<()> {
        let arguments = ["service", "update", "--detach", "--no-resolve-image", "--force", name];
        docker(&self.socket, &arguments).await
    }

    /// Returns the tasks whose actual and desired state is running.
    pub(super) async fn tasks(&self, name: &str) -> anyhow::Result<Vec<Task>> {
        let filters =
            format!("%7B%22service%22%3A%5B%22{name}%22%5D%2C%22desired-state%22%3A%5B%22running%22%5D%7D");
        let mut tasks: Vec<Task> =
            engine::get(&self.socket, &format!("/v1.41/tasks?filters={filters}")).await?;
        tasks.retain(|task| task.status.state == "running");
        Ok(tasks)
    }

    pub(super) async fn kill_one(&self, name: &str) -> anyhow::Result<Instant> {
        let tasks = self.tasks(name).await?;
        let pids = tasks.into_iter().filter_map(|task| Some(task.status.container_status?.pid));
        let pid = pids.into_iter().find(|pid| *pid > 1).context("no task is running")?;
        let killed_at = Instant::now();
        signal(pid, Signal::SIGKILL).map(|()| killed_at)
    }

    /// Leaves the Swarm, which removes its services.
    pub(super) async fn stop(self) -> anyhow::Result<()> {
        docker(&self.socket, &["swarm", "leave", "--force"]).await?;
        if !self.had_bridge {
            docker(&self.socket, &["network", "rm", BRIDGE]).await?;
        }
        Ok(())
    }
}
