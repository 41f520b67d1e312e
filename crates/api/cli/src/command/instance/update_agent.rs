//! `barque instance update-agent`: in waves. The next one begins when the agents of the last one are back with the new program and
//! their tasks have run on.

use super::tasks::Before;
use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use crate::selection::{self, Selection};
use crate::wait::{self, Progress};
use barque_proto::control::v1::instances_client::InstancesClient;
use barque_proto::control::v1::machines_client::MachinesClient;
use barque_proto::control::v1::{GetInstanceRequest, InstanceView, UpdateAgentRequest, UpdateAgentResponse};
use barque_proto::types::v1::ContainerInstance;
use clap::Args;
use futures::future::join_all;
use std::path::PathBuf;
use std::time::Duration;
use tonic::transport::Channel;

/// An agent that comes back tells within moments what it has found of its tasks.
const FIRST_REPORTS: Duration = Duration::from_secs(2);

/// Options of `barque instance update-agent`.
#[derive(Debug, Args)]
pub struct UpdateAgent {
    #[command(flatten)]
    selection: Selection,
    /// The new program, a `barque`; the one that the masters run if unset
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// How many agents at a time
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    wave: u16,
    /// How long an agent may take to be back; if one takes longer, no further wave begins
    #[arg(long, value_name = "SECONDS", default_value_t = 180)]
    timeout: u64,
    #[command(flatten)]
    target: Target,
}

impl UpdateAgent {
    /// An update to the program that the masters run.
    pub(super) fn to_masters(selection: Selection, wave: u16, timeout: u64, target: Target) -> Self {
        Self { selection, binary: None, wave, timeout, target }
    }

    /// An update to the program in a file.
    pub(in crate::command) fn to_program(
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
        let (here, away): (Vec<_>, Vec<_>) = instances.into_iter().partition(selection::is_connected);
        let mut left = here.len();
        for wave in here.chunks(usize::from(self.wave)) {
            let updates = join_all(wave.iter().map(|view| self.update(channel.clone(), view))).await;
            left -= wave.len();
            let mut failures = Vec::new();
            for (view, update) in wave.iter().zip(updates) {
                match update {
                    Ok(done) => print(&format!("{}  {done}", selection::name(view)))?,
                    Err(error) => failures.push(format!("{}: {error}", selection::name(view))),
                }
            }
            if !failures.is_empty() {
                let failures = failures.join("; ");
                return Err(Error::NotReached(format!(
                    "stopped, with {left} agents not yet asked. {failures}"
                )));
            }
        }
        if away.is_empty() {
            return Ok(());
        }
        let names: Vec<String> = away.iter().map(selection::name).collect();
        Err(Error::NotReached(format!("not connected, and left as they are: {}", names.join(", "))))
    }

    /// Updates one agent and waits until it is back; what has changed, in words.
    async fn update(&self, channel: Channel, view: &InstanceView) -> Result<String, Error> {
        let instance = view.instance.clone().unwrap_or_default();
        let before = Before::of(channel.clone(), &self.selection.cluster, &instance.id).await?;
        let UpdateAgentResponse { version, update } = self.send(channel.clone(), &instance.id).await?;
        if update.is_empty() {
            return Ok(format!("{version}, this very program already"));
        }
        let now = self.back(channel.clone(), &instance.id, &update).await?;
        tokio::time::sleep(FIRST_REPORTS).await;
        let was_lost = now.connectivity_changed_at_ms != instance.connectivity_changed_at_ms;
        if let Some(harm) = before.harm(channel, was_lost).await? {
            return Err(Error::NotReached(format!("it is back, but {harm}")));
        }
        Ok(format!("{} -> {}, {} tasks run on", instance.agent_version, now.agent_version, before.count()))
    }

    async fn send(&self, channel: Channel, instance: &str) -> Result<UpdateAgentResponse, Error> {
        let first = UpdateAgentRequest {
            cluster: self.selection.cluster.clone(),
            instance: instance.to_owned(),
            from_master: self.binary.is_none(),
            ..UpdateAgentRequest::default()
        };
        let mut client = MachinesClient::new(channel);
        let Some(binary) = &self.binary else {
            return Ok(client.update_agent(futures::stream::iter([first])).await?.into_inner());
        };
        let chunk = |chunk| UpdateAgentRequest { chunk, ..UpdateAgentRequest::default() };
        let requests = crate::upload::requests(binary, first, chunk).await?;
        Ok(client.update_agent(requests).await?.into_inner())
    }

    /// Waits until the instance tells how the update went.
    async fn back(&self, channel: Channel, instance: &str, update: &str) -> Result<ContainerInstance, Error> {
        let mut client = InstancesClient::new(channel);
        let told = wait::until(self.timeout, true, async || {
            let request = GetInstanceRequest {
                cluster: self.selection.cluster.clone(),
                instance: instance.to_owned(),
                stale: false,
            };
            // Masters that cannot answer now may in a moment.
            let Ok(answer) = client.get_instance(request).await else {
                return Ok(Progress::NotYet("the masters do not answer".into()));
            };
            let now = answer.into_inner().instance.and_then(|view| view.instance).unwrap_or_default();
            let told = now.attributes.iter().find(|attribute| attribute.name == "barque.agent-update");
            let told = told.and_then(|told| told.value.clone()).filter(|told| told.contains(update));
            Ok(match told {
                Some(told) if now.connected => Progress::Reached((told, now)),
                _ => Progress::NotYet("the agent is not back yet".into()),
            })
        });
        let (told, now) = told.await?;
        match told.strip_prefix("FAILED ") {
            None => Ok(now),
            Some(why) => {
                let why = why.trim_start_matches(update).trim();
                Err(Error::NotReached(format!(
                    "it goes on with {}, for the new program failed: {why}",
                    now.agent_version
                )))
            }
        }
    }
}
