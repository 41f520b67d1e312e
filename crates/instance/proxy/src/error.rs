//! The reasons for which a node's configuration is refused.

use std::sync::Arc;

/// Why a node's configuration is refused. The message is shown on the load balancer.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum NodeError {
    #[error("{kind} {id} is missing from the configuration")]
    Missing { kind: &'static str, id: String },
    #[error("invalid {field}: '{value}'")]
    Invalid { field: &'static str, value: String },
    #[error("certificate {id} is unusable: {cause}")]
    Certificate { id: String, cause: String },
    #[error("failed to configure TLS: {0}")]
    Tls(#[from] rustls::Error),
    #[error(transparent)]
    Http(Arc<barque_proxy_http::ConfigError>),
    #[error("failed to open the access log: {0}")]
    AccessLog(Arc<std::io::Error>),
}

impl NodeError {
    pub(crate) fn invalid(field: &'static str, value: impl ToString) -> Self {
        Self::Invalid { field, value: value.to_string() }
    }
}

impl From<barque_proxy_http::ConfigError> for NodeError {
    fn from(error: barque_proxy_http::ConfigError) -> Self {
        Self::Http(Arc::new(error))
    }
}
