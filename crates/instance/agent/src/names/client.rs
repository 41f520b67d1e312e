//! Who sends a query, which determines the names that exist.

use super::table::ServiceKey;
use crate::engine::TaskView;
use barque_model::{ClusterName, Task, TaskDefinition, VpcId, short_names};
use barque_proxy_api::dns::PUBLIC_ZONE;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The sender of a query. The default is a container whose task is unknown.
#[derive(Debug, Clone, Default)]
pub(super) struct Client {
    /// The ARN of the task's Service Connect namespace.
    pub(super) namespace: Option<String>,
    /// The ID of the task's VPC. A task without an interface is in the default VPC.
    pub(super) vpc: Option<String>,
    /// Whether the task has an interface of its own.
    pub(super) has_interface: bool,
    /// The address at which the client reaches this host.
    pub(super) host_address: Option<Ipv4Addr>,
    /// Whether the client is a resolver outside the installation.
    pub(super) is_external: bool,
    /// The task's cluster and definition, if it has short names.
    pub(super) short_names: Option<(ClusterName, Arc<TaskDefinition>)>,
}

impl Client {
    pub(super) fn of(view: &TaskView) -> Self {
        let task: &Task = &view.state.task;
        Self {
            namespace: task.service_connect().map(|connect| connect.namespace_arn.clone()),
            vpc: Some(task.interface.as_ref().map_or(VpcId::DEFAULT, |interface| interface.vpc).to_string()),
            has_interface: task.interface.is_some(),
            short_names: short_names::are_defined(&view.state.definition.spec)
                .then(|| (task.cluster.clone(), Arc::clone(&view.state.definition))),
            ..Self::default()
        }
    }

    /// Returns the service for which `name`, in lower case, is a short name.
    pub(super) fn service_named(&self, name: &str) -> Option<ServiceKey> {
        let (cluster, definition) = self.short_names.as_ref()?;
        let service = short_names::service(&definition.spec, name)?;
        Some((cluster.as_str().to_ascii_lowercase(), service.as_str().to_ascii_lowercase()))
    }

    /// Returns the IDs of the client's zones, in order of precedence. A task without an interface prefers a load
    /// balancer's ingress addresses, as its host does.
    pub(super) fn zones(&self) -> impl Iterator<Item = &str> {
        let vpc = self.vpc.as_deref();
        let public = Some(PUBLIC_ZONE);
        let [first, second] = if self.has_interface { [vpc, public] } else { [public, vpc] };
        [self.namespace.as_deref(), first, second].into_iter().flatten()
    }

    /// Returns the address at which the client reaches an endpoint. 0 stands for this host.
    pub(super) fn address(&self, address: u32) -> Option<Ipv4Addr> {
        if address == 0 { self.host_address } else { Some(Ipv4Addr::from_bits(address)) }
    }
}
