//! One health check, on a connection of its own.

use crate::group::Upstream;
use crate::proxy_protocol;
use barque_proxy_api::{GroupSettings, HealthCheck, Protocol, ProtocolVersion, ProxyProtocol};
use barque_proxy_http::{Stream, target_tls_config};
use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, HOST, TE, USER_AGENT};
use http::{HeaderMap, Request};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

type AnyError = Box<dyn Error + Send + Sync>;

const CHECKER: &str = "ELB-HealthChecker/2.0";
/// A gRPC message without fields.
const EMPTY_MESSAGE: &[u8] = &[0; 5];
/// The limit for the head of a response, and for the body that is read.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// A failed check, with AWS's description.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("Health checks failed with these codes: [{0}]")]
    Code(u16),
    #[error("Request timed out")]
    Timeout,
    #[error("Health checks failed")]
    Other,
}

impl Failure {
    /// Returns AWS's reason code.
    pub(super) const fn reason(&self) -> &'static str {
        match self {
            Self::Code(_) => "Target.ResponseCodeMismatch",
            Self::Timeout => "Target.Timeout",
            Self::Other => "Target.FailedHealthChecks",
        }
    }
}

pub(super) async fn run(
    upstream: &Upstream,
    address: SocketAddr,
    check: &HealthCheck,
) -> Result<(), Failure> {
    let version = upstream.setting(GroupSettings::protocol_version);
    let matcher = match check.matcher.as_str() {
        "" if version == ProtocolVersion::Grpc => "12",
        "" => "200",
        matcher => matcher,
    };
    let timeout = Duration::from_millis(check.timeout_ms);
    match tokio::time::timeout(timeout, exchange(upstream, address, check, version)).await {
        Ok(Ok(Some(code))) if !is_listed(code, matcher) => Err(Failure::Code(code)),
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => {
            tracing::debug!(%address, error, "health check failed");
            Err(Failure::Other)
        }
        Err(_) => Err(Failure::Timeout),
    }
}

/// Returns whether `code` is in a list such as `200,300-399`.
fn is_listed(code: u16, matcher: &str) -> bool {
    matcher.split(',').any(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        matches!((first.trim().parse(), last.trim().parse()), (Ok(first), Ok(last)) if (first..=last).contains(&code))
    })
}

/// Returns the HTTP status or gRPC code, or `None` for a check that only connects.
async fn exchange(
    upstream: &Upstream,
    address: SocketAddr,
    check: &HealthCheck,
    version: ProtocolVersion,
) -> Result<Option<u16>, AnyError> {
    let mut socket = upstream.dialer.tcp(address).await?;
    if upstream.setting(GroupSettings::proxy_protocol) == ProxyProtocol::V2 {
        socket.write_all(proxy_protocol::LOCAL_V2).await?;
    }
    let is_http2 = version != ProtocolVersion::Unspecified;
    let is_tls = matches!(check.protocol(), Protocol::Https | Protocol::Tls);
    let stream: Box<dyn Stream> = if is_tls {
        Box::new(TlsConnector::from(target_tls_config(is_http2)).connect(address.ip().into(), socket).await?)
    } else {
        Box::new(socket)
    };
    if matches!(check.protocol(), Protocol::Tcp | Protocol::Tls) {
        return Ok(None);
    }
    let path = if check.path.is_empty() { "/" } else { &check.path };
    let request = Request::builder().header(USER_AGENT, CHECKER);
    if !is_http2 {
        let request = request.uri(path).header(HOST, address.to_string()).header(CONNECTION, "close");
        return request_http1(stream, request.body(Full::default())?).await.map(Some);
    }
    let request = request.uri(format!("{}://{address}{path}", if is_tls { "https" } else { "http" }));
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    if version != ProtocolVersion::Grpc {
        return Ok(Some(sender.send_request(request.body(Full::default())?).await?.status().as_u16()));
    }
    let request = request.method("POST").header(CONTENT_TYPE, "application/grpc").header(TE, "trailers");
    let response = sender.send_request(request.body(Full::new(Bytes::from_static(EMPTY_MESSAGE)))?).await?;
    let code = |headers: &HeaderMap| headers.get("grpc-status")?.to_str().ok()?.parse().ok();
    if let Some(code) = code(response.headers()) {
        return Ok(Some(code));
    }
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await?;
    Ok(Some(body.trailers().and_then(code).ok_or("the response has no gRPC status")?))
}

async fn request_http1(stream: Box<dyn Stream>, request: Request<Full<Bytes>>) -> Result<u16, AnyError> {
    let (mut sender, connection) =
        http1::Builder::new().max_buf_size(RESPONSE_BYTES_MAX).handshake(TokioIo::new(stream)).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let response = sender.send_request(request).await?;
    let status = response.status().as_u16();
    // Closing with unread data would reset the connection, which targets log as an error.
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect();
    let _ = tokio::time::timeout(Duration::from_millis(50), body).await;
    Ok(status)
}

#[cfg(test)]
mod tests {
    use super::is_listed;

    #[test]
    fn matchers_have_codes_and_inclusive_ranges() {
        let listed = [199, 200, 201, 300, 399, 400].map(|code| is_listed(code, "200, 300-399"));
        assert_eq!(listed, [false, true, false, true, true, false]);
    }
}
