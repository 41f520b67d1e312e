//! `x-barque-site`, which serves a service over HTTPS. Docker Compose ignores the key.

use super::Translator;
use crate::diagnostic::{Report, Severity};
use crate::document::Node;
use crate::project::{Mode, NetworkMode, Port, Protocol, Service, Site};
use std::collections::{BTreeMap, BTreeSet};

const KEY: &str = "x-barque-site";

impl Translator<'_> {
    /// Must follow the translation of the service's ports.
    pub(super) fn site(&mut self, node: &mut Node, service: &mut Service) -> Option<()> {
        let mut node = node.take(KEY)?;
        let origin = node.clone();
        let items = node.take_list("domains");
        let domains: BTreeSet<String> = items.iter().filter_map(|item| self.domain(item)).collect();
        let target: Option<u16> = node.read("port", self.report);
        let health_path: Option<String> = node.read("health_path", self.report);
        self.report.reject_rest(node);

        let Some(target) = target.filter(|port| *port > 0 && (1..=Site::DOMAINS_MAX).contains(&items.len()))
        else {
            return self.report.fail(
                &origin,
                format!("a site needs 1 to {} `domains`, and the container's `port`", Site::DOMAINS_MAX),
            );
        };
        if service.mode == Mode::Job || matches!(service.network_mode, NetworkMode::Host | NetworkMode::None)
        {
            return self
                .report
                .fail(&origin, "a job, or a service in the network mode host or none, cannot be a site");
        }
        if health_path.as_ref().is_some_and(|path| !path.starts_with('/')) {
            return self.report.fail(origin.at("health_path"), "the path must begin with a slash");
        }

        let names = &self.project.names;
        let identity = serde_json::json!([service.name, target, "HTTP", health_path]);
        service.ports.push(Port {
            location: origin.location,
            published: Site::HTTPS_PORT,
            target,
            protocol: Protocol::Tcp,
            is_loopback: false,
            health_port: None,
            target_group: names.elb_name(&names.service(&service.name), &identity.to_string()),
            site: Some(Site { domains, health_path }),
        });
        Some(())
    }

    fn domain(&mut self, item: &Node) -> Option<String> {
        let domain = item.parse::<String>(self.report)?.trim_end_matches('.').to_ascii_lowercase();
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
        };

        let name = domain.strip_prefix("*.").unwrap_or(&domain);
        if !name.contains('.') || !name.split('.').all(is_label) {
            return self.report.fail(item, "expected a domain name such as example.com");
        }
        Some(domain)
    }
}

/// Checks that each domain has one service, and that no published port is one of the sites'.
pub(super) fn check_conflicts(services: &[Service], report: &mut Report) {
    let ports = || services.iter().flat_map(|service| service.ports.iter().map(move |port| (service, port)));
    let taken = ports().find(|(_, port)| {
        port.site.is_none()
            && port.protocol != Protocol::Udp
            && [Site::HTTP_PORT, Site::HTTPS_PORT].contains(&port.published)
    });

    let mut domains = BTreeMap::new();
    for (service, port) in ports() {
        let Some(site) = &port.site else { continue };
        let mut fail = |message| {
            report.add(Severity::Error, &port.location, &format!("services.{}.{KEY}", service.name), message)
        };

        if let Some((_, other)) = taken {
            fail(format!(
                "a site needs port {}, which is published at {}; remove it there",
                other.published, other.location
            ));
        }
        for domain in &site.domains {
            if let Some(other) = domains.insert(domain, &port.location) {
                fail(format!("{domain} is also a domain at {other}"));
            }
        }
    }
}
