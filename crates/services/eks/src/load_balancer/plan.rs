//! Decides what to do for each Service. Performs no I/O.

use super::objects::{Node, Service};
use super::settings::{self, Refusal};
use crate::stored::{LoadBalancerSettings, ServiceLoadBalancer};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The maximum number of load balancers of a cluster.
const LOAD_BALANCERS_MAX: usize = 20;
/// The maximum number of targets of a port, with which all changes of a load balancer fit into one transaction.
const TARGETS_MAX: usize = 200;
const EXCLUDED_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

#[derive(Debug)]
pub(super) enum Step<'a> {
    Create(&'a Service, LoadBalancerSettings),
    /// Keeps a load balancer up to date. If the Service is refused, the previous settings remain in effect.
    Update(&'a Service, &'a ServiceLoadBalancer, Result<LoadBalancerSettings, Refusal>),
    /// Deletes a load balancer and then removes the finalizer from its Service, if that still exists.
    Delete(&'a ServiceLoadBalancer),
    /// Reports why a Service gets no load balancer.
    Refuse(&'a Service, Refusal),
    /// Removes the finalizer from a deleted Service that has no load balancer, as after a restore of etcd.
    Release(&'a Service),
}

/// Returns the steps for all Services of type LoadBalancer, those for existing load balancers first.
pub(super) fn plan<'a>(services: &'a [Service], rows: &'a [ServiceLoadBalancer]) -> Vec<Step<'a>> {
    let mut services: Vec<&Service> = services.iter().filter(|service| service.is_ours()).collect();
    services.sort_by_key(|service| (&service.metadata.creation_timestamp, &service.metadata.uid));
    let mut steps = Vec::new();
    for row in rows {
        let service =
            services.iter().find(|service| service.metadata.uid == row.uid && !service.is_deleting());
        steps.push(match service.map(|service| (*service, settings::of(service))) {
            // The scheme of a load balancer cannot change, so the next pass creates another.
            Some((_, Ok(new)))
                if row.settings.as_ref().is_none_or(|old| old.is_internal != new.is_internal) =>
            {
                Step::Delete(row)
            }
            Some((service, settings)) => Step::Update(service, row, settings),
            None => Step::Delete(row),
        });
    }
    let mut count = rows.len();
    for service in services.into_iter().filter(|it| rows.iter().all(|row| row.uid != it.metadata.uid)) {
        if service.is_deleting() {
            steps.extend(service.has_finalizer().then_some(Step::Release(service)));
            continue;
        }
        steps.push(match settings::of(service) {
            Ok(_) if count >= LOAD_BALANCERS_MAX => Step::Refuse(service, Refusal::Quota(LOAD_BALANCERS_MAX)),
            Ok(settings) => {
                count += 1;
                Step::Create(service, settings)
            }
            Err(refusal) => Step::Refuse(service, refusal),
        });
    }
    steps
}

/// Returns the addresses of the nodes that receive traffic. A node group labels a node as excluded before it drains it.
pub(super) fn targets(nodes: &[Node]) -> BTreeSet<Ipv4Addr> {
    let address = |node: &Node| {
        node.status
            .addresses
            .iter()
            .filter(|it| it.r#type == "InternalIP")
            .find_map(|it| it.address.parse().ok())
    };
    let eligible = nodes.iter().filter(|node| !node.metadata.labels.contains_key(EXCLUDED_LABEL));
    eligible.filter_map(address).take(TARGETS_MAX).collect()
}
