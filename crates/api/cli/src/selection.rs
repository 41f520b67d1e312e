//! Which instances a command is for.

use crate::error::Error;
use barque_proto::control::v1::instances_client::InstancesClient;
use barque_proto::control::v1::{GetInstanceRequest, InstanceView, ListInstancesRequest};
use clap::Args;
use tonic::transport::Channel;

/// Those that are named, those that match, or all.
#[derive(Debug, Args)]
pub struct Selection {
    /// Only these: ids, unique beginnings of them, ARNs or names of machines; all of the cluster if none is named
    #[arg(value_name = "INSTANCE")]
    instances: Vec<String>,
    /// Only those that match this expression, such as 'attribute:ecs.availability-zone == us-east-1a'
    #[arg(long, value_name = "EXPRESSION", default_value = "", conflicts_with = "instances")]
    filter: String,
    /// The cluster
    #[arg(long, default_value = "default")]
    pub(crate) cluster: String,
}

impl Selection {
    /// Those of a cluster that are named.
    pub(crate) const fn of(cluster: String, instances: Vec<String>) -> Self {
        Self { instances, filter: String::new(), cluster }
    }

    /// Finds them, in order of their names.
    pub(crate) async fn find(&self, channel: Channel) -> Result<Vec<InstanceView>, Error> {
        let mut found = if self.instances.is_empty() {
            all(channel, &self.cluster, &self.filter).await?
        } else {
            self.named(channel).await?
        };
        if found.is_empty() {
            let which = if self.filter.is_empty() { "" } else { " that match" };
            return Err(Error::Input(format!("cluster {} has no instances{which}", self.cluster)));
        }
        found.sort_by_cached_key(|view| (name(view), id(view)));
        found.dedup_by_key(|view| id(view));
        Ok(found)
    }

    async fn named(&self, channel: Channel) -> Result<Vec<InstanceView>, Error> {
        let mut client = InstancesClient::new(channel);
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

/// All instances of a cluster that match, page by page.
pub(crate) async fn all(channel: Channel, cluster: &str, filter: &str) -> Result<Vec<InstanceView>, Error> {
    let mut client = InstancesClient::new(channel);
    let (mut found, mut page_token) = (Vec::new(), String::new());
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

/// Its id.
pub(crate) fn id(view: &InstanceView) -> String {
    view.instance.as_ref().map(|instance| instance.id.clone()).unwrap_or_default()
}

/// What people call it: the name of its machine, or the beginning of its id.
pub(crate) fn name(view: &InstanceView) -> String {
    let instance = view.instance.clone().unwrap_or_default();
    if instance.name.is_empty() { crate::output::short(&instance.id) } else { instance.name }
}

/// Whether its agent can be reached.
pub(crate) fn is_connected(view: &InstanceView) -> bool {
    view.instance.as_ref().is_some_and(|instance| instance.connected)
}
