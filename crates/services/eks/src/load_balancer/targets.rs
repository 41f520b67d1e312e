//! The targets of a backend: the nodes, or the ready pods of its Service.

use super::objects::Node;
use crate::kubernetes::{Client, Error, elements, text};
use crate::stored::Backend;
use barque_model::prefix;
use barque_routing::elb::{Target, TargetGroup};
use barque_service_kit::{Resource, StoreError, Stored, Transaction};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// A node group labels a node as excluded before it drains it.
const EXCLUDED_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Debug, Default)]
pub(super) struct Targets {
    pub(super) nodes: Vec<Node>,
    /// The EndpointSlices of all namespaces.
    pub(super) slices: Vec<Value>,
}

impl Targets {
    pub(super) async fn list(client: &Client) -> Result<Self, Error> {
        let nodes = client.list("/api/v1/nodes").await?;
        Ok(Self { nodes, slices: client.list("/apis/discovery.k8s.io/v1/endpointslices").await? })
    }

    /// Returns the zone of each address and port.
    fn of(&self, backend: &Backend) -> BTreeMap<(Ipv4Addr, u32), &str> {
        if backend.node_port == 0 {
            return self.pods(backend);
        }

        let eligible = self.nodes.iter().filter(|node| !node.metadata.labels.contains_key(EXCLUDED_LABEL));
        let targets = eligible.filter_map(|node| {
            let zone = node.metadata.labels.get(ZONE_LABEL).map_or("", String::as_str);
            Some(((address_of(node)?, backend.node_port), zone))
        });
        targets.collect()
    }

    fn pods(&self, backend: &Backend) -> BTreeMap<(Ipv4Addr, u32), &str> {
        let is_own = |slice: &&Value| {
            let metadata = &slice["metadata"];
            metadata["namespace"] == backend.namespace
                && metadata["labels"]["kubernetes.io/service-name"] == backend.service
        };
        let mut targets = BTreeMap::new();

        for slice in self.slices.iter().filter(is_own) {
            let port = elements(&slice["ports"]).find(|port| text(&port["name"]) == backend.port_name);
            let Some(port) = port.and_then(|port| u16::try_from(port["port"].as_u64()?).ok()) else {
                continue;
            };

            for endpoint in elements(&slice["endpoints"]).filter(|it| it["conditions"]["ready"] != false) {
                // A user can write any address into a slice. A pod on the host network has that of its node.
                let address = text(&endpoint["addresses"][0]).parse().ok().filter(|address| {
                    prefix::RANGE.contains(*address)
                        || self.nodes.iter().any(|node| address_of(node) == Some(*address))
                });
                targets.extend(address.map(|address| ((address, port.into()), text(&endpoint["zone"]))));
            }
        }
        targets
    }

    /// Registers up to `count_max` targets of a backend, and removes all others. Open connections continue.
    pub(super) fn register(
        &self,
        tx: &mut Transaction<'_>,
        group: &TargetGroup,
        backend: &Backend,
        count_max: usize,
    ) -> Result<(), StoreError> {
        let subnets = Vec::from_iter(tx.network().all_subnets().filter(|it| it.vpc.to_string() == group.vpc));
        let is_routed = |address: Ipv4Addr| {
            prefix::RANGE.contains(address) || subnets.iter().any(|it| it.range.contains(address))
        };

        let wanted =
            self.of(backend).into_iter().filter(|((address, _), _)| is_routed(*address)).take(count_max);
        let target = |((address, port), zone): ((Ipv4Addr, u32), &str)| Target {
            target_group: group.id(),
            target: address.to_string(),
            port,
            zone: if subnets.iter().any(|subnet| subnet.zone == zone) { zone } else { "all" }.to_owned(),
            registered_at_ms: tx.now().0,
            ..Target::default()
        };
        let mut missing = BTreeMap::from_iter(wanted.map(target).map(|target| (target.id(), target)));

        let existing: Vec<Stored<Target>> =
            tx.referrers(&TargetGroup::key(&group.id()), None).collect::<Result<_, _>>()?;
        for target in existing.iter().filter(|target| target.drain_ends_at_ms == 0) {
            if missing.remove(&target.id()).is_none() {
                tx.delete::<Target>(&target.id())?;
            }
        }
        missing.values().try_for_each(|target| tx.put(target))
    }
}

fn address_of(node: &Node) -> Option<Ipv4Addr> {
    node.status.addresses.iter().filter(|it| it.r#type == "InternalIP").find_map(|it| it.address.parse().ok())
}
