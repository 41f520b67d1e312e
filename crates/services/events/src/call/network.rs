//! The addresses that API destinations and subscriptions may connect to.

use std::time::Duration;

use barque_context::MasterContext;
use barque_outbound::{AddressPolicy, Client, Proxies, system_roots, tls_config};
use barque_service_kit::Error;
use ipnet::IpNet;
use reqwest::{Method, RequestBuilder, Url};
use tokio::sync::OnceCell;

use super::Failure;

/// AWS's timeout of a call.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Explains a refused address to the owner of the API destination.
const FORBIDDEN: &str = "loopback, link-local and metadata addresses, and plain HTTP for API destinations, are allowed only within the masters' setting api_destination_networks";

#[derive(Default)]
struct Network {
    allowed: Vec<IpNet>,
    /// The client for `allowed` only, and the one for all routable addresses.
    clients: [OnceCell<Client>; 2],
}

/// Lets API destinations and subscriptions call any address in `networks`, also without TLS.
pub fn allow_networks(master: &MasterContext, networks: Vec<IpNet>) {
    master.set_local(Network { allowed: networks, ..Network::default() });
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

/// Converts the error of a call.
pub(super) fn to_failure(error: impl Into<barque_outbound::Error>) -> Failure {
    let error = error.into();
    if matches!(error, barque_outbound::Error::Forbidden(_)) {
        return Failure::permanent(format!("The endpoint cannot be called: {FORBIDDEN}."));
    }

    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }

    let message = format!("The endpoint cannot be called: {cause}.");
    let is_invalid = matches!(&error, barque_outbound::Error::Request(error) if error.is_builder());
    if is_invalid { Failure::permanent(message) } else { Failure::transient(message) }
}

/// Starts the request of an API destination. It uses no proxy and follows no redirect.
pub(super) async fn request(
    master: &MasterContext,
    method: Method,
    url: Url,
) -> Result<RequestBuilder, Failure> {
    let is_routable = url.scheme() == "https";
    start(master, method, url, is_routable).await
}

/// Like [`request`], but also allows plain HTTP to every routable address, as SNS does.
pub(super) async fn routable_request(
    master: &MasterContext,
    method: Method,
    url: Url,
) -> Result<RequestBuilder, Failure> {
    start(master, method, url, true).await
}

async fn start(
    master: &MasterContext,
    method: Method,
    url: Url,
    is_routable: bool,
) -> Result<RequestBuilder, Failure> {
    let network = master.local::<Network>();
    let allowed = network.allowed.clone();
    let policy = if is_routable { AddressPolicy::RoutableOr(allowed) } else { AddressPolicy::Only(allowed) };

    let cell = &network.clients[usize::from(is_routable)];
    let built = cell
        .get_or_try_init(
            || async move { tokio::task::spawn_blocking(move || build(policy, is_routable)).await? },
        )
        .await;
    let client =
        built.map_err(|error| Failure::transient(format!("Failed to create an HTTP client: {error}.")))?;
    client.request(method, url).await.map_err(to_failure)
}

fn build(policy: AddressPolicy, uses_tls: bool) -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
    let roots = if uses_tls { system_roots() } else { rustls::RootCertStore::empty() };
    let tls = tls_config(roots)?;
    Ok(Client::new(policy, &Proxies::default(), |builder| {
        builder
            .tls_backend_preconfigured(tls)
            .timeout(TIMEOUT)
            .user_agent("Amazon/EventBridge/ApiDestinations")
    })?)
}
