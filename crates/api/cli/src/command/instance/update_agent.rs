//! `barque instance update-agent`. Agents are updated in waves. A wave starts once the previous wave's agents
//! have reconnected with the new binary and their tasks are still running.

use super::tasks::TaskSnapshot;
use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use crate::selection::{self, Selection};
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use barque_proto::control::v1::{GetInstanceRequest, InstanceView, UpdateAgentRequest, UpdateAgentResponse};
use barque_proto::types::v1::ContainerInstance;
use clap::Args;
use futures::future::join_all;
use std::path::PathBuf;
use std::time::Duration;

/// Time allowed for a reconnected agent to report the state of its tasks.
const TASK_REPORT_DELAY: Duration = Duration::from_secs(2);

/// Options of `barque instance update-agent`.
#[derive(Debug, Args)]
pub struct UpdateAgent {
    #[command(flatten)]
    selection: Selection,
    /// New `barque` binary; defaults to the one that the masters run
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Number of agents to update at a time
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    wave: u16,
    /// Seconds to wait for an agent to reconnect; on timeout, no further wave starts
    #[arg(long, value_name = "SECONDS", default_value_t = 180)]
    timeout: u64,
    #[command(flatten)]
    target: Target,
}

impl UpdateAgent {
    /// Creates an update to the binary that the masters run.
    pub(super) fn to_master_binary(selection: Selection, wave: u16, timeout: u64, target: Target) -> Self {
        Self { selection, binary: None, wave, timeout, target }
    }

    /// Creates an update to the binary in a file.
    pub(in crate::command) fn to_binary(
        selection: Selection,
        binary: PathBuf,
        wave: u16,
        timeout: u64,
        target: Target,
    ) -> Self {
        Self { selection, binary: Some(binary), wave, timeout, target }
    }

    pub(in crate::command) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let instances = self.selection.find(channel.clone()).await?;
        let (connected, disconnected): (Vec<_>, Vec<_>) =
            instances.into_iter().partition(selection::is_connected);
        let mut remaining = connected.len();
        for wave in connected.chunks(usize::from(self.wave)) {
            let updates = join_all(wave.iter().map(|view| self.update(channel.clone(), view))).await;
            remaining -= wave.len();
            let mut failures = Vec::new();
            for (view, update) in wave.iter().zip(updates) {
                match update {
                    Ok(summary) => print(&format!("{}  {summary}", selection::name(view)))?,
                    Err(error) => failures.push(format!("{}: {error}", selection::name(view))),
                }
            }
            if !failures.is_empty() {
                let failures = failures.join("; ");
                return Err(Error::NotReached(format!(
                    "update aborted with {remaining} agents remaining. {failures}"
                )));
            }
        }
        if disconnected.is_empty() {
            return Ok(());
        }
        let names: Vec<String> = disconnected.iter().map(selection::name).collect();
        Err(Error::NotReached(format!("skipped because they are not connected: {}", names.join(", "))))
    }

    /// Updates one agent, waits for it to reconnect and returns a summary of the change.
    async fn update(&self, channel: Channel, view: &InstanceView) -> Result<String, Error> {
        let instance = view.instance.clone().unwrap_or_default();
        let before = TaskSnapshot::capture(channel.clone(), &self.selection.cluster, &instance.id).await?;
        let UpdateAgentResponse { version, update } = self.send(channel.clone(), &instance.id).await?;
        if update.is_empty() {
            return Ok(format!("{version}, already running this binary"));
        }
        let current = self.wait_for_result(channel.clone(), &instance.id, &update).await?;
        tokio::time::sleep(TASK_REPORT_DELAY).await;
        let was_lost = current.connectivity_changed_at_ms != instance.connectivity_changed_at_ms;
        if let Some(disruption) = before.disruption(channel, was_lost).await? {
            return Err(Error::NotReached(format!("the agent reconnected, but {disruption}")));
        }
        Ok(format!(
            "{} -> {}, {} tasks kept running",
            instance.agent_version,
            current.agent_version,
            before.count()
        ))
    }

    async fn send(&self, channel: Channel, instance: &str) -> Result<UpdateAgentResponse, Error> {
        let first = UpdateAgentRequest {
            cluster: self.selection.cluster.clone(),
            instance: instance.to_owned(),
            from_master: self.binary.is_none(),
            ..UpdateAgentRequest::default()
        };
        let mut client = MachineServiceClient::new(channel);
        let Some(binary) = &self.binary else {
            return Ok(client.update_agent(futures::stream::iter([first])).await?.into_inner());
        };
        let chunk = |chunk| UpdateAgentRequest { chunk, ..UpdateAgentRequest::default() };
        let requests = crate::upload::requests(binary, first, chunk).await?;
        Ok(client.update_agent(requests).await?.into_inner())
    }

    /// Waits until the instance reports the result of the update.
    async fn wait_for_result(
        &self,
        channel: Channel,
        instance: &str,
        update: &str,
    ) -> Result<ContainerInstance, Error> {
        let mut client = InstanceServiceClient::new(channel);
        let report = wait::until(self.timeout, true, async || {
            let request = GetInstanceRequest {
                cluster: self.selection.cluster.clone(),
                instance: instance.to_owned(),
                stale: false,
            };
            // The masters may be only briefly unavailable.
            let Ok(response) = client.get_instance(request).await else {
                return Ok(Progress::NotYet("the masters are not responding".into()));
            };
            let current = response.into_inner().instance.and_then(|view| view.instance).unwrap_or_default();
            let report = current.attributes.iter().find(|attribute| attribute.name == "barque.agent-update");
            let report =
                report.and_then(|report| report.value.clone()).filter(|report| report.contains(update));
            Ok(match report {
                Some(report) if current.connected => Progress::Reached((report, current)),
                _ => Progress::NotYet("waiting for the agent to reconnect".into()),
            })
        });
        let (report, current) = report.await?;
        match report.strip_prefix("FAILED ") {
            None => Ok(current),
            Some(reason) => {
                let reason = reason.trim_start_matches(update).trim();
                Err(Error::NotReached(format!(
                    "the agent is still running {} because the new binary failed: {reason}",
                    current.agent_version
                )))
            }
        }
    }
}
