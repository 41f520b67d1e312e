//! Finds and updates agents that do not run the new release.

use super::binary::Binary;
use crate::command::instance::UpdateAgent;
use crate::connection::Target;
use crate::error::Error;
use crate::selection::{self, Selection};
use barque_client::Channel;

/// The outdated agents of a cluster: the IDs of the connected ones, and the number of disconnected ones.
pub(super) struct Outdated {
    cluster: String,
    instances: Vec<String>,
    disconnected: usize,
}

impl Outdated {
    /// Updates the connected agents in waves.
    pub(super) async fn update(
        self,
        binary: &Binary,
        wave: u16,
        timeout: u64,
        target: &Target,
    ) -> Result<(), Error> {
        let Self { cluster, instances, disconnected } = self;
        if disconnected > 0 {
            eprintln!(
                "skipped {disconnected} disconnected agents in cluster {cluster}; run this command \
                 again after they reconnect"
            );
        }
        if instances.is_empty() {
            return Ok(());
        }
        let selection = Selection::new(cluster, instances);
        UpdateAgent::to_binary(selection, binary.path.clone(), wave, timeout, target.clone()).run().await
    }
}

/// Finds the agents in all clusters that do not run `version`.
pub(super) async fn outdated(channel: Channel, version: &str) -> Result<Vec<Outdated>, Error> {
    let mut found = Vec::new();
    for cluster in selection::clusters_with_instances(channel.clone()).await? {
        let mut old = selection::all(channel.clone(), &cluster, "").await?;
        old.retain(|view| view.instance.as_ref().is_some_and(|instance| instance.agent_version != version));
        let (connected, disconnected): (Vec<_>, Vec<_>) = old.into_iter().partition(selection::is_connected);
        if !connected.is_empty() || !disconnected.is_empty() {
            let instances = connected.iter().map(selection::id).collect();
            found.push(Outdated { cluster, instances, disconnected: disconnected.len() });
        }
    }
    Ok(found)
}

/// Describes the planned agent updates, one line per cluster.
pub(super) fn describe(agents: &[Outdated]) -> Vec<String> {
    let words = |outdated: &Outdated| {
        format!(
            "cluster {}: {} agents, {} more are disconnected",
            outdated.cluster,
            outdated.instances.len(),
            outdated.disconnected
        )
    };
    agents.iter().map(words).collect()
}
