//! The addresses that API destinations may connect to.
//!
//! An address is checked when the connection is made, so a DNS record that changes afterwards gains nothing.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use barque_operations::Operations;
use barque_service_kit::Error;
use ipnet::IpNet;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, Url};
use tokio::sync::OnceCell;

use super::Failure;

/// AWS's timeout of a call.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The metadata services of clouds that are not at link-local addresses.
const METADATA_SERVICES: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// An endpoint has no address that may be called.
#[derive(Debug, thiserror::Error)]
#[error(
    "loopback, link-local and metadata addresses, and plain HTTP, are allowed only within the masters' setting api_destination_networks"
)]
pub(super) struct Forbidden;

#[derive(Default)]
struct Network {
    allowed: Vec<IpNet>,
    /// The clients for HTTP and for HTTPS.
    clients: [OnceCell<Client>; 2],
}

/// Lets API destinations call any address in `networks`, also without TLS.
pub fn allow_networks(operations: &Operations, networks: Vec<IpNet>) {
    operations.set_local(Network { allowed: networks, ..Network::default() });
}

/// Parses the URL of an endpoint.
pub(crate) fn parse_url(text: &str) -> Result<Url, Error> {
    let is_valid = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && url.host_str().is_some_and(|host| !host.contains('*'))
            && url.username().is_empty()
            && url.password().is_none()
    };
    Url::parse(text)
        .ok()
        .filter(is_valid)
        .ok_or_else(|| Error::invalid("The endpoint must be an HTTPS or HTTP URL without credentials."))
}

#[derive(Clone)]
struct Filter {
    allowed: Vec<IpNet>,
    is_tls: bool,
}

impl Filter {
    fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.allowed.iter().any(|network| network.contains(&address))
            || self.is_tls && !is_restricted(address)
    }
}

fn is_restricted(address: IpAddr) -> bool {
    let is_local = match address {
        IpAddr::V4(address) => address.is_link_local() || address.is_broadcast() || address.octets()[0] == 0,
        IpAddr::V6(address) => address.is_unicast_link_local() || address.is_unspecified(),
    };
    is_local || address.is_loopback() || address.is_multicast() || METADATA_SERVICES.contains(&address)
}

impl Resolve for Filter {
    fn resolve(&self, name: Name) -> Resolving {
        let filter = self.clone();
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let addresses: Vec<SocketAddr> = found.filter(|address| filter.allows(address.ip())).collect();
            if addresses.is_empty() {
                Err(Forbidden.into())
            } else {
                Ok(Box::new(addresses.into_iter()) as Addrs)
            }
        })
    }
}

/// Returns the client for a URL. It uses no proxy and follows no redirect.
pub(super) async fn client(operations: &Operations, url: &Url) -> Result<Client, Failure> {
    let network = operations.local::<Network>();
    let filter = Filter { allowed: network.allowed.clone(), is_tls: url.scheme() == "https" };
    // The resolver does not see literal addresses.
    let literal = url.host_str().and_then(|host| host.trim_matches(['[', ']']).parse().ok());
    if literal.is_some_and(|address| !filter.allows(address)) {
        return Err(Failure::permanent(format!("The endpoint cannot be called: {Forbidden}.")));
    }
    let cell = &network.clients[usize::from(filter.is_tls)];
    let built = cell.get_or_try_init(|| async { tokio::task::spawn_blocking(|| build(filter)).await? }).await;
    built.cloned().map_err(|error| Failure::transient(format!("Failed to create an HTTP client: {error}.")))
}

fn build(filter: Filter) -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
    let mut roots = rustls::RootCertStore::empty();
    if filter.is_tls {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    let tls = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let tls = tls.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth();
    Ok(Client::builder()
        .tls_backend_preconfigured(tls)
        .dns_resolver(Arc::new(filter))
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .timeout(TIMEOUT)
        .user_agent("Amazon/EventBridge/ApiDestinations")
        .build()?)
}
