//! Registry settings: credentials, trusted CAs and proxies.

use std::collections::BTreeMap;
use std::time::Duration;

use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::OciDistributionError;
use oci_client::manifest::ImageIndexEntry;
use oci_client::{Client, Reference};

use super::platform::{self, Platform};
use super::reference;

/// Timeout for establishing a connection to a registry.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Connection settings for registries.
#[derive(Debug, Clone, Default)]
pub struct Registries {
    /// Per-registry settings, keyed by `host` or `host:port`.
    pub overrides: BTreeMap<String, RegistrySettings>,
    /// Proxies for registries that are not on this host.
    pub proxies: Proxies,
}

/// Settings for one registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegistrySettings {
    /// Whether to connect without TLS. A loopback registry without its own CA certificates is always accessed
    /// without TLS.
    pub plain_http: bool,
    /// DER-encoded CA certificates to trust in addition to the host's.
    pub ca_certificates: Vec<Vec<u8>>,
}

/// Proxies, as `host:port` or a URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    /// Proxy for plain HTTP registries, and for all registries if `https` is unset.
    pub http: Option<String>,
    /// Proxy for HTTPS registries.
    pub https: Option<String>,
    /// Comma-separated hosts, domains and networks that bypass the proxy.
    pub no_proxy: String,
}

impl Registries {
    /// Creates a client for a single pull. Clients are not reused because they cache the first credentials
    /// used for a host.
    pub(super) fn client(
        &self,
        image: &Reference,
        read_timeout: Duration,
    ) -> Result<Client, OciDistributionError> {
        // Fails only if a provider is already installed, which is fine.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let registry = image.resolve_registry();
        let overrides = self.overrides.get(registry).or_else(|| self.overrides.get(image.registry()));
        let settings = overrides.cloned().unwrap_or_default();
        let is_local = reference::is_local_registry(registry);
        let is_plain = settings.plain_http || is_local && settings.ca_certificates.is_empty();
        let certificate = |data| Certificate { encoding: CertificateEncoding::Der, data };
        let no_proxy = match self.proxies.no_proxy.as_str() {
            _ if is_local => reference::host(registry),
            no_proxy => no_proxy,
        };
        let proxy =
            |proxy: &Option<String>| proxy.as_deref().filter(|address| !address.is_empty()).map(proxy_url);
        let http_proxy = proxy(&self.proxies.http);
        Client::try_from(ClientConfig {
            protocol: if is_plain { ClientProtocol::Http } else { ClientProtocol::Https },
            extra_root_certificates: settings.ca_certificates.into_iter().map(certificate).collect(),
            connect_timeout: Some(CONNECT_TIMEOUT),
            read_timeout: Some(read_timeout),
            user_agent: concat!("barque/", env!("CARGO_PKG_VERSION")),
            https_proxy: proxy(&self.proxies.https).or_else(|| http_proxy.clone()),
            http_proxy,
            no_proxy: Some(no_proxy.to_owned()),
            platform_resolver: Some(Box::new(select_manifest)),
            ..ClientConfig::default()
        })
    }
}

/// Returns the digest of the best manifest for this host.
fn select_manifest(manifests: &[ImageIndexEntry]) -> Option<String> {
    let supported = platform::supported(manifests, |entry| {
        entry.platform.as_ref().map(|platform| Platform {
            os: platform.os.to_string(),
            architecture: platform.architecture.to_string(),
            variant: platform.variant.clone(),
        })
    });
    supported.first().map(|entry| entry.digest.clone())
}

/// Adds the `http://` scheme, which proxy settings often omit.
fn proxy_url(proxy: &str) -> String {
    if proxy.contains("://") { proxy.to_owned() } else { format!("http://{proxy}") }
}
