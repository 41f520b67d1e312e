//! Compiles a load balancer with its listeners and certificates.

use std::collections::{BTreeMap, BTreeSet};

use barque_proxy_api as api;
use barque_routing::elb::{self, Attributes, LoadBalancer, LoadBalancerType, attribute};
use barque_service_kit::{Resource, StoreError, Stored, View};

use super::{group, rule, security};
use crate::model::Balancer;

/// The number of claims that a listener's row records, which keeps it within the size limit.
const CLAIMS_MAX: usize = 700;

pub(super) fn compile(view: &View<'_>, stored: Stored<LoadBalancer>) -> Result<Balancer, StoreError> {
    let cookie_key = stored.secret.as_ref().and_then(|secret| view.open(secret).ok()).unwrap_or_default();
    let row = stored.value;
    let kind = match row.r#type() {
        LoadBalancerType::Application => api::NodeKind::Application,
        LoadBalancerType::Network => api::NodeKind::Network,
        LoadBalancerType::Classic | LoadBalancerType::Unspecified => api::NodeKind::Classic,
    };
    let template = api::Node {
        kind: kind.into(),
        host_names: vec![row.dns_name.clone()],
        created_at_ms: row.created_at_ms,
        http: (kind != api::NodeKind::Network).then(|| http_settings(&row, cookie_key)),
        ..api::Node::default()
    };
    let nodes =
        row.nodes(view)?.into_iter().filter_map(|node| Some((node.instance.parse().ok()?, node.value)));
    let listeners = row.listeners(view)?;
    let mut balancer = Balancer { nodes: nodes.collect(), row, template, ..Balancer::default() };
    for listener in &listeners {
        add_listener(view, &mut balancer, listener)?;
    }
    let names: BTreeMap<_, _> =
        balancer.certificates.iter().map(|(id, it)| (id.clone(), it.names())).collect();
    for row in &listeners {
        let id = row.id();
        let Some(listener) = balancer.template.listeners.iter().find(|it| it.id == id) else { continue };
        let patterns = balancer.template.claims(listener, |id| names.get(id).cloned().unwrap_or_default());
        let claims =
            [api::PORT_CLAIM].into_iter().chain(patterns.iter().map(String::as_str)).take(CLAIMS_MAX);
        let claims: BTreeSet<String> = claims.map(|pattern| claim_prefix(row) + pattern).collect();
        if !claims.iter().eq(row.claimed_at_ms.keys()) {
            balancer.changed_claims.insert(id, claims);
        }
    }
    Ok(balancer)
}

/// Returns the start of the keys in `claimed_at_ms`. A listener that changes its port or protocol loses its claims.
fn claim_prefix(row: &elb::Listener) -> String {
    format!("{}/{}/", row.protocol, row.port)
}

fn http_settings(row: &LoadBalancer, cookie_key: Vec<u8>) -> api::HttpSettings {
    let desync_mode = match row.attribute(attribute::DESYNC_MITIGATION_MODE) {
        "monitor" => api::DesyncMode::Monitor,
        "strictest" => api::DesyncMode::Strictest,
        _ => api::DesyncMode::Unspecified,
    };
    let forwarded_for_mode = match row.attribute(attribute::XFF_MODE) {
        "preserve" => api::ForwardedForMode::Preserve,
        "remove" => api::ForwardedForMode::Remove,
        _ => api::ForwardedForMode::Unspecified,
    };
    api::HttpSettings {
        idle_timeout_ms: duration_ms(row, attribute::IDLE_TIMEOUT),
        client_keep_alive_ms: duration_ms(row, attribute::CLIENT_KEEP_ALIVE),
        is_http2_disabled: !row.flag(attribute::HTTP2),
        desync_mode: desync_mode.into(),
        drops_invalid_headers: row.flag(attribute::DROP_INVALID_HEADER_FIELDS),
        preserves_host_header: row.flag(attribute::PRESERVE_HOST_HEADER),
        forwarded_for_mode: forwarded_for_mode.into(),
        forwards_client_port: row.flag(attribute::XFF_CLIENT_PORT),
        has_access_log: row.flag(attribute::ACCESS_LOGS),
        access_log_name: row.id(),
        forwards_tls_details: row.flag(attribute::TLS_DETAILS),
        cookie_key,
    }
}

fn add_listener(view: &View<'_>, balancer: &mut Balancer, row: &elb::Listener) -> Result<(), StoreError> {
    let tls = row.protocol().is_encrypted().then(|| tls(view, balancer, row));
    if tls.as_ref().is_some_and(|tls| tls.certificates.is_empty()) {
        // A proxy would refuse its whole configuration, including that of other load balancers.
        return Ok(());
    }
    let rules: Vec<api::Rule> =
        row.rules(view)?.into_iter().map(|stored| rule::compile(stored.value)).collect();
    let prefix = claim_prefix(row);
    let claims = row.claimed_at_ms.iter();
    let claims = claims.filter_map(|(key, since)| Some((key.strip_prefix(&prefix)?.to_owned(), *since)));
    let udp = (row.protocol() == elb::Protocol::TcpUdp).then_some(api::Protocol::Udp);
    for protocol in [group::protocol(row.protocol())].into_iter().chain(udp) {
        let is_udp = protocol == api::Protocol::Udp;
        let idle_timeout_ms = match balancer.row.r#type() {
            LoadBalancerType::Network if is_udp => 0,
            LoadBalancerType::Network => duration_ms(row, attribute::TCP_IDLE_TIMEOUT),
            LoadBalancerType::Application | LoadBalancerType::Classic | LoadBalancerType::Unspecified => {
                duration_ms(&balancer.row, attribute::IDLE_TIMEOUT)
            }
        };
        balancer.template.listeners.push(api::Listener {
            id: row.id(),
            protocol: protocol.into(),
            port: row.port,
            allowed_sources: security::allowed_sources(view, &balancer.row, is_udp, row.port),
            tls: tls.clone(),
            rules: rules.clone(),
            idle_timeout_ms,
            claimed_at_ms: claims.clone().collect(),
            is_exclusive: row.exposure() == elb::Exposure::Exclusive,
            ..api::Listener::default()
        });
    }
    Ok(())
}

fn tls(view: &View<'_>, balancer: &mut Balancer, row: &elb::Listener) -> api::Tls {
    let mut certificates = Vec::new();
    for id in row.all_certificates() {
        match certificate(view, id) {
            Ok(certificate) => {
                balancer.certificates.insert(id.clone(), certificate);
                certificates.push(id.clone());
            }
            Err(error) => balancer.errors.push(error.to_string()),
        }
    }
    api::Tls {
        certificates,
        requires_tls13: row.requires_tls13(),
        alpn_protocols: row.alpn_protocols().iter().map(|name| (*name).to_owned()).collect(),
    }
}

fn certificate(view: &View<'_>, id: &str) -> Result<api::Certificate, StoreError> {
    let missing = || StoreError::NotFound(elb::Certificate::key(id));
    let row = view.get::<elb::Certificate>(id)?.ok_or_else(missing)?;
    let key = view.open(row.secret.as_ref().ok_or_else(missing)?)?;
    Ok(api::Certificate {
        chain_pem: format!("{}\n{}", row.certificate_pem.trim_end(), row.chain_pem),
        private_key_pem: String::from_utf8_lossy(&key).into_owned(),
    })
}

pub(super) fn duration_ms(resource: &impl Attributes, key: &str) -> u64 {
    u64::from(resource.number(key)) * 1000
}
