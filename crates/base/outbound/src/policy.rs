//! The addresses that a client may connect to.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use reqwest::Url;

/// The metadata services of clouds that are not at link-local addresses.
const METADATA_SERVICES: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// A host has no address that the policy allows.
#[derive(Debug, thiserror::Error)]
#[error(
    "the host has no address in an allowed network: use another host, or ask an operator to allow its network"
)]
pub struct Forbidden;

/// The addresses that the clients of one purpose may connect to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddressPolicy {
    /// Every address, directly or through the proxy that the environment names.
    Unrestricted,
    /// These networks, and every public or private unicast address other than loopback, link-local and metadata
    /// addresses.
    RoutableOr(Vec<IpNet>),
    /// These networks only.
    Only(Vec<IpNet>),
}

impl AddressPolicy {
    /// Checks a URL whose host is a literal address, which a client's resolver never sees. A name always passes.
    ///
    /// # Errors
    ///
    /// Returns [`Forbidden`] if the address is not allowed.
    pub fn check(&self, url: &Url) -> Result<(), Forbidden> {
        let literal = url.host_str().and_then(|host| host.trim_matches(['[', ']']).parse().ok());
        if literal.is_none_or(|address| self.allows(address)) { Ok(()) } else { Err(Forbidden) }
    }

    pub(crate) fn allows(&self, address: IpAddr) -> bool {
        // An IPv4-mapped IPv6 address reaches the same host as the IPv4 address.
        let address = address.to_canonical();
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&address));

        match self {
            Self::Unrestricted => true,
            Self::RoutableOr(networks) => is_in(networks) || !is_restricted(address),
            Self::Only(networks) => is_in(networks),
        }
    }
}

fn is_restricted(address: IpAddr) -> bool {
    let is_local = match address {
        IpAddr::V4(address) => address.is_link_local() || address.is_broadcast() || address.octets()[0] == 0,
        IpAddr::V6(address) => address.is_unicast_link_local() || address.is_unspecified(),
    };
    is_local || address.is_loopback() || address.is_multicast() || METADATA_SERVICES.contains(&address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_literal_addresses() {
        let networks: Vec<IpNet> = vec!["127.0.0.2/32".parse().unwrap()];
        let policies = [
            AddressPolicy::Unrestricted,
            AddressPolicy::RoutableOr(networks.clone()),
            AddressPolicy::Only(networks),
        ];

        for (host, expected) in [
            ("127.0.0.2", [true, true, true]),
            ("10.0.0.1", [true, true, false]),
            ("127.0.0.1", [true, false, false]),
            ("[::ffff:169.254.169.254]", [true, false, false]),
            ("100.100.100.200", [true, false, false]),
        ] {
            let url = Url::parse(&format!("https://{host}/")).unwrap();
            assert_eq!(policies.each_ref().map(|policy| policy.check(&url).is_ok()), expected, "{host}");
        }
    }
}
