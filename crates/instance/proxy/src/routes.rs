//! Selects among the listeners that share a socket.
//!
//! A host name belongs to the load balancer whose DNS name it is, or else to the listener with the earliest claim
//! that matches it. No change to one load balancer can therefore take a name that another one has claimed.

use crate::service::Service;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The listeners of a socket, which all have one protocol.
#[derive(Default)]
pub(crate) struct Routes {
    /// The listener that claimed the port first comes first.
    pub(crate) services: Vec<Arc<Service>>,
    /// Whether clients come from outside the VPC, where no firewall applies the security groups.
    pub(crate) is_ingress: bool,
    exact: HashMap<String, Claim>,
    /// The suffixes of the patterns that start with `*`, in the order of precedence.
    suffixes: Vec<(Claim, String)>,
}

/// A claim to host names. The least takes precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    since_ms: u64,
    /// The number of characters that the claim fixes.
    specificity: Reverse<usize>,
    /// The position in [`Routes::services`].
    service: usize,
}

impl Routes {
    pub(crate) fn new(service: Arc<Service>, is_ingress: bool) -> Self {
        Self { services: vec![service], is_ingress, ..Self::default() }
    }

    /// Indexes the claims once all listeners have been added. Returns an error message for each `host-header`
    /// value whose requests go to another load balancer.
    pub(crate) fn resolve_claims(&mut self) -> Vec<(Arc<Service>, String)> {
        if self.services.len() < 2 {
            return Vec::new();
        }
        for (position, service) in self.services.iter().enumerate() {
            let own = service.host_names.iter().map(|name| (name, 0));
            // A listener with addresses of its own is here only for its DNS name.
            let claims = service.claims.iter().filter(|_| !service.is_exclusive);
            for (name, since_ms) in own.chain(claims.map(|(name, since)| (name, *since))) {
                let claim = |length| Claim { since_ms, specificity: Reverse(length), service: position };
                if let Some(suffix) = name.strip_prefix('*') {
                    self.suffixes.push((claim(suffix.len()), suffix.to_owned()));
                } else {
                    let best = self.exact.entry(name.clone()).or_insert(claim(usize::MAX));
                    *best = claim(usize::MAX).min(*best);
                }
            }
        }
        self.suffixes.sort();
        let conflict = |service: &Arc<Service>| {
            service.host_patterns.iter().find_map(|name| {
                let owner = &self.claimant(name).filter(|owner| !Arc::ptr_eq(owner, service))?.node;
                let message = format!(
                    "requests for {name} on port {} go to load balancer {owner}, which claimed them first: give its \
                     rules host-header conditions for its own names, and make its default action a fixed response",
                    service.port
                );
                Some((Arc::clone(service), message))
            })
        };
        self.services.iter().filter(|service| !service.is_exclusive).filter_map(conflict).collect()
    }

    /// Returns a listener that admits `peer`. Without one, the connection is refused before it is read.
    pub(crate) fn any_for(&self, peer: IpAddr) -> Option<&Arc<Service>> {
        self.services.iter().find(|service| self.admits(service, peer))
    }

    /// Returns the listener for the first of `names` that one claims, or else the first listener. Returns `None`
    /// if that listener does not admit `peer`.
    pub(crate) fn select(&self, names: [Option<&str>; 2], peer: IpAddr) -> Option<&Arc<Service>> {
        let is_shared = self.services.len() > 1;
        let named = names.into_iter().flatten().filter(|_| is_shared).find_map(|name| self.claimant(name));
        named.or(self.services.first()).filter(|service| self.admits(service, peer))
    }

    fn claimant(&self, host: &str) -> Option<&Arc<Service>> {
        let suffix = self.suffixes.iter().find(|(_, suffix)| host.ends_with(suffix));
        let claims = self.exact.get(host).into_iter().chain(suffix.map(|(claim, _)| claim));
        self.services.get(claims.min()?.service)
    }

    fn admits(&self, service: &Service, peer: IpAddr) -> bool {
        !self.is_ingress || service.allowed_sources.iter().any(|range| range.contains(&peer))
    }
}
