//! Selects the instances that a command applies to.

use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::{
    GetInstanceRequest, InstanceView, ListClustersRequest, ListInstancesRequest,
};
use clap::Args;

/// Selects instances by name, by filter, or all of a cluster.
#[derive(Debug, Args)]
pub struct Selection {
    /// Instance IDs, unique ID prefixes, ARNs or host names; defaults to all instances of the cluster
    #[arg(value_name = "INSTANCE")]
    instances: Vec<String>,
    /// Only instances that match this expression, such as 'attribute:ecs.availability-zone == us-east-1a'
    #[arg(long, value_name = "EXPRESSION", default_value = "", conflicts_with = "instances")]
    filter: String,
    /// Cluster name
    #[arg(long, default_value = "default")]
    pub(crate) cluster: String,
}

impl Selection {
    /// Selects the named instances of a cluster.
    pub(crate) const fn new(cluster: String, instances: Vec<String>) -> Self {
        Self { instances, filter: String::new(), cluster }
    }

    /// Fetches the selected instances, ordered by name.
    pub(crate) async fn find(&self, channel: Channel) -> Result<Vec<InstanceView>, Error> {
        let mut found = if self.instances.is_empty() {
            all(channel, &self.cluster, &self.filter).await?
        } else {
            self.fetch_named(channel).await?
        };
        if found.is_empty() {
            let qualifier = if self.filter.is_empty() { "" } else { " that match" };
            return Err(Error::Input(format!("cluster {} has no instances{qualifier}", self.cluster)));
        }
        found.sort_by_cached_key(|view| (name(view), id(view)));
        found.dedup_by_key(|view| id(view));
        Ok(found)
    }

    async fn fetch_named(&self, channel: Channel) -> Result<Vec<InstanceView>, Error> {
        let mut client = InstanceServiceClient::new(channel);
        let mut found = Vec::new();
        for instance in &self.instances {
            let request = GetInstanceRequest {
                cluster: self.cluster.clone(),
                instance: instance.clone(),
                stale: false,
            };
            found.extend(client.get_instance(request).await?.into_inner().instance);
        }
        Ok(found)
    }
}

/// Returns the names of the clusters that have instances.
pub(crate) async fn clusters_with_instances(channel: Channel) -> Result<Vec<String>, Error> {
    let clusters = channel.list(ListClustersRequest::default()).await?.clusters;
    let used = clusters.into_iter().filter(|view| view.instance_count > 0);
    Ok(used.map(|view| view.cluster.unwrap_or_default().name).collect())
}

/// Lists all instances of a cluster that match the filter.
pub(crate) async fn all(channel: Channel, cluster: &str, filter: &str) -> Result<Vec<InstanceView>, Error> {
    let request =
        ListInstancesRequest { cluster: cluster.to_owned(), filter: filter.to_owned(), ..Default::default() };
    Ok(channel.list(request).await?.instances)
}

/// Returns the instance ID.
pub(crate) fn id(view: &InstanceView) -> String {
    view.instance.as_ref().map(|instance| instance.id.clone()).unwrap_or_default()
}

/// Returns the display name: the host name, or else the ID prefix.
pub(crate) fn name(view: &InstanceView) -> String {
    let instance = view.instance.clone().unwrap_or_default();
    if instance.name.is_empty() { crate::output::short(&instance.id) } else { instance.name }
}

/// Returns whether the instance's agent is connected.
pub(crate) fn is_connected(view: &InstanceView) -> bool {
    view.instance.as_ref().is_some_and(|instance| instance.connected)
}
