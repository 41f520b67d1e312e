//! The addresses that a client may connect to.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use ipnet::IpNet;

use crate::Forbidden;

/// The address of an agent's relay to the built-in registry. Runtimes use plain HTTP and no proxy for any loopback
/// address. This one is not 127.0.0.1, so that the images of relays differ from those of other local registries.
pub const RELAY_HOST: &str = "127.0.70.30";

/// The link-local networks, and the metadata services of clouds that are outside them.
pub static METADATA_NETWORKS: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    networks(
        "169.254.0.0/16 100.100.100.200/32 168.63.129.16/32 192.0.0.192/32 fe80::/10 fd00:ec2::/32 \
         fd20:ce::254/128 fd00:c1::a9fe:a9fe/128 fd00:42::42/128 fd00:a9fe:a9fe::1/128",
    )
});
/// The unspecified addresses, which reach this host, and multicast and broadcast.
static NOT_UNICAST: LazyLock<Vec<IpNet>> =
    LazyLock::new(|| networks("0.0.0.0/8 224.0.0.0/4 255.255.255.255/32 ::/128 ff00::/8"));
/// Private and reserved networks. For IPv6, that is all but 2000::/3.
static PRIVATE: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    networks(
        "10.0.0.0/8 100.64.0.0/10 172.16.0.0/12 192.0.0.0/24 192.168.0.0/16 198.18.0.0/15 240.0.0.0/4 \
         ::/3 4000::/2 8000::/1",
    )
});

/// A host that reaches everything through a proxy may have no working resolver, so this is short.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses that a client may connect to. The networks are the operator's exceptions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddressPolicy {
    /// Every address. This is only for servers that the operator has chosen.
    Unrestricted,
    /// Like [`Self::RoutableOr`], and loopback.
    LoopbackOr(Vec<IpNet>),
    /// These networks, and every unicast address other than loopback and [`METADATA_NETWORKS`].
    RoutableOr(Vec<IpNet>),
    /// Like [`Self::RoutableOr`], without private networks and the addresses of this host.
    PublicOr(Vec<IpNet>),
    /// These networks only.
    Only(Vec<IpNet>),
}

impl Default for AddressPolicy {
    fn default() -> Self {
        Self::RoutableOr(Vec::new())
    }
}

impl AddressPolicy {
    /// Returns the policy for a pull from the registry at `host`. It allows the agent's relay, and does not let a
    /// remote registry refer to loopback.
    #[must_use]
    pub fn for_registry(&self, host: &str) -> Self {
        match self {
            _ if host == RELAY_HOST => Self::Only(networks(&format!("{RELAY_HOST}/32"))),
            Self::LoopbackOr(networks) if !is_loopback(host) => Self::RoutableOr(networks.clone()),
            Self::Unrestricted
            | Self::LoopbackOr(_)
            | Self::RoutableOr(_)
            | Self::PublicOr(_)
            | Self::Only(_) => self.clone(),
        }
    }

    /// Returns the allowed addresses of `location`, which is `host:port`. Connect to these, not to the name.
    ///
    /// # Errors
    ///
    /// Returns the resolver's error, or one that wraps [`Forbidden`] if no address is allowed.
    pub async fn resolve(&self, location: &str) -> io::Result<Vec<SocketAddr>> {
        let found = tokio::net::lookup_host(location).await?;
        let allowed: Vec<SocketAddr> = found.filter(|address| self.allows(address.ip())).collect();
        if allowed.is_empty() { Err(io::Error::other(Forbidden)) } else { Ok(allowed) }
    }

    /// Checks a host to which a proxy or the Docker Engine will connect. They resolve the name again, possibly with
    /// another result, so a name that does not resolve here passes.
    ///
    /// # Errors
    ///
    /// Returns [`Forbidden`] if any address of the host is not allowed.
    pub async fn check_host(&self, host: &str) -> Result<(), Forbidden> {
        if *self == Self::Unrestricted {
            return Ok(());
        }

        let lookup = tokio::net::lookup_host((host.trim_matches(['[', ']']), 0));
        let Ok(Ok(mut found)) = tokio::time::timeout(CHECK_TIMEOUT, lookup).await else { return Ok(()) };
        if found.all(|address| self.allows(address.ip())) { Ok(()) } else { Err(Forbidden) }
    }

    pub(crate) fn allows(&self, address: IpAddr) -> bool {
        let address = canonical(address);
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&address));
        let is_routable = !address.is_loopback() && !is_in(&METADATA_NETWORKS) && !is_in(&NOT_UNICAST);

        match self {
            Self::Unrestricted => true,
            Self::LoopbackOr(networks) => is_in(networks) || is_routable || address.is_loopback(),
            Self::RoutableOr(networks) => is_in(networks) || is_routable,
            Self::PublicOr(networks) => {
                is_in(networks) || is_routable && !is_in(&PRIVATE) && !is_own(address)
            }
            Self::Only(networks) => is_in(networks),
        }
    }
}

/// Returns the address in the host of a URL, unless the host is a name.
pub(crate) fn literal(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

pub(crate) fn is_loopback(host: &str) -> bool {
    host == "localhost" || literal(host).is_some_and(|address| address.is_loopback())
}

/// Returns the IPv4 address that an IPv4-mapped or NAT64 address reaches.
fn canonical(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(address) if address.segments()[..6] == [0x64, 0xff9b, 0, 0, 0, 0] => {
            Ipv4Addr::from_bits(address.to_bits() as u32).into()
        }
        IpAddr::V4(_) | IpAddr::V6(_) => address.to_canonical(),
    }
}

/// Returns whether an interface has the address. Connections to it bypass the firewall in front of the host.
fn is_own(address: IpAddr) -> bool {
    let Ok(interfaces) = nix::ifaddrs::getifaddrs() else { return true };
    interfaces.filter_map(|interface| interface.address).any(|own| {
        own.as_sockaddr_in().is_some_and(|own| own.ip() == address)
            || own.as_sockaddr_in6().is_some_and(|own| own.ip() == address)
    })
}

fn networks(list: &str) -> Vec<IpNet> {
    list.split_whitespace().map(|network| network.parse().expect("the constant is valid")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_policy_allows_its_addresses() {
        let exceptions = networks("127.0.0.2/32");
        let policies = [
            AddressPolicy::LoopbackOr(exceptions.clone()),
            AddressPolicy::RoutableOr(exceptions.clone()),
            AddressPolicy::PublicOr(exceptions.clone()),
            AddressPolicy::Only(exceptions),
        ];

        // Each policy allows less than the one before it.
        for (host, allowing) in [
            ("127.0.0.2", 4),
            ("203.0.113.77", 3),
            ("[2001:db8::77]", 3),
            ("10.0.0.1", 2),
            ("[fd12::1]", 2),
            ("[64:ff9b::10.0.0.1]", 2),
            ("127.0.0.1", 1),
            ("localhost", 1),
            ("0x7f.1", 1),
            ("0.0.0.0", 0),
            ("[::]", 0),
            ("[::ffff:169.254.169.254]", 0),
            ("[64:ff9b::169.254.169.254]", 0),
            ("[fd00:ec2::254]", 0),
            ("100.100.100.200", 0),
        ] {
            for (position, policy) in policies.iter().enumerate() {
                let resolved = policy.resolve(&format!("{host}:1")).await;
                assert_eq!(resolved.is_ok(), position < allowing, "{host} {policy:?}");
                assert_eq!(policy.check_host(host).await.is_ok(), position < allowing, "{host} {policy:?}");
            }
        }
    }

    #[test]
    fn only_a_local_registry_may_refer_to_loopback() {
        let localhost = IpAddr::from(Ipv4Addr::LOCALHOST);
        let policy = AddressPolicy::LoopbackOr(Vec::new());
        assert!(policy.for_registry("localhost").allows(localhost));
        assert!(!policy.for_registry("registry.example").allows(localhost));

        let relay = AddressPolicy::PublicOr(Vec::new()).for_registry(RELAY_HOST);
        assert!(relay.allows(RELAY_HOST.parse().unwrap()) && !relay.allows(localhost));
    }

    #[test]
    fn recognizes_the_addresses_of_this_host() {
        assert!(is_own(Ipv4Addr::LOCALHOST.into()));
        assert!(!is_own(Ipv4Addr::new(203, 0, 113, 77).into()));
    }
}
