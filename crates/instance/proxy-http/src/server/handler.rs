//! Takes one request from its head to its response.

use super::Connection;
use super::tunnel::Tunnel;
use crate::access_log::Entry;
use crate::body::{RequestBody, ResponseBody, Source};
use crate::exchange::Exchange;
use crate::forward::forward;
use crate::listener::Action;
use crate::request::{Host, Request, restore_uri};
use crate::{Listener, headers};
use barque_proxy_api::{DesyncMode, NodeKind};
use http::header::{CONNECTION, CONTENT_LENGTH, LOCATION, UPGRADE};
use http::{HeaderValue, Method, Response, StatusCode, Version};
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(super) async fn handle(
    connection: Arc<Connection>,
    request: http::Request<Incoming>,
) -> Result<Response<ResponseBody>, Infallible> {
    let (mut head, body) = request.into_parts();
    let is_http2 = head.version == Version::HTTP_2;
    let raw = if is_http2 { Some(None) } else { connection.heads.lock().pop_front() };
    let is_intact =
        raw.as_ref().is_some_and(|raw| raw.as_ref().is_none_or(|raw| restore_uri(&mut head, raw)));

    let permit = connection.client.requests.as_ref().map(|(budget, holder)| budget.acquire(holder));
    let is_within_limit = !matches!(permit, Some(None));

    let host = Host::of(&head).filter(|_| is_intact);
    let name = host.as_ref().map(Host::canonical_name);
    let listener = (connection.route)(name.as_deref().filter(|name| !name.is_empty()));
    let Some(listener) = listener.filter(|_| is_within_limit) else {
        let mut response = Source::status_page(StatusCode::SERVICE_UNAVAILABLE);
        request_close(head.version, &mut response);
        return Ok(response.map(|source| ResponseBody::new(source, None)));
    };
    connection.activity.use_timeouts_of(&listener);
    let host =
        host.and_then(
            |host| if host.name().is_empty() { default_host(&listener, &connection) } else { Some(host) },
        );
    let has_valid_host = host.is_some();
    let mut request = Request::new(head, host.unwrap_or_default(), RequestBody::new(body, &connection));
    request.raw = raw.flatten();
    let mut exchange = Exchange::new(connection, listener.clone(), request.body.progress());
    exchange.permit = permit.flatten();

    let result = match admit(&mut request, &mut exchange, has_valid_host) {
        Err(status) => Err(status),
        Ok(()) => {
            let rule = listener.find_rule(&request, exchange.connection.client.peer.ip());
            if let Some(entry) = &mut exchange.log_entry {
                entry.rule = Some((rule.priority, rule.action.name()));
            }
            match &rule.action {
                Action::Forward(action) => forward(action, &mut request, &mut exchange).await,
                Action::Redirect(redirect) => redirect.respond(&request, &exchange.connection.client),
                Action::FixedResponse(fixed) => Ok(fixed.respond()),
            }
        }
    };
    Ok(finish(result, &mut request, exchange))
}

fn default_host(listener: &Listener, connection: &Connection) -> Option<Host> {
    listener
        .default_host
        .as_deref()
        .and_then(Host::parse)
        .or_else(|| Host::parse(&connection.client.local.to_string()))
}

/// Validates a request, and starts its trace and its log entry.
fn admit(request: &mut Request, exchange: &mut Exchange, has_valid_host: bool) -> Result<(), StatusCode> {
    let listener = &exchange.listener;
    let size = request.validate();
    if listener.kind == NodeKind::Application {
        request.trace_id = headers::trace_id(&request.head.headers);
    }
    if listener.access_log.is_some() {
        exchange.log_entry = Some(Box::new(Entry::new(request, &exchange.connection)));
    }
    exchange.received_bytes = size? as u64;
    let is_blocked = request.ambiguity.is_some() && listener.settings.desync_mode() == DesyncMode::Strictest;
    if has_valid_host && !is_blocked { Ok(()) } else { Err(StatusCode::BAD_REQUEST) }
}

fn finish(
    result: Result<Response<Source>, StatusCode>,
    request: &mut Request,
    mut exchange: Exchange,
) -> Response<ResponseBody> {
    // After a bad request, the position of the next one in the stream is in doubt.
    let is_bad_request = result.as_ref().is_err_and(StatusCode::is_client_error);
    let mut response = result.unwrap_or_else(Source::status_page);
    if request.head.method == Method::HEAD
        && let Source::Fixed(body) = response.body_mut()
    {
        let length = std::mem::take(body).len();
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    let header_bytes: usize =
        response.headers().iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
    exchange
        .record_response(response.status().as_u16(), ("HTTP/1.1 200 OK\r\n\r\n".len() + header_bytes) as u64);
    if let (Some(entry), None) = (&mut exchange.log_entry, exchange.target_time) {
        entry.redirect_url = response.headers().get(LOCATION).cloned();
    }
    if response.status() == StatusCode::SWITCHING_PROTOCOLS
        && let Source::Http1(transfer) = response.body_mut()
        && let (Some(target), Some(client)) =
            (transfer.take_connection(), request.head.extensions.remove::<OnUpgrade>())
    {
        let connection = exchange.connection.clone();
        *connection.tunnel.lock() = Some(Box::new(Tunnel { client, target, exchange }));
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("upgrade"));
        response.headers_mut().insert(UPGRADE, HeaderValue::from_static("websocket"));
        return response.map(|source| ResponseBody::new(source, None));
    }
    if is_bad_request || request.ambiguity.is_some() || exchange.connection.activity.is_closing.load(Relaxed)
    {
        request_close(request.head.version, &mut response);
    }
    response.map(|source| ResponseBody::new(source, Some(exchange)))
}

/// Makes hyper close an HTTP/1 connection after the response.
fn request_close(version: Version, response: &mut Response<Source>) {
    if version != Version::HTTP_2 {
        *response.version_mut() = version;
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
}
