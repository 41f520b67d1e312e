//! Selects among the listeners that share a socket.

use crate::service::Service;
use std::net::IpAddr;
use std::sync::Arc;

/// The listeners of a socket, which all have one protocol.
#[derive(Default)]
pub(crate) struct Routes {
    /// The oldest load balancer's listener comes first.
    pub(crate) services: Vec<Arc<Service>>,
    /// Whether clients come from outside the VPC, where no firewall applies the security groups.
    pub(crate) is_ingress: bool,
}

impl Routes {
    /// Returns a listener that admits `peer`. Without one, the connection is refused before it is read.
    pub(crate) fn any_for(&self, peer: IpAddr) -> Option<&Arc<Service>> {
        self.services.iter().find(|service| self.admits(service, peer))
    }

    /// Returns the listener for the first of `names` that one claims, or else the oldest. Returns `None` if
    /// that listener does not admit `peer`.
    pub(crate) fn select(&self, names: [Option<&str>; 2], peer: IpAddr) -> Option<&Arc<Service>> {
        let is_shared = self.services.len() > 1;
        let named = names.into_iter().flatten().filter(|_| is_shared).find_map(|name| self.claimant(name));
        named.or(self.services.first()).filter(|service| self.admits(service, peer))
    }

    fn claimant(&self, host: &str) -> Option<&Arc<Service>> {
        let find = |claims: &dyn Fn(&Service) -> bool| self.services.iter().find(|service| claims(service));
        let is_below = |name: &String| name.starts_with("*.") && host.ends_with(&name[1..]);
        find(&|service| service.host_names.iter().any(|name| name == host))
            .or_else(|| find(&|service| service.served_names.iter().any(|name| name == host)))
            .or_else(|| find(&|service| service.host_names.iter().chain(&service.served_names).any(is_below)))
    }

    fn admits(&self, service: &Service, peer: IpAddr) -> bool {
        !self.is_ingress || service.allowed_sources.iter().any(|range| range.contains(&peer))
    }
}
