//! Agents that are not of the new release.

use super::program::Program;
use crate::command::instance::UpdateAgent;
use crate::connection::Target;
use crate::error::Error;
use crate::selection::{self, Selection};
use barque_proto::control::v1::ListClustersRequest;
use barque_proto::control::v1::clusters_client::ClustersClient;
use tonic::transport::Channel;

/// Those of a cluster, by their ids, and how many cannot be reached now.
pub(super) struct Outdated {
    cluster: String,
    instances: Vec<String>,
    away: usize,
}

impl Outdated {
    /// Lets them change to the program, in waves.
    pub(super) async fn update(
        self,
        program: &Program,
        wave: u16,
        timeout: u64,
        target: &Target,
    ) -> Result<(), Error> {
        let Self { cluster, instances, away } = self;
        if away > 0 {
            eprintln!(
                "{away} agents of cluster {cluster} are not connected, and left as they are: call this again when they are back"
            );
        }
        if instances.is_empty() {
            return Ok(());
        }
        let selection = Selection::of(cluster, instances);
        UpdateAgent::to_program(selection, program.path.clone(), wave, timeout, target.clone()).run().await
    }
}

/// Those of all clusters that are not of this release.
pub(super) async fn outdated(channel: Channel, version: &str) -> Result<Vec<Outdated>, Error> {
    let (mut client, mut page_token) = (ClustersClient::new(channel.clone()), String::new());
    let mut found = Vec::new();
    loop {
        let request = ListClustersRequest { page_token, ..ListClustersRequest::default() };
        let page = client.list_clusters(request).await?.into_inner();
        for view in page.clusters.into_iter().filter(|view| view.instance_count > 0) {
            let cluster = view.cluster.unwrap_or_default().name;
            let mut old = selection::all(channel.clone(), &cluster, "").await?;
            old.retain(|view| {
                view.instance.as_ref().is_some_and(|instance| instance.agent_version != version)
            });
            let (here, away): (Vec<_>, Vec<_>) = old.into_iter().partition(selection::is_connected);
            if !here.is_empty() || !away.is_empty() {
                let instances = here.iter().map(selection::id).collect();
                found.push(Outdated { cluster, instances, away: away.len() });
            }
        }
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(found);
        }
    }
}

/// What is to be done with them, for people.
pub(super) fn words(agents: &[Outdated]) -> Vec<String> {
    let words = |of: &Outdated| {
        format!("cluster {}: {} agents, {} more are away", of.cluster, of.instances.len(), of.away)
    };
    agents.iter().map(words).collect()
}
