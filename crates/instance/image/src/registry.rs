//! Registries: who we are to them, whom we trust, and the way there.

use std::collections::BTreeMap;
use std::time::Duration;

use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::OciDistributionError;
use oci_client::{Client, Reference};

use super::reference;

/// A registry that does not even accept a connection is given up on after this.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How registries are reached.
#[derive(Debug, Clone, Default)]
pub struct Registries {
    /// Those that are unlike others, by `host` or `host:port`.
    pub special: BTreeMap<String, RegistrySettings>,
    /// The way to those that are not on this machine.
    pub proxies: Proxies,
}

/// What is special about a registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegistrySettings {
    /// It is spoken to without TLS, as one of this machine is if it has no authority of its own.
    pub plain_http: bool,
    /// Authorities trusted beside those that the machine trusts: certificates in DER.
    pub authorities: Vec<Vec<u8>>,
}

/// Proxies, as `host:port` or a URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    /// For registries without TLS, and for all others if `https` is unset.
    pub http: Option<String>,
    /// For registries with TLS.
    pub https: Option<String>,
    /// Hosts, domains and networks reached without a proxy, with commas between.
    pub none_for: String,
}

impl Registries {
    /// A client for one pull: it remembers the first credentials that it sees for a host.
    pub(super) fn client(
        &self,
        image: &Reference,
        inactivity: Duration,
    ) -> Result<Client, OciDistributionError> {
        // Fails only if a provider is installed already, which is as good.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let registry = image.resolve_registry();
        let special = self.special.get(registry).or_else(|| self.special.get(image.registry()));
        let settings = special.cloned().unwrap_or_default();
        let is_local = reference::is_local_registry(registry);
        let is_plain = settings.plain_http || is_local && settings.authorities.is_empty();
        let certificate = |data| Certificate { encoding: CertificateEncoding::Der, data };
        let none_for = match self.proxies.none_for.as_str() {
            _ if is_local => reference::host(registry),
            none_for => none_for,
        };
        let proxy = |proxy: &Option<String>| proxy.as_deref().filter(|it| !it.is_empty()).map(url);
        let http_proxy = proxy(&self.proxies.http);
        Client::try_from(ClientConfig {
            protocol: if is_plain { ClientProtocol::Http } else { ClientProtocol::Https },
            extra_root_certificates: settings.authorities.into_iter().map(certificate).collect(),
            connect_timeout: Some(CONNECT_TIMEOUT),
            read_timeout: Some(inactivity),
            user_agent: concat!("barque/", env!("CARGO_PKG_VERSION")),
            https_proxy: proxy(&self.proxies.https).or_else(|| http_proxy.clone()),
            http_proxy,
            no_proxy: Some(none_for.to_owned()),
            ..ClientConfig::default()
        })
    }
}

/// Proxies are often written without `http://`.
fn url(proxy: &str) -> String {
    if proxy.contains("://") { proxy.to_owned() } else { format!("http://{proxy}") }
}
