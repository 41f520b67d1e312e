//! Properties of the connection on which a request arrived.

/// Marks requests that arrived over TLS.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OverTls;
