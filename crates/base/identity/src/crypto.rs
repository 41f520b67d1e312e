//! The TLS version and cryptography provider.

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::version::TLS13;
use std::sync::Arc;

/// Returns the process's only crypto provider, ring.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// TLS versions used between Barque processes.
pub(crate) const TLS13_ONLY: &[&SupportedProtocolVersion] = &[&TLS13];
