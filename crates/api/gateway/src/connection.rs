//! Properties of the connection on which a request arrived.

use axum::extract::Request;
use barque_identity::{Caller, Peer};
use barque_service_kit::Origin;
use http::Extensions;

/// Marks requests that arrived over TLS.
#[derive(Debug, Clone, Copy)]
pub struct OverTls;

/// Returns the origin of a request. Headers, which the client controls, do not affect it.
pub(crate) fn origin(extensions: &Extensions) -> Origin {
    let peer = extensions.get::<Peer>();
    // Agents proxy their containers' requests over their own authenticated TLS connections.
    let is_from_agent = peer.is_some_and(|peer| matches!(peer.caller, Caller::Authenticated(_)));
    let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
    Origin { source, is_tls: is_from_agent || extensions.get::<OverTls>().is_some() }
}

/// Adds the [`Origin`] of a request to its extensions.
pub(crate) async fn add_origin(mut request: Request) -> Request {
    let origin = origin(request.extensions());
    request.extensions_mut().insert(origin);
    request
}
