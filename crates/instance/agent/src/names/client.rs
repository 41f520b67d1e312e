//! Who sends a query, which determines the names that exist.

use super::table::ServiceKey;
use crate::engine::TaskView;
use barque_model::network::AddressRange;
use barque_model::short_names::ShortNames;
use barque_model::{Task, VpcId};
use barque_proxy_api::dns::{self, PUBLIC_ZONE};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

/// The sender of a query. The default is a container whose task is unknown.
#[derive(Debug, Clone, Default)]
pub(super) struct Client {
    /// The ARN of the task's Service Connect namespace.
    pub(super) namespace: Option<String>,
    /// The ID of the task's VPC. A task without an interface is in the default VPC.
    pub(super) vpc: Option<String>,
    /// The range of that VPC, if the task has an interface of its own.
    pub(super) network: Option<AddressRange>,
    /// The address at which the client reaches this host.
    pub(super) host_address: Option<Ipv4Addr>,
    /// Whether the client is a resolver outside the installation.
    pub(super) is_external: bool,
    /// The nodes that the client does not get, because they have failed this host's probes.
    pub(super) unreachable: Arc<BTreeSet<SocketAddrV4>>,
    /// The task's cluster, and its short names.
    pub(super) short_names: Option<(String, ShortNames)>,
}

impl Client {
    pub(super) fn of(view: &TaskView) -> Self {
        let task: &Task = &view.state.task;
        Self {
            namespace: task.service_connect().map(|connect| connect.namespace_arn.clone()),
            vpc: Some(task.interface.as_ref().map_or(VpcId::DEFAULT, |interface| interface.vpc).to_string()),
            network: task.interface.map(|interface| interface.network),
            short_names: ShortNames::of(&view.state.definition.spec)
                .map(|names| (task.cluster.to_string(), names)),
            ..Self::default()
        }
    }

    pub(super) fn from_stored(stored: dns::Client) -> Self {
        let short_names = ShortNames { prefix: stored.service_prefix, aliases: stored.aliases };

        Self {
            namespace: stored.namespace,
            vpc: stored.vpc,
            network: stored.network.and_then(|range| range.parse().ok()),
            short_names: stored.cluster.map(|cluster| (cluster, short_names)),
            ..Self::default()
        }
    }

    pub(super) fn into_stored(self) -> dns::Client {
        let (cluster, short_names) = self.short_names.unzip();
        let ShortNames { prefix, aliases } = short_names.unwrap_or_default();
        let network = self.network.map(|range| range.to_string());

        dns::Client {
            namespace: self.namespace,
            vpc: self.vpc,
            network,
            cluster,
            service_prefix: prefix,
            aliases,
        }
    }

    /// Returns the service for which `name`, in lower case, is a short name.
    pub(super) fn service_named(&self, name: &str) -> Option<ServiceKey> {
        let (cluster, short_names) = self.short_names.as_ref()?;
        Some((cluster.to_ascii_lowercase(), short_names.service(name)?.as_str().to_ascii_lowercase()))
    }

    /// Returns the IDs of the client's zones, in order of precedence. A task without an interface prefers a load
    /// balancer's ingress addresses, as its host does.
    pub(super) fn zones(&self) -> impl Iterator<Item = &str> {
        let vpc = self.vpc.as_deref();
        let public = Some(PUBLIC_ZONE);
        let [first, second] = if self.network.is_some() { [vpc, public] } else { [public, vpc] };
        [self.namespace.as_deref(), first, second].into_iter().flatten()
    }

    /// Returns the address at which the client reaches an endpoint. 0 stands for this host.
    pub(super) fn address(&self, address: u32) -> Option<Ipv4Addr> {
        if address == 0 { self.host_address } else { Some(Ipv4Addr::from_bits(address)) }
    }
}
