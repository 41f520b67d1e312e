//! Applies an address policy to an HTTP client.

use std::net::SocketAddr;
use std::sync::Arc;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder, redirect};
use rustls::RootCertStore;

use crate::policy::{AddressPolicy, Forbidden};

impl AddressPolicy {
    /// Returns the builder of a client that resolves names to allowed addresses only, and follows no redirect.
    /// If a name has no such address, the root cause of the request's error is [`Forbidden`].
    pub fn client_builder(&self) -> ClientBuilder {
        // The provider may already be installed.
        let _ = rustls::crypto::ring::default_provider().install_default();

        let builder = Client::builder().redirect(redirect::Policy::none());
        match self {
            Self::Unrestricted => builder,
            Self::RoutableOr(_) | Self::Only(_) => builder.dns_resolver(Arc::new(self.clone())).no_proxy(),
        }
    }

    /// Returns a redirect policy that follows at most `redirects_max` redirects, each to an allowed address.
    #[must_use]
    pub fn redirects(&self, redirects_max: usize) -> redirect::Policy {
        let policy = self.clone();
        redirect::Policy::custom(move |attempt| match policy.check(attempt.url()) {
            Ok(()) => redirect::Policy::limited(redirects_max).redirect(attempt),
            Err(error) => attempt.error(error),
        })
    }
}

impl Resolve for AddressPolicy {
    fn resolve(&self, name: Name) -> Resolving {
        let policy = self.clone();
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let addresses: Vec<SocketAddr> = found.filter(|address| policy.allows(address.ip())).collect();
            if addresses.is_empty() {
                Err(Forbidden.into())
            } else {
                Ok(Box::new(addresses.into_iter()) as Addrs)
            }
        })
    }
}

/// Reads the system's CA certificates from disk, blocking the thread. The result is empty if there are none.
#[must_use]
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}
