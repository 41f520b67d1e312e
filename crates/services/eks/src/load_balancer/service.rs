//! Derives a Network Load Balancer from a Service. Whatever cannot be honored is an error.

use super::annotations::{Annotations, HealthCheckKeys};
use super::certificates;
use super::objects::Service;
use super::spec::{self, Environment, Refusal, Spec};
use crate::stored::Backend;
use barque_routing::elb::{HealthCheck, Listener, LoadBalancerType, Protocol, Rule, TargetGroup, attribute};
use std::collections::BTreeMap;

const PREFIX: &str = "service.beta.kubernetes.io/aws-load-balancer-";
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";
/// The port on which kube-proxy reports its health.
const KUBE_PROXY_PORT: u16 = 10_256;
const BOOLEAN: [(&str, bool); 2] = [("true", true), ("false", false)];
const HEALTH_CHECK: HealthCheckKeys = HealthCheckKeys {
    interval_s: "healthcheck-interval",
    timeout_s: "healthcheck-timeout",
    healthy_threshold: "healthcheck-healthy-threshold",
    unhealthy_threshold: "healthcheck-unhealthy-threshold",
    matcher: "healthcheck-success-codes",
};

pub(super) fn spec(service: &Service, environment: &Environment<'_>) -> Result<Spec, Refusal> {
    if !service.spec.load_balancer_ip.is_empty() {
        return Err(Refusal::Field("loadBalancerIP"));
    }
    // The targets see the load balancer's addresses, not those of the clients.
    if service.spec.session_affinity == "ClientIP" {
        return Err(Refusal::Field("sessionAffinity: ClientIP"));
    }

    let mut annotations = Annotations::of(PREFIX, &[&service.metadata]);
    let mut spec = Spec::default();
    spec.balancer.set_type(LoadBalancerType::Network);
    spec.balancer.is_internal = is_internal(service, &mut annotations)?;

    let is_cross_zone = annotations.choice("cross-zone-load-balancing-enabled", &BOOLEAN)?.unwrap_or(true);
    spec.balancer.attributes.insert(attribute::CROSS_ZONE.to_owned(), is_cross_zone.to_string());
    spec.annotate(&mut annotations, ["name", "attributes", "additional-resource-tags"], environment.network)?;
    spec.admit(source_ranges(service).into_iter())?;

    add_ports(&mut spec, service, &mut annotations)?;
    terminate_tls(&mut spec, service, &mut annotations, environment)?;
    annotations.finish()?;
    spec.checked()
}

fn is_internal(service: &Service, annotations: &mut Annotations<'_>) -> Result<bool, Refusal> {
    let flag = annotations.choice("internal", &[("true", true), ("0.0.0.0/0", true), ("false", false)])?;
    let scheme = annotations.choice("scheme", &[("internal", true), ("internet-facing", false)])?;

    // Manifests for the AWS Load Balancer Controller rely on its default, which is an internal load balancer.
    let is_for_controller = annotations.choice("type", &[("external", true), ("nlb", false)])? == Some(true);
    let default = is_for_controller || service.spec.load_balancer_class.is_some();

    // If the two annotations disagree, the load balancer is not exposed.
    Ok(flag.max(scheme).unwrap_or(default))
}

/// Returns the ranges of the field or, failing that, of the older annotation. Without either, all clients are allowed.
fn source_ranges(service: &Service) -> Vec<&str> {
    let ranges = &service.spec.load_balancer_source_ranges;
    if !ranges.is_empty() {
        return ranges.iter().map(String::as_str).collect();
    }

    let annotation = service.metadata.annotations.get(SOURCE_RANGES).filter(|it| !it.trim().is_empty());
    annotation.map_or("0.0.0.0/0", String::as_str).split(',').collect()
}

fn add_ports(spec: &mut Spec, service: &Service, annotations: &mut Annotations<'_>) -> Result<(), Refusal> {
    let has_pod_targets =
        annotations.choice("nlb-target-type", &[("ip", true), ("instance", false)])? == Some(true);
    annotations.choice("backend-protocol", &[("tcp", ())])?;

    // Each port reads the same annotations.
    let unread = annotations.clone();
    for (port, (protocol, backend)) in ports(service, has_pod_targets)? {
        *annotations = unread.clone();
        let group = target_group(service, annotations, protocol, &backend)?;

        let listener = Listener { port: port.into(), protocol: protocol.into(), ..Listener::default() };
        let rule = Rule { action: Some(spec::forward(port.to_string())), ..Rule::default() };
        spec.listeners.insert(port.into(), (listener, vec![rule]));
        spec.groups.insert(port.to_string(), (TargetGroup { port: port.into(), ..group }, backend));
    }
    Ok(())
}

fn ports(service: &Service, has_pod_targets: bool) -> Result<BTreeMap<u16, (Protocol, Backend)>, Refusal> {
    let mut ports = BTreeMap::new();

    for port in &service.spec.ports {
        let protocol = match port.protocol.as_str() {
            "TCP" => Protocol::Tcp,
            "UDP" => Protocol::Udp,
            _ => return Err(Refusal::Protocol(port.port)),
        };
        let backend = spec::backend(service, port, has_pod_targets)?;

        let (first_protocol, first) = ports.entry(port.port).or_insert((protocol, backend.clone()));
        if first.node_port != backend.node_port {
            return Err(Refusal::NodePort(port.port));
        }
        if *first_protocol != protocol {
            *first_protocol = Protocol::TcpUdp;
        }
    }
    Ok(ports)
}

fn target_group(
    service: &Service,
    annotations: &mut Annotations<'_>,
    protocol: Protocol,
    backend: &Backend,
) -> Result<TargetGroup, Refusal> {
    let mut group = TargetGroup { protocol: protocol.into(), ..TargetGroup::default() };
    group.attributes = annotations.attributes("target-group-attributes", &group)?;
    if annotations
        .parse("proxy-protocol", |value| (value == "*" && protocol != Protocol::Udp).then_some(()))?
        .is_some()
    {
        group.attributes.insert(attribute::PROXY_PROTOCOL_V2.to_owned(), true.to_string());
    }

    // Checks also start with the header of the proxy protocol, which kube-proxy does not accept.
    let uses_proxy_protocol =
        group.attributes.get(attribute::PROXY_PROTOCOL_V2).is_some_and(|it| it == "true");
    let is_custom =
        ["healthcheck-protocol", "healthcheck-path"].iter().any(|key| annotations.unread.contains_key(key));
    let mut check = HealthCheck {
        protocol: Protocol::Tcp.into(),
        path: "/".into(),
        matcher: "200-399".into(),
        ..HealthCheck::default()
    };
    if backend.node_port != 0 && !uses_proxy_protocol && !is_custom {
        check.set_protocol(Protocol::Http);
        check.port = Some(service.spec.health_check_node_port)
            .filter(|port| *port != 0)
            .unwrap_or(KUBE_PROXY_PORT)
            .into();
        check.path = "/healthz".into();
    } else if annotations.unread.contains_key("healthcheck-path") {
        check.set_protocol(Protocol::Http);
    }

    group.health_check = Some(annotations.health_check(&HEALTH_CHECK, check)?);
    Ok(group)
}

/// Turns the TCP listeners that the annotations select into TLS listeners.
fn terminate_tls(
    spec: &mut Spec,
    service: &Service,
    annotations: &mut Annotations<'_>,
    environment: &Environment<'_>,
) -> Result<(), Refusal> {
    let ids = environment.certificates.named(annotations.take("ssl-cert"))?;
    if ids.is_empty() {
        return Ok(());
    }
    let policy = certificates::ssl_policy(annotations, "ssl-negotiation-policy")?;

    let all = &service.spec.ports;
    let find = |name: &str| all.iter().find(|port| port.name == name || port.port.to_string() == name);
    let selected = annotations.parse("ssl-ports", |list| match list {
        "*" => Some(all.iter().collect()),
        _ => list.split(',').map(|name| find(name.trim())).collect::<Option<Vec<_>>>(),
    })?;

    for port in selected.unwrap_or_else(|| all.iter().collect()) {
        let Some((listener, _)) = spec.listeners.get_mut(&port.port.into()) else { continue };
        if listener.protocol().has_udp() {
            return Err(Refusal::Field("TLS on a port that has UDP"));
        }

        listener.set_protocol(Protocol::Tls);
        certificates::attach(listener, &ids, policy);
    }
    Ok(())
}
