//! Registry settings: credentials, trusted CAs and proxies.

use std::collections::BTreeMap;
use std::time::Duration;

use barque_outbound::{AddressPolicy, Client, Proxies, Repository};
use barque_runtime::RegistryCredentials;
use oci_client::Reference;
use reqwest::{Certificate, Url};

use super::{ImageError, reference};

/// Connection settings for registries.
#[derive(Debug, Clone)]
pub struct Registries {
    /// Per-registry settings, keyed by `host` or `host:port`.
    pub overrides: BTreeMap<String, RegistrySettings>,
    /// Proxies for registries that are not on this host.
    pub proxies: Proxies,
    /// The addresses of registries, and of the token services and redirects that they refer to.
    pub addresses: AddressPolicy,
}

impl Default for Registries {
    fn default() -> Self {
        let addresses = AddressPolicy::LoopbackOr(Vec::new());
        Self { overrides: BTreeMap::new(), proxies: Proxies::default(), addresses }
    }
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

impl Registries {
    /// Returns the repository of an image, for a single pull.
    pub(super) fn repository(
        &self,
        image: &Reference,
        credentials: Option<&RegistryCredentials>,
        read_timeout: Duration,
    ) -> Result<Repository, ImageError> {
        let registry = image.resolve_registry();
        let invalid = |cause: &dyn std::error::Error| {
            ImageError::Registry(format!("failed to create a client for the registry {registry}: {cause}"))
        };

        let overrides = self.overrides.get(registry).or_else(|| self.overrides.get(image.registry()));
        let settings = overrides.cloned().unwrap_or_default();
        let is_local = reference::is_local_registry(registry);
        let is_plain = settings.plain_http || is_local && settings.ca_certificates.is_empty();
        let scheme = if is_plain { "http" } else { "https" };
        let url = Url::parse(&format!("{scheme}://{registry}")).map_err(|error| invalid(&error))?;

        let authorities = settings.ca_certificates.iter().map(|der| Certificate::from_der(der));
        let authorities = authorities.collect::<Result<Vec<_>, _>>().map_err(|error| invalid(&error))?;
        let policy = self.addresses.for_registry(reference::host(registry));
        let client = Client::new(policy, &self.proxies, |builder| {
            builder.tls_certs_merge(authorities).read_timeout(read_timeout)
        });

        let login = credentials.map(|login| (login.user.as_str(), login.password.as_str()));
        Ok(Repository::new(client.map_err(|error| invalid(&error))?, url, image.repository(), login))
    }
}
