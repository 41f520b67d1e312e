//! `ports` and `expose`.

use super::Translator;
use crate::diagnostic::{Report, Severity};
use crate::document::Node;
use crate::project::{Mode, NetworkMode, Port, Protocol, Service};
use barque_model::container_labels::MANY_PORTS_LABEL;
use docker_compose_types::PublishedPort;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The number of target groups that ECS allows a service without [`MANY_PORTS_LABEL`].
const TARGET_GROUPS_MAX: usize = 5;
/// The limit of Elastic Load Balancing.
const LISTENERS_MAX: usize = 50;
/// The listeners of ports without a published number. Linux's ephemeral ports begin above them.
const ASSIGNED_PORTS: RangeInclusive<u16> = 30_000..=32_767;

impl Translator<'_> {
    /// Must follow the translation of the service's mode and networks.
    pub(super) fn ports(&mut self, node: &mut Node, service: &mut Service) {
        let exposed: Vec<String> = node.read("expose", self.report).unwrap_or_default();
        let origin = node.at("ports").clone();
        let items = node.take_list("ports");
        if items.is_empty() {
            return;
        }
        if service.mode == Mode::Job || matches!(service.network_mode, NetworkMode::Host | NetworkMode::None)
        {
            return self
                .report
                .warn(&origin, "the ports of jobs and of the network modes host and none are not published");
        }
        let mut ports: Vec<Port> = Vec::new();
        for port in items.into_iter().filter_map(|item| self.port(item, service)).flatten() {
            match ports.iter_mut().find(|it| {
                (it.published, it.target, it.is_loopback) == (port.published, port.target, port.is_loopback)
            }) {
                Some(same) if same.protocol != port.protocol => same.protocol = Protocol::TcpUdp,
                Some(_) => {}
                None => ports.push(port),
            }
        }
        // One port stands for the task, so that a published port on which nothing listens does not fail it.
        let first_tcp = ports.iter().find(|port| port.protocol != Protocol::Udp).map(|port| port.target);
        let first_tcp =
            first_tcp.or_else(|| exposed.iter().find_map(|it| it.trim_end_matches("/tcp").parse().ok()));
        let health_port = first_tcp.filter(|_| service.network_mode == NetworkMode::Awsvpc);
        if health_port.is_none() && ports.iter().any(|port| port.protocol != Protocol::Tcp) {
            let message = "the load balancer checks UDP services over TCP; add a TCP port to `ports` or `expose`, \
                           outside `bridge` mode, or use `network_mode: host`";
            self.report.error(&origin, message);
        }
        let names = &self.project.names;
        for port in &mut ports {
            let identity = serde_json::json!([service.name, port.target, port.protocol, health_port]);
            port.target_group = names.elb_name(&names.service(&service.name), &identity.to_string());
            port.health_port = health_port;
        }
        service.ports = ports;
    }

    /// Returns the ports of one item, which may be a range.
    fn port(&mut self, mut item: Node, service: &Service) -> Option<Vec<Port>> {
        let (address, published, target, protocol) = if let Some(text) = item.as_str() {
            let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
            let mut parts = ports.rsplitn(3, ':').map(str::to_owned);
            let target = parts.next()?;
            let published = parts.next();
            let address = parts.next();
            (address, published, target, protocol.to_ascii_lowercase())
        } else {
            // These only describe the port.
            let _ = (item.take("name"), item.take("app_protocol"));
            let port: docker_compose_types::Port = item.parse(self.report)?;
            if port.mode.as_deref() == Some("host") {
                self.report.warn(
                    item.at("mode"),
                    "the port is published by the load balancer, whose address the container sees",
                );
            }
            let published = port.published.map(|published| match published {
                PublishedPort::Single(number) => number.to_string(),
                PublishedPort::Range(text) => text,
            });
            (port.host_ip, published, port.target.to_string(), port.protocol.unwrap_or_else(|| "tcp".into()))
        };
        let protocol = match protocol.as_str() {
            "tcp" => Protocol::Tcp,
            "udp" => Protocol::Udp,
            _ => return self.report.fail(&item, "the protocol must be tcp or udp"),
        };
        let is_loopback = self.is_loopback(address.as_deref().unwrap_or_default(), &item, service)?;
        let targets = self.range(&target, &item)?;
        let numbers: Vec<u16> = match published.filter(|text| !matches!(text.as_str(), "" | "0")) {
            Some(text) => self.range(&text, &item)?.collect(),
            None => targets.clone().map(|target| self.assign(service, target)).collect(),
        };
        if targets.len() > LISTENERS_MAX || targets.len() > 1 && targets.len() != numbers.len() {
            return self
                .report
                .fail(&item, format!("the ranges must have the same length, of at most {LISTENERS_MAX}"));
        }
        let port = |(published, target)| Port {
            location: item.location.clone(),
            published,
            target,
            protocol,
            is_loopback,
            health_port: None,
            target_group: String::new(),
            site: None,
        };
        Some(numbers.into_iter().zip(targets).map(port).collect())
    }

    fn is_loopback(&mut self, address: &str, item: &Node, service: &Service) -> Option<bool> {
        match address.trim_matches(['[', ']']) {
            "" | "0.0.0.0" | "::" => Some(false),
            "127.0.0.1" | "::1" if service.network_mode == NetworkMode::Awsvpc => {
                let message = "only loopback clients are admitted, as under `barque dev`; elsewhere, use `barque port-forward`";
                self.report.warn(item, message);
                Some(true)
            }
            _ => self
                .report
                .fail(item, "the port cannot be limited to this address; remove the address to publish it"),
        }
    }

    fn range(&mut self, text: &str, item: &Node) -> Option<RangeInclusive<u16>> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        match (first.parse(), last.parse()) {
            (Ok(first @ 1..), Ok(last)) if first <= last => Some(first..=last),
            _ => self.report.fail(item, format!("'{text}' is not a port or a range of ports")),
        }
    }

    /// Chooses a listener port that is the same at every deployment.
    fn assign(&self, service: &Service, target: u16) -> u16 {
        let digest = Sha256::digest(format!("{}/{}", self.project.names.owner(), service.name));
        let offset = u16::from_be_bytes([digest[0], digest[1]]).wrapping_add(target);
        ASSIGNED_PORTS.start() + offset % (ASSIGNED_PORTS.end() - ASSIGNED_PORTS.start() + 1)
    }
}

/// Lifts ECS's limit on target groups for a service that exceeds it.
pub(super) fn allow_many(service: &mut Service) {
    if service.ports.iter().map(|port| &port.target_group).collect::<BTreeSet<_>>().len() > TARGET_GROUPS_MAX
    {
        service.set_label(MANY_PORTS_LABEL, &true);
    }
}

/// Checks that the load balancer can have a listener for every port.
pub(super) fn check_conflicts(services: &[Service], report: &mut Report) {
    let mut listeners = BTreeMap::new();
    let ports = services.iter().flat_map(|it| it.ports.iter().map(move |port| (it, port)));
    for (service, port) in ports.filter(|(_, port)| port.site.is_none()) {
        let message = match listeners.insert(port.published, &port.location) {
            Some(other) => format!("port {} is also published at {other}", port.published),
            None if listeners.len() == LISTENERS_MAX + 1 => {
                format!("a project can publish at most {LISTENERS_MAX} ports")
            }
            None => continue,
        };
        report.add(Severity::Error, &port.location, &format!("services.{}.ports", service.name), message);
    }
}
