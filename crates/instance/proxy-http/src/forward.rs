//! The forward action: stickiness, the selection of a target, and retries.

use crate::body::Source;
use crate::cookie::{self, Binding, GROUP_COOKIE};
use crate::error::{Failure, aws_status};
use crate::exchange::Exchange;
use crate::headers::Rewriter;
use crate::listener::Forward;
use crate::request::Request;
use crate::upstream::{http1, http2};
use crate::{Lease, Listener, Metric, RETRIES_MAX, TargetGroup};
use barque_proxy_api::{ProtocolVersion, StickinessKind};
use http::{HeaderMap, Method, Response, StatusCode, Version};
use std::future::poll_fn;
use std::net::SocketAddr;

/// Sends a request to a target, and returns its response or the status of the failure.
pub(crate) async fn forward(
    action: &Forward,
    request: &mut Request,
    exchange: &mut Exchange,
) -> Result<Response<Source>, StatusCode> {
    let listener = &exchange.listener;
    let headers = &request.head.headers;
    let is_group_sticky = action.stickiness_duration_s > 0;
    let bound_groups =
        if is_group_sticky { listener.cookie_key.read(GROUP_COOKIE, headers) } else { Vec::new() };
    let selected = action.select(&bound_groups).ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let group = &*selected.group;
    let bound_targets = read_target_cookie(listener, group, headers);
    let bound = bound_targets.iter().find_map(|binding| group.select_by_id(binding.id));
    let lease = bound.filter(Lease::is_within_limit).or_else(|| group.select_for_request(&[]));
    let lease = lease.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    if !listener.is_service_connect() && !is_compatible(request, lease.settings.config.protocol_version()) {
        return Err(aws_status(464));
    }
    let mut response = send(group, lease, request, exchange).await.map_err(|failure| failure.status())?;
    exchange.target_time = Some(exchange.timer.started_at.elapsed());
    let listener = &exchange.listener;
    let headers = response.headers_mut();
    if let Some(lease) = &exchange.lease {
        write_target_cookie(listener, lease, &bound_targets, headers);
    }
    if is_group_sticky {
        listener.cookie_key.write(
            GROUP_COOKIE,
            selected.id,
            action.stickiness_duration_s,
            &bound_groups,
            headers,
        );
    }
    Ok(response)
}

fn is_compatible(request: &Request, version: ProtocolVersion) -> bool {
    match version {
        ProtocolVersion::Unspecified => !request.is_grpc(),
        ProtocolVersion::Http2 => request.head.version == Version::HTTP_2,
        ProtocolVersion::Grpc => {
            request.head.version == Version::HTTP_2 && request.head.method == Method::POST
        }
    }
}

/// Tries the leased target, and then others while that is safe.
async fn send(
    group: &TargetGroup,
    mut next: Lease,
    request: &mut Request,
    exchange: &mut Exchange,
) -> Result<Response<Source>, Failure> {
    let rewriter = Rewriter { listener: &exchange.listener, connection: &exchange.connection };
    let mut tried: Vec<SocketAddr> = Vec::new();
    loop {
        let lease = &*exchange.lease.insert(next);
        let is_read_only = request.is_replayable() && request.head.method.is_safe();
        let may_move = lease.has_alternative && is_read_only && tried.len() < RETRIES_MAX;
        let result = tokio::select! {
            biased;
            result = send_once(lease, request, rewriter) => result,
            failure = poll_fn(|context| exchange.timer.poll_expired(context, lease, may_move)) => Err(failure),
        };
        lease.observe(None);

        let may_replay = rewriter.listener.is_service_connect() && request.is_replayable();
        let may_retry = match &result {
            Ok(response) if !matches!(response.status().as_u16(), 502..=504) => return result,
            Err(Failure::ClientTimeout | Failure::MalformedBody) => return result,
            Ok(_) => may_replay,
            Err(Failure::Timeout) => false,
            Err(Failure::Silent) => true,
            Err(_) => may_replay || !request.is_sent,
        };
        lease.report_failure();
        if let Err(failure) = &result {
            tracing::debug!(target_address = %lease.address(), "request to a target failed: {failure}");
            if matches!(failure, Failure::Connect(_) | Failure::ConnectTimeout) {
                rewriter.listener.counters.add(Metric::TargetConnectionErrorCount, 1);
                group.counters().add(Metric::TargetConnectionErrorCount, 1);
            }
        }
        tried.push(lease.address());
        match (may_retry && tried.len() <= RETRIES_MAX).then(|| group.select_for_request(&tried)).flatten() {
            Some(other) => next = other,
            None => return result,
        }
    }
}

async fn send_once(
    lease: &Lease,
    request: &mut Request,
    rewriter: Rewriter<'_>,
) -> Result<Response<Source>, Failure> {
    if lease.settings.config.protocol_version() == ProtocolVersion::Unspecified {
        http1::send(lease, request, rewriter).await
    } else {
        // Boxing keeps the future of HTTP/1.1 requests small.
        Box::pin(http2::send(lease, request, rewriter)).await
    }
}

fn read_target_cookie(listener: &Listener, group: &TargetGroup, headers: &HeaderMap) -> Vec<Binding> {
    let Some(settings) = group.sticky_settings() else { return Vec::new() };
    let Some(stickiness) = &settings.config.stickiness else { return Vec::new() };
    let name = stickiness.cookie_name.as_bytes();
    let has_session = stickiness.kind() != StickinessKind::AppCookie
        || name == b"*"
        || cookie::request_cookies(headers).any(|(found, _)| found == name);
    if !has_session {
        return Vec::new();
    }
    listener.cookie_key.read(cookie::target_cookie(listener.kind, stickiness), headers)
}

fn write_target_cookie(listener: &Listener, lease: &Lease, previous: &[Binding], headers: &mut HeaderMap) {
    let Some(stickiness) = &lease.settings.config.stickiness else { return };
    let has_session = stickiness.kind() != StickinessKind::AppCookie
        || !previous.is_empty()
        || cookie::is_set(headers, &stickiness.cookie_name);
    if has_session {
        let name = cookie::target_cookie(listener.kind, stickiness);
        listener.cookie_key.write(name, lease.target.id, stickiness.duration_s, previous, headers);
    }
}
