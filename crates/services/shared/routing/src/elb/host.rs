//! The addresses and ports of hosts at which load balancers accept clients.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use barque_model::{ContainerInstance, Port, attribute};
use barque_proxy_api::FurtherAddresses;
use barque_service_kit::{StoreError, View};

use super::{Listener, LoadBalancer, Node, Protocol};

/// The number of spare addresses of a host whose ingress address is a loopback address.
const LOOPBACK_SPARES: u32 = 200;

/// The addresses of an instance that can host nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostAddresses {
    /// The ingress address.
    pub ingress: Ipv4Addr,
    /// The addresses in the agent's other settings.
    pub further: FurtherAddresses,
}

impl HostAddresses {
    /// Returns `None` for an instance that hosts no nodes.
    #[must_use]
    pub fn of(instance: &ContainerInstance) -> Option<Self> {
        // The masters remove this attribute from a host that was not granted ingress.
        let ingress = instance.attribute(attribute::INGRESS_ADDRESS).filter(|_| !instance.is_fargate())?;
        let attributes =
            instance.attributes.iter().filter_map(|it| Some((it.name.as_str(), it.value.as_deref()?)));

        Some(Self { ingress: ingress.parse().ok()?, further: FurtherAddresses::from_attributes(attributes) })
    }

    /// Returns the addresses for load balancers that need their own. Loopback has them without configuration.
    pub fn spare(&self) -> impl Iterator<Item = IpAddr> {
        let loopback = (1..=LOOPBACK_SPARES).filter(|_| self.ingress.is_loopback());
        let loopback =
            loopback.map(|number| Ipv4Addr::from_bits(self.ingress.to_bits() ^ (number << 16)).into());

        self.further.spare.iter().copied().chain(loopback)
    }

    /// Returns the addresses besides the ingress address that `balancer` shares with others on this host.
    pub fn extra_for(&self, balancer: &LoadBalancer) -> impl Iterator<Item = IpAddr> {
        self.further.extra.iter().copied().filter(|address| balancer.listens_on(*address))
    }

    /// Returns the own addresses of `balancer` that this host offers.
    pub fn own_for(&self, balancer: &LoadBalancer) -> impl Iterator<Item = IpAddr> {
        let own = balancer.own_addresses.iter().filter_map(|address| address.parse().ok());
        own.filter(|own| balancer.listens_on(*own) && self.spare().any(|spare| spare == *own))
    }

    /// Sets the addresses of a node of `balancer` on this host.
    pub fn assign(&self, balancer: &LoadBalancer, node: &mut Node) {
        let is_shared = balancer.own_addresses.is_empty();
        let mut addresses: Vec<IpAddr> = if is_shared {
            [self.ingress.into()].into_iter().chain(self.extra_for(balancer)).collect()
        } else {
            self.own_for(balancer).collect()
        };
        addresses.sort_by_key(IpAddr::is_ipv6);

        // An extra IPv4 address may be floating without a holder, so it is published only on request.
        let published = addresses.iter().enumerate().filter_map(|(position, address)| {
            let is_default = position == 0 || address.is_ipv6();
            self.further.published.get(address).or(is_default.then_some(address))
        });
        node.published_addresses = published.map(IpAddr::to_string).collect();

        let mut texts = addresses.iter().map(IpAddr::to_string);
        node.ingress_address =
            addresses.first().filter(|it| it.is_ipv4()).and_then(|_| texts.next()).unwrap_or_default();
        node.further_addresses = texts.collect();

        if node.published_addresses == [node.ingress_address.as_str()] {
            node.published_addresses.clear();
        }
    }
}

impl LoadBalancer {
    const fn listens_on(&self, address: IpAddr) -> bool {
        !self.is_internal && (address.is_ipv4() || self.is_dualstack)
    }

    /// Returns the own addresses that the load balancer should have: those that a host still offers, and for each family
    /// that fewer than two hosts serve, a spare one on every other host. Without an IPv4 address, it keeps what it has.
    #[must_use]
    pub fn wanted_addresses<'a>(
        &self,
        hosts: &[&HostAddresses],
        all: impl Iterator<Item = &'a Self>,
    ) -> Vec<String> {
        let others =
            all.filter(|other| other.dns_name != self.dns_name).flat_map(|other| &other.own_addresses);
        let shared =
            hosts.iter().flat_map(|host| host.further.extra.iter().copied().chain([host.ingress.into()]));
        let taken: BTreeSet<IpAddr> =
            others.filter_map(|address| address.parse().ok()).chain(shared).collect();

        let mut chosen: BTreeSet<IpAddr> = hosts.iter().flat_map(|host| host.own_for(self)).collect();
        for is_ipv4 in [true, false] {
            let has_family = |address: &IpAddr| address.is_ipv4() == is_ipv4 && self.listens_on(*address);
            if hosts.iter().filter(|host| host.own_for(self).any(|it| has_family(&it))).count() >= 2 {
                continue;
            }

            for host in hosts {
                let free = || host.spare().filter(|address| has_family(address) && !taken.contains(address));
                // A floating address serves all hosts that list it.
                if !free().any(|address| chosen.contains(&address)) {
                    chosen.extend(free().next());
                }
            }
        }

        if chosen.iter().any(IpAddr::is_ipv4) {
            chosen.iter().map(IpAddr::to_string).collect()
        } else {
            self.own_addresses.clone()
        }
    }

    /// Sets the own addresses to the [wanted](Self::wanted_addresses) ones, and returns whether they have changed.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn refresh_own_addresses(&mut self, view: &View<'_>) -> Result<bool, StoreError> {
        let hosts =
            Vec::from_iter(view.instances().iter().filter_map(|instance| HostAddresses::of(instance)));
        let all: Vec<_> = view.list::<Self>("", None).collect::<Result<_, _>>()?;
        let wanted = self.wanted_addresses(&Vec::from_iter(&hosts), all.iter().map(|row| &row.value));

        Ok(std::mem::replace(&mut self.own_addresses, wanted) != self.own_addresses)
    }

    /// Returns whether clients resolve the DNS name to 127.0.0.1, whatever the nodes' addresses are.
    #[must_use]
    pub fn is_on_localhost(&self) -> bool {
        self.dns_name.ends_with(".localhost")
    }
}

impl Listener {
    /// Returns the ports that the listener binds.
    pub fn host_ports(&self) -> impl Iterator<Item = Port> + use<> {
        let has_tcp = self.protocol() != Protocol::Udp;
        let has_udp = matches!(self.protocol(), Protocol::Udp | Protocol::TcpUdp);
        let number = u16::try_from(self.port).unwrap_or_default();

        let protocols =
            [has_tcp.then_some(barque_model::Protocol::Tcp), has_udp.then_some(barque_model::Protocol::Udp)];
        protocols.into_iter().flatten().map(move |protocol| Port { protocol, number })
    }
}
