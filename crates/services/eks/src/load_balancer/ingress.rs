//! Derives an Application Load Balancer from an Ingress, or from the Ingresses of a group.

mod rules;

use super::annotations::Annotations;
use super::certificates;
use super::objects::{Ingress, Service};
use super::spec::{Environment, Refusal, Spec};
use crate::kubernetes::elements;
use barque_routing::elb::{Action, FixedResponse, Listener, LoadBalancerType, Protocol, Redirect, Rule};
use std::collections::BTreeMap;

const PREFIX: &str = "alb.ingress.kubernetes.io/";
/// The annotations that apply to the whole load balancer. The members of a group that set one must agree.
const SHARED_KEYS: [&str; 9] = [
    "inbound-cidrs",
    "ip-address-type",
    "load-balancer-attributes",
    "load-balancer-name",
    "scheme",
    "ssl-policy",
    "ssl-redirect",
    "subnets",
    "tags",
];

/// Returns the name of the group that an Ingress joins, if it names a valid one.
pub(super) fn group_name(ingress: &Ingress) -> Option<&str> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    let name = Annotations::of(PREFIX, &[&ingress.metadata]).take("group.name");

    name.filter(|name| (1..=63).contains(&name.len()) && name.bytes().all(is_allowed))
}

pub(super) fn spec(
    members: &[&Ingress],
    services: &[Service],
    environment: &Environment<'_>,
) -> Result<Spec, Refusal> {
    let mut shared = shared_annotations(members)?;
    let mut spec = Spec::default();
    spec.balancer.set_type(LoadBalancerType::Application);
    spec.balancer.is_internal =
        shared.choice("scheme", &[("internal", true), ("internet-facing", false)])?.unwrap_or(true);
    spec.annotate(
        &mut shared,
        ["load-balancer-name", "load-balancer-attributes", "tags"],
        environment.network,
    )?;
    spec.admit(shared.take("inbound-cidrs").unwrap_or("0.0.0.0/0").split(','))?;
    let ssl_policy = certificates::ssl_policy(&mut shared, "ssl-policy")?;

    let mut members = members.to_vec();
    members.sort_by_key(|it| {
        (order(&mut Annotations::of(PREFIX, &[&it.metadata])).ok(), &it.metadata.namespace, &it.metadata.name)
    });
    for member in &members {
        let name = format!("{}/{}", member.metadata.namespace, member.metadata.name);
        let added = add_member(&mut spec, member, services, (environment, ssl_policy));
        added.map_err(
            |refusal| if members.len() > 1 { Refusal::Member(name, Box::new(refusal)) } else { refusal },
        )?;
    }

    let is_https =
        |port: &u32| spec.listeners.get(port).is_some_and(|(it, _)| it.protocol() == Protocol::Https);
    let redirect_port = shared.parse("ssl-redirect", |port| port.parse().ok().filter(is_https))?;
    for (listener, rules) in spec.listeners.values_mut() {
        if let Some(port) = redirect_port.filter(|_| listener.protocol() == Protocol::Http) {
            *rules = vec![Rule { action: Some(redirect(port)), ..Rule::default() }];
        }
        number_rules(rules)?;
    }

    shared.finish()?;
    spec.checked()
}

fn shared_annotations<'a>(members: &[&'a Ingress]) -> Result<Annotations<'a>, Refusal> {
    let mut unread = BTreeMap::new();

    let all = members.iter().flat_map(|member| {
        let mut own = Annotations::of(PREFIX, &[&member.metadata]).unread;
        // Another member must not publish one that relies on the default.
        own.entry("scheme").or_insert("internal");
        own
    });
    for (key, value) in all.filter(|(key, _)| SHARED_KEYS.contains(key)) {
        if unread.insert(key, value).is_some_and(|other| other != value) {
            return Err(Refusal::Conflict(format!("the annotation {PREFIX}{key}")));
        }
    }
    Ok(Annotations { prefix: PREFIX, unread })
}

fn order(annotations: &mut Annotations<'_>) -> Result<i32, Refusal> {
    Ok(annotations.parse("group.order", |order| order.parse().ok())?.unwrap_or(0))
}

/// Adds the listeners of one Ingress, and its rules to each of them.
fn add_member(
    spec: &mut Spec,
    ingress: &Ingress,
    services: &[Service],
    (environment, ssl_policy): (&Environment<'_>, &str),
) -> Result<(), Refusal> {
    let mut annotations = Annotations::of(PREFIX, &[&ingress.metadata]);
    annotations.unread.retain(|key, _| !SHARED_KEYS.contains(key));
    annotations.parse("group.name", |_| group_name(ingress))?;
    order(&mut annotations)?;

    let mut ids = environment.certificates.named(annotations.take("certificate-arn"))?;
    let ports = match annotations.parse("listen-ports", listen_ports)? {
        Some(ports) => ports,
        None if !ids.is_empty() => vec![(443, Protocol::Https)],
        None if elements(&ingress.spec["tls"]).next().is_some() => {
            vec![(80, Protocol::Http), (443, Protocol::Https)]
        }
        None => vec![(80, Protocol::Http)],
    };
    if ids.is_empty() && ports.iter().any(|(_, protocol)| *protocol == Protocol::Https) {
        ids = tls_hosts(ingress)
            .into_iter()
            .map(|host| environment.certificates.discover(host))
            .collect::<Result<_, _>>()?;
    }

    rules::target_group(&mut annotations)?;
    annotations.finish()?;
    let rules = rules::of(spec, ingress, services)?;

    for (port, protocol) in ports {
        let new = Listener { port, protocol: protocol.into(), ..Listener::default() };
        let (listener, all_rules) = spec.listeners.entry(port).or_insert((new, Vec::new()));
        if listener.protocol() != protocol {
            return Err(Refusal::Conflict(format!("the protocol of port {port}")));
        }

        if protocol == Protocol::Https {
            certificates::attach(listener, &ids, ssl_policy);
        }
        all_rules.extend(rules.iter().cloned());
    }
    Ok(())
}

/// Parses a list such as `[{"HTTP": 80}, {"HTTPS": 443}]`.
fn listen_ports(json: &str) -> Option<Vec<(u32, Protocol)>> {
    let entries: Vec<BTreeMap<String, u16>> = serde_json::from_str(json).ok()?;

    let port = |(name, port): (String, u16)| match name.as_str() {
        "HTTP" if port > 0 => Some((port.into(), Protocol::Http)),
        "HTTPS" if port > 0 => Some((port.into(), Protocol::Https)),
        _ => None,
    };
    entries.into_iter().flatten().map(port).collect()
}

/// Returns the hosts of `tls` or, failing that, of the rules. Without any, it returns one that no certificate covers.
fn tls_hosts(ingress: &Ingress) -> Vec<&str> {
    let listed = elements(&ingress.spec["tls"]).flat_map(|tls| elements(&tls["hosts"]));
    let routed = elements(&ingress.spec["rules"]).map(|rule| &rule["host"]);

    let hosts = [Vec::from_iter(listed), Vec::from_iter(routed)]
        .map(|hosts| Vec::from_iter(hosts.iter().filter_map(|it| it.as_str())));
    hosts.into_iter().find(|hosts| !hosts.is_empty()).unwrap_or_else(|| vec!["*"])
}

/// Gives the rules their priorities, and ends them with a default rule, which has no conditions.
fn number_rules(rules: &mut Vec<Rule>) -> Result<(), Refusal> {
    let (mut defaults, conditional): (Vec<_>, Vec<_>) =
        rules.drain(..).partition(|rule| rule.conditions.is_empty());
    defaults.dedup();
    if defaults.len() > 1 {
        return Err(Refusal::Conflict("the default backend".to_owned()));
    }

    rules.extend((1..).zip(conditional).map(|(priority, rule)| Rule { priority, ..rule }));
    rules.push(
        defaults.pop().unwrap_or_else(|| Rule { action: Some(fixed_response(404)), ..Rule::default() }),
    );
    Ok(())
}

fn fixed_response(status: u32) -> Action {
    Action::FixedResponse(FixedResponse { status, content_type: "text/plain".into(), body: String::new() })
}

fn redirect(port: u32) -> Action {
    Action::Redirect(Redirect {
        protocol: "HTTPS".into(),
        host: "#{host}".into(),
        port: port.to_string(),
        path: "/#{path}".into(),
        query: "#{query}".into(),
        status: 301,
    })
}
