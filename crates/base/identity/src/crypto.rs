//! The TLS version and cryptography provider.

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::version::TLS13;
use std::sync::Arc;

/// ring is the one provider in this program.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// What Barque's own programs speak.
pub(crate) const TLS13_ONLY: &[&SupportedProtocolVersion] = &[&TLS13];
