//! Selects the instances that a command applies to.

use crate::error::Error;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::{
    GetInstanceRequest, InstanceView, ListClustersRequest, ListInstancesRequest,
};
use clap::Args;
use tonic::transport::Channel;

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
    let mut client = ClusterServiceClient::new(channel);
    let mut request = ListClustersRequest::default();
    let mut names = Vec::new();

    loop {
        let page = client.list_clusters(request.clone()).await?.into_inner();
        let used = page.clusters.into_iter().filter(|view| view.instance_count > 0);
        names.extend(used.map(|view| view.cluster.unwrap_or_default().name));

        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.page_token = page.next_page_token;
    }
}

/// Lists all instances of a cluster that match the filter.
pub(crate) async fn all(channel: Channel, cluster: &str, filter: &str) -> Result<Vec<InstanceView>, Error> {
    let mut client = InstanceServiceClient::new(channel);
    let mut found = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = ListInstancesRequest {
            cluster: cluster.to_owned(),
            filter: filter.to_owned(),
            page_token,
            ..ListInstancesRequest::default()
        };
        let page = client.list_instances(request).await?.into_inner();
        found.extend(page.instances);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(found);
        }
    }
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
