//! Errors of outbound connections.

use reqwest::StatusCode;

/// A host has an address that the policy does not allow.
#[derive(Debug, thiserror::Error)]
#[error(
    "the address is not allowed: use another host, or ask an operator to add its network to the setting \
     outbound_networks"
)]
pub struct Forbidden;

/// A request failed. No variant quotes a URL, which may contain a signature, or a response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The policy refused the server, or an address that the server referred to.
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    /// The client requires TLS for this host.
    #[error("the server referred to {0} without TLS")]
    PlainHttp(String),
    /// The redirects did not end.
    #[error("the server redirected too often")]
    TooManyRedirects,
    /// A response has more than this number of bytes.
    #[error("the response exceeds the limit of {0} bytes")]
    TooLarge(usize),
    /// A registry's token service granted no token.
    #[error("the token service responded with {0} and no token")]
    NoToken(StatusCode),
    /// The request is invalid, or the connection failed.
    #[error(transparent)]
    Request(reqwest::Error),
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        let outermost: &dyn std::error::Error = &error;
        let mut causes = std::iter::successors(Some(outermost), |cause| cause.source());
        let is_forbidden = causes.any(|cause| cause.is::<Forbidden>());
        if is_forbidden { Forbidden.into() } else { Self::Request(error.without_url()) }
    }
}
