//! Compiles a target group with its targets.

use std::collections::BTreeMap;

use barque_proxy_api as api;
use barque_routing::elb::{self, Arn, Attributes, LoadBalancer, Member, TargetGroup, TargetType, attribute};
use barque_service_kit::{Resource, StoreError, View};
use barque_state::State;

use super::balancer::duration_ms;
use super::security;
use crate::model::{Group, GroupMember};

pub(super) fn members(
    view: &View<'_>,
    state: &State,
    row: &TargetGroup,
) -> Result<Vec<GroupMember>, StoreError> {
    let is_disconnected = |id| state.instance(id).is_none_or(|instance| !instance.connected);
    let is_simulated = |id| state.instance(id).is_some_and(|instance| super::is_simulated(instance));
    let members = row.members(view, state)?.into_iter().map(|member| GroupMember {
        is_disconnected: member.instance.is_some_and(is_disconnected),
        is_simulated: member.task.is_some() && member.instance.is_some_and(is_simulated),
        member,
        health: None,
        exclusion: None,
    });
    Ok(members.collect())
}

pub(super) fn compile(
    view: &View<'_>,
    row: TargetGroup,
    members: Vec<GroupMember>,
) -> Result<Group, StoreError> {
    let balancer = row.load_balancer(view)?.map(|balancer| balancer.value);
    let health = view.referrers::<elb::TargetHealth>(&TargetGroup::key(&row.id()), None);
    let mut health: BTreeMap<_, _> =
        health.map(|it| it.map(|it| (it.key.clone(), it.value))).collect::<Result<_, _>>()?;

    // A check of a relocated host port would reach the listener that has taken its number.
    let mut settings = settings(view, &row);
    let mut relocated = members.iter().map(|it| &it.member).filter(|it| it.port != it.declared_port);
    if let Some(check) = &mut settings.health_check
        && relocated.any(|it| check.port == u32::from(it.declared_port))
    {
        check.port = 0;
    }

    let members = members.into_iter().map(|it| GroupMember {
        health: balancer.as_ref().and_then(|_| health.remove(&it.member.key)),
        exclusion: balancer.as_ref().and_then(|balancer| exclusion(view, balancer, &row, &it.member)),
        ..it
    });
    Ok(Group {
        members: members.collect(),
        obsolete_health: health.into_values().map(|health| health.id()).collect(),
        draining_rows: draining_rows(view, &row)?,
        ecs_name: row.ecs_name(view),
        is_cross_zone: balancer.as_ref().is_none_or(|balancer| row.is_cross_zone(balancer)),
        balancer: balancer.map(|balancer| balancer.id()),
        deregistration_delay_ms: duration_ms(&row, attribute::DEREGISTRATION_DELAY),
        settings,
        row,
    })
}

fn draining_rows(view: &View<'_>, row: &TargetGroup) -> Result<Vec<elb::Target>, StoreError> {
    let owner = if row.is_classic() {
        LoadBalancer::key(&row.classic_load_balancer)
    } else {
        TargetGroup::key(&row.id())
    };
    let targets = view.referrers::<elb::Target>(&owner, None).map(|target| target.map(|target| target.value));
    targets.filter(|target| !matches!(target, Ok(target) if target.drain_ends_at_ms == 0)).collect()
}

/// Returns why a target can receive no traffic, whatever its health.
fn exclusion(
    view: &View<'_>,
    balancer: &LoadBalancer,
    row: &TargetGroup,
    member: &Member,
) -> Option<&'static str> {
    let Some(address) = member.address else {
        return Some("The instance is not registered or has no address");
    };
    let is_enabled = |name: &String| balancer.zones.iter().any(|zone| zone.name == *name);
    if !row.is_cross_zone(balancer) && !member.zone.as_ref().is_none_or(is_enabled) {
        return Some("Target is in an Availability Zone that is not enabled for the load balancer");
    }
    let is_udp = row.protocol() == elb::Protocol::Udp;

    let host = member.instance.filter(|_| member.task.is_none());
    let node = host.and_then(|id| view.get::<elb::Node>(&format!("{}:{id}", balancer.id())).ok()?);
    let port = format!("{}/{}", member.port, if is_udp { "udp" } else { "tcp" });
    if node.is_some_and(|node| {
        node.ports.contains(&port) && node.ingress_address == address.to_string() && node.errors.is_empty()
    }) {
        return Some("The load balancer itself listens on this port of the instance");
    }

    (row.target_type() != TargetType::Ip
        && !security::allows_target(view, balancer, is_udp, (address, member.declared_port)))
    .then_some("The load balancer's security groups do not allow outbound traffic to the target")
}

fn settings(view: &View<'_>, row: &TargetGroup) -> api::GroupSettings {
    let protocol_version = match row.protocol_version() {
        elb::ProtocolVersion::Unspecified | elb::ProtocolVersion::Http1 => api::ProtocolVersion::Unspecified,
        elb::ProtocolVersion::Http2 => api::ProtocolVersion::Http2,
        elb::ProtocolVersion::Grpc => api::ProtocolVersion::Grpc,
    };
    let algorithm = match row.attribute(attribute::ALGORITHM) {
        "least_outstanding_requests" => api::Algorithm::LeastOutstandingRequests,
        "weighted_random" => api::Algorithm::WeightedRandom,
        _ => api::Algorithm::Unspecified,
    };
    let proxy_protocol =
        match (row.flag(attribute::PROXY_PROTOCOL_V1), row.flag(attribute::PROXY_PROTOCOL_V2)) {
            (_, true) => api::ProxyProtocol::V2,
            (true, false) => api::ProxyProtocol::V1,
            (false, false) => api::ProxyProtocol::Unspecified,
        };
    api::GroupSettings {
        arn: row.arn(view.scope()),
        protocol: protocol(row.protocol()).into(),
        protocol_version: protocol_version.into(),
        algorithm: algorithm.into(),
        slow_start_s: row.number(attribute::SLOW_START),
        stickiness: row.flag(attribute::STICKINESS).then(|| stickiness(row)),
        health_check: row.health_check.as_ref().map(health_check),
        proxy_protocol: proxy_protocol.into(),
        resets_removed_targets: row.is_classic() || row.flag(attribute::DRAIN_TERMINATION),
        resets_unhealthy_targets: !row.is_classic() && row.flag(attribute::UNHEALTHY_TERMINATION),
        uses_host_network: row.target_type() != TargetType::Ip,
        ..api::GroupSettings::default()
    }
}

fn stickiness(row: &TargetGroup) -> api::Stickiness {
    let (kind, duration_s) = match row.attribute(attribute::STICKINESS_TYPE) {
        "app_cookie" => (api::StickinessKind::AppCookie, row.number(attribute::APP_COOKIE_DURATION)),
        "source_ip" => (api::StickinessKind::SourceIp, 0),
        _ => (api::StickinessKind::LbCookie, row.number(attribute::LB_COOKIE_DURATION)),
    };
    api::Stickiness {
        kind: kind.into(),
        duration_s,
        cookie_name: row.attribute(attribute::APP_COOKIE_NAME).to_owned(),
    }
}

fn health_check(check: &elb::HealthCheck) -> api::HealthCheck {
    api::HealthCheck {
        protocol: protocol(check.protocol()).into(),
        port: check.port,
        path: check.path.clone(),
        interval_ms: u64::from(check.interval_s) * 1000,
        timeout_ms: u64::from(check.timeout_s) * 1000,
        healthy_threshold: check.healthy_threshold,
        unhealthy_threshold: check.unhealthy_threshold,
        matcher: check.matcher.clone(),
    }
}

pub(super) const fn protocol(protocol: elb::Protocol) -> api::Protocol {
    match protocol {
        elb::Protocol::Unspecified => api::Protocol::Unspecified,
        elb::Protocol::Http => api::Protocol::Http,
        elb::Protocol::Https => api::Protocol::Https,
        elb::Protocol::Tcp | elb::Protocol::TcpUdp => api::Protocol::Tcp,
        elb::Protocol::Tls => api::Protocol::Tls,
        elb::Protocol::Udp => api::Protocol::Udp,
    }
}
