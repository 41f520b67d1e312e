//! The rules and the target groups of one Ingress.

use super::{PREFIX, fixed_response};
use crate::kubernetes::{elements, text};
use crate::load_balancer::annotations::{Annotations, HealthCheckKeys};
use crate::load_balancer::objects::{Ingress, Service};
use crate::load_balancer::spec::{self, Refusal, Spec};
use barque_routing::elb::{
    Action, Condition, Field, HealthCheck, Protocol, ProtocolVersion, Rule, TargetGroup,
};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::cmp::Reverse;

/// ELB's limit for a pattern, less the `/*` of a prefix.
const PATH_BYTES_MAX: usize = 126;
const HEALTH_CHECK: HealthCheckKeys = HealthCheckKeys {
    interval_s: "healthcheck-interval-seconds",
    timeout_s: "healthcheck-timeout-seconds",
    healthy_threshold: "healthy-threshold-count",
    unhealthy_threshold: "unhealthy-threshold-count",
    matcher: "success-codes",
};

/// Returns the rules in the order of their precedence, and adds their target groups to `spec`.
pub(super) fn of(spec: &mut Spec, ingress: &Ingress, services: &[Service]) -> Result<Vec<Rule>, Refusal> {
    let hosts = elements(&ingress.spec["rules"]);
    let mut paths = Vec::from_iter(
        hosts.flat_map(|rule| elements(&rule["http"]["paths"]).map(|path| (text(&rule["host"]), path))),
    );

    // Kubernetes prefers an exact host to a wildcard, and then the longest path, and then an exact path to a prefix.
    paths.sort_by_key(|(host, path)| {
        let length = (path["pathType"] != "ImplementationSpecific")
            .then(|| text(&path["path"]).trim_end_matches('/').len());
        (host.is_empty(), host.starts_with('*'), Reverse(length), path["pathType"] != "Exact")
    });

    let mut rules = Vec::new();
    for (host, path) in paths {
        let host = (!host.is_empty()).then(|| condition(Field::HostHeader, vec![host.to_owned()]));
        let conditions = host.into_iter().chain([condition(Field::PathPattern, patterns(path)?)]).collect();
        rules.push(Rule {
            conditions,
            action: Some(action(spec, ingress, &path["backend"], services)?),
            ..Rule::default()
        });
    }

    if let Some(backend) = ingress.spec.get("defaultBackend") {
        rules.push(Rule { action: Some(action(spec, ingress, backend, services)?), ..Rule::default() });
    }
    Ok(rules)
}

fn condition(field: Field, values: Vec<String>) -> Condition {
    Condition { field: field.into(), values, ..Condition::default() }
}

fn patterns(rule: &Value) -> Result<Vec<String>, Refusal> {
    let path = text(&rule["path"]);
    let path_type = text(&rule["pathType"]);
    let is_plain = path.len() <= PATH_BYTES_MAX && path.bytes().all(|byte| byte.is_ascii_graphic());
    if !is_plain || path_type != "ImplementationSpecific" && path.contains(['*', '?']) {
        return Err(Refusal::Path(format!("{path:.200}")));
    }

    let prefix = path.trim_end_matches('/');
    Ok(match path_type {
        "Prefix" if !prefix.is_empty() => vec![prefix.to_owned(), format!("{prefix}/*")],
        "Exact" | "ImplementationSpecific" if !path.is_empty() => vec![path.to_owned()],
        _ => vec!["/*".to_owned()],
    })
}

/// Returns the action for a backend. As on AWS, a missing Service fails its own requests and no others.
fn action(
    spec: &mut Spec,
    ingress: &Ingress,
    backend: &Value,
    services: &[Service],
) -> Result<Action, Refusal> {
    let wanted = backend.get("service").ok_or(Refusal::Field("A backend that is not a Service"))?;
    let namespace = &ingress.metadata.namespace;
    let name = text(&wanted["name"]);

    let service = services.iter().find(|it| it.metadata.namespace == *namespace && it.metadata.name == name);
    let found = service.filter(|it| it.spec.r#type != "ExternalName").and_then(|service| {
        let mut ports = service.spec.ports.iter().filter(|port| port.protocol == "TCP");
        Some((
            service,
            ports
                .find(|port| wanted["port"]["number"] == port.port || wanted["port"]["name"] == port.name)?,
        ))
    });
    let Some((service, port)) = found else {
        spec.warnings.push(format!(
            "The Service {namespace}/{name} or its TCP port does not exist, so its requests fail with 503."
        ));
        return Ok(fixed_response(503));
    };

    let mut own = Annotations::of(PREFIX, &[&service.metadata]);
    target_group(&mut own)?;
    own.finish()?;

    let (group, has_pod_targets) =
        target_group(&mut Annotations::of(PREFIX, &[&ingress.metadata, &service.metadata]))?;
    let backend = spec::backend(service, port, has_pod_targets)?;

    // The settings are not part of the key, so that a change of them keeps the targets and their health.
    let digest = Sha256::digest(format!("{namespace}/{}/{name}/{}", ingress.metadata.name, port.port));
    let key = format!("{:.16}", format!("{digest:x}"));
    spec.groups.insert(key.clone(), (TargetGroup { port: port.port.into(), ..group }, backend));
    Ok(spec::forward(key))
}

/// Reads the settings of a target group, and whether its targets are the pods.
pub(super) fn target_group(annotations: &mut Annotations<'_>) -> Result<(TargetGroup, bool), Refusal> {
    let protocols = [("HTTP", Protocol::Http), ("HTTPS", Protocol::Https)];
    let protocol = annotations.choice("backend-protocol", &protocols)?.unwrap_or(Protocol::Http);
    let versions = [
        ("HTTP1", ProtocolVersion::Http1),
        ("HTTP2", ProtocolVersion::Http2),
        ("GRPC", ProtocolVersion::Grpc),
    ];
    let version =
        annotations.choice("backend-protocol-version", &versions)?.unwrap_or(ProtocolVersion::Http1);

    let (path, matcher) =
        if version == ProtocolVersion::Grpc { ("/AWS.ALB/healthcheck", "12") } else { ("/", "200") };
    let check = HealthCheck {
        protocol: protocol.into(),
        path: path.into(),
        matcher: matcher.into(),
        ..HealthCheck::default()
    };
    let check = annotations.health_check(&HEALTH_CHECK, check)?;
    if !check.protocol().is_http() {
        return Err(annotations.refusal("healthcheck-protocol", "TCP"));
    }

    let mut group = TargetGroup {
        protocol: protocol.into(),
        protocol_version: version.into(),
        health_check: Some(check),
        ..TargetGroup::default()
    };
    group.attributes = annotations.attributes("target-group-attributes", &group)?;

    let has_pod_targets =
        annotations.choice("target-type", &[("ip", true), ("instance", false)])?.unwrap_or(true);
    Ok((group, has_pod_targets))
}
