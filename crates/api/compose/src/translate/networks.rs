//! `networks`, `network_mode` and the names by which services reach each other.

use super::{Declaration, Translator};
use crate::diagnostic::Severity;
use crate::document::{Node, Value};
use crate::ecs::push;
use crate::names::is_identifier;
use crate::project::{Mode, Network, NetworkMode, Service};
use barque_model::container_labels::{HOSTNAME_LABEL, is_hostname};
use barque_model::limits::SECURITY_GROUPS_MAX;
use barque_model::short_names::{ALIASES_LABEL, PREFIX_LABEL};
use docker_compose_types::{AdvancedNetworkSettings, NetworkSettings};
use serde_json::json;

impl Translator<'_> {
    pub(super) fn networks(&mut self, node: &mut Node, service: &mut Service) {
        let mode = node.take("network_mode").filter(|mode| mode.as_str() != Some(""));
        service.network_mode = match mode.as_ref().map(|mode| (mode, mode.as_str())) {
            None if self.options.is_rootless => NetworkMode::Bridge,
            None => NetworkMode::Awsvpc,
            Some((_, Some("bridge" | "default"))) => NetworkMode::Bridge,
            Some((_, Some("host"))) => NetworkMode::Host,
            Some((_, Some("none"))) => NetworkMode::None,
            Some((mode, _)) => {
                self.report
                    .error(mode, "services run in separate tasks; use bridge, host, none or `networks`");
                NetworkMode::None
            }
        };
        let networks = node.take_map("networks");
        let origin = networks.with(Value::Null);
        let mut entries = networks.into_entries(self.report);
        if mode.is_some() && !entries.is_empty() {
            self.report.error(&origin, "`networks` cannot be combined with `network_mode`");
        } else if mode.is_none() && entries.is_empty() {
            entries.push(("default".into(), origin.clone()));
        }
        let hostname = node.get("hostname").cloned();
        let names: Vec<_> =
            hostname.iter().chain(&node.take("container_name")).filter_map(|it| self.alias(it)).collect();
        for (name, attachment) in entries {
            self.attach(&name, attachment, &names, service);
        }
        // One more group admits the load balancer.
        let count_max = SECURITY_GROUPS_MAX - usize::from(node.get("ports").is_some());
        if service.networks.len() > count_max {
            self.report.error(&origin, format!("this service can join at most {count_max} networks"));
        }
        for link in node.take_list("links") {
            if let Some((target, alias)) = link.as_str().and_then(|text| text.split_once(':'))
                && let Some(alias) = self.alias(&link.with(Value::Scalar(alias.to_owned())))
            {
                service.links.insert(alias, target.to_owned());
            }
        }
        self.resolver(node, service);
    }

    fn alias(&mut self, node: &Node) -> Option<String> {
        let name = node.parse::<String>(self.report).filter(|name| !name.is_empty())?;
        if !is_identifier(&name) {
            self.report.warn(node, format!("'{name}' is not a host name, and does not resolve"));
            return None;
        }
        Some(name.to_ascii_lowercase())
    }

    fn attach(
        &mut self,
        name: &str,
        mut attachment: Node,
        names: &[String],
        service: &mut Service,
    ) -> Option<()> {
        let (group, network) = self.network(name, &attachment)?;
        self.report.warn_about(
            &mut attachment,
            &["priority", "gw_priority"],
            "a task has only one interface",
        );
        let settings: AdvancedNetworkSettings = attachment.parse(self.report)?;
        for address in ["ipv4_address", "ipv6_address"].iter().filter_map(|key| attachment.get(key)) {
            self.report.error(
                address,
                "a task cannot choose its address; remove this key, and use the service's name",
            );
        }
        if self.options.is_rootless {
            if network.is_internal {
                self.report
                    .error(&attachment, "agents that run without root cannot isolate an internal network");
            }
            return None;
        }
        let origin = attachment.at("aliases");
        let aliases =
            settings.aliases.into_iter().filter_map(|alias| self.alias(&origin.with(Value::Scalar(alias))));
        let dotted = service.name.contains('.').then(|| service.name.to_ascii_lowercase());
        service
            .aliases
            .extend(aliases.chain(names.iter().cloned()).chain(dotted).map(|it| (it, group.clone())));
        service.networks.insert(group.clone());
        self.project.networks.insert(group, network);
        Some(())
    }

    fn network(&mut self, key: &str, reference: &Node) -> Option<(String, Network)> {
        let Declaration { mut node, name, is_external } = self.declaration("networks", key, reference)?;
        let message = "this key has no effect: tasks get IPv4 addresses from the default VPC";
        self.report.warn_about(&mut node, &["ipam", "enable_ipv4"], message);
        let settings: NetworkSettings = node.parse(self.report)?;
        if settings.enable_ipv6 {
            self.report.warn(node.at("enable_ipv6"), message);
        }
        if !matches!(settings.driver.as_deref(), None | Some("bridge" | "overlay")) {
            self.report.error(node.at("driver"), "only the drivers bridge and overlay are supported");
        }
        for (option, child) in node.get("driver_opts").into_iter().flat_map(Node::entries) {
            if option.ends_with(".name") || option.ends_with(".mtu") {
                self.report.warn(child, "this option has no effect: a network is a security group");
            } else {
                self.report.error(child, "a network is a security group, which cannot apply this option");
            }
        }
        if is_external {
            let message =
                "services of other projects resolve only as PROJECT-SERVICE.CLUSTER.barque.internal";
            self.report.warn(&node, message);
        }
        if !is_identifier(&name) {
            return self.report.fail(&node, "a name must consist of letters, digits and `._-`");
        }
        Some((
            self.project.names.network_group(&name),
            Network { is_internal: settings.internal, is_external },
        ))
    }

    /// Translates the keys that configure name resolution, which ECS does not allow in `awsvpc` mode.
    fn resolver(&mut self, node: &mut Node, service: &mut Service) {
        if let Some(child) = node.take("hostname")
            && let Some(hostname) = child.parse::<String>(self.report).filter(|name| !name.is_empty())
        {
            if !is_hostname(&hostname) {
                self.report.error(&child, "a host name has at most 64 letters, digits and `._-`");
            }
            service.set_label(HOSTNAME_LABEL, &hostname);
        } else if service.mode == Mode::Replicated
            && service.replicas <= 1
            && service.network_mode != NetworkMode::Host
            && (!service.volumes.is_empty() || service.has_host_data)
        {
            // Programs such as RabbitMQ name their data after the host, and `restart` replaces the task.
            service.set_label(HOSTNAME_LABEL, &self.project.names.hostname(&service.name));
        }
        for (key, member) in
            [("dns", "dnsServers"), ("dns_search", "dnsSearchDomains"), ("extra_hosts", "extraHosts")]
        {
            let Some(child) = node.take(key) else { continue };
            let items: Vec<String> = if child.is_map() {
                child
                    .clone()
                    .into_strings(self.report)
                    .iter()
                    .map(|(name, it)| format!("{name}={it}"))
                    .collect()
            } else {
                child.parse(self.report).unwrap_or_default()
            };
            for item in items {
                let entry = item.split_once(['=', ':']).filter(|_| key == "extra_hosts");
                if let Some((name, "host-gateway")) = entry {
                    self.report.warn(
                        &child,
                        format!("{name} does not resolve, because a task can run on any instance"),
                    );
                } else if service.network_mode == NetworkMode::Awsvpc {
                    self.report
                        .error(&child, "ECS allows this key only with `network_mode: bridge` or `host`");
                } else {
                    let host = entry.map(
                        |(name, it)| json!({"hostname": name, "ipAddress": it.trim_matches(['[', ']'])}),
                    );
                    push(&mut service.container[member], host.unwrap_or_else(|| json!(item)));
                }
            }
        }
    }

    /// Gives each service the labels with which its agent resolves the names of the others.
    pub(super) fn link_names(&mut self, services: &mut [Service]) {
        if self.options.is_rootless {
            if let [_, second, ..] = services {
                let message = "the agents run without root, so services cannot reach each other by name; \
                               start them as root, such as with `sudo barque dev`";
                self.report.add(Severity::Warning, &second.location, "services", message.into());
            }
            return;
        }
        let servers = services.iter().filter(|service| service.mode != Mode::Job);
        let aliases: Vec<_> =
            servers.flat_map(|it| it.aliases.iter().map(|alias| (alias.clone(), it.name.clone()))).collect();
        let names = &self.project.names;
        for client in services.iter_mut().filter(|service| service.network_mode == NetworkMode::Awsvpc) {
            for ((alias, _), server) in
                aliases.iter().filter(|((_, group), _)| client.networks.contains(group))
            {
                let first = client.links.entry(alias.clone()).or_insert_with(|| server.clone());
                if first != server {
                    let message =
                        format!("'{alias}' names both {first} and {server}, and resolves only to {first}");
                    self.report.add(Severity::Warning, &client.location, "services", message);
                }
            }
            client.container["dockerLabels"][PREFIX_LABEL] = json!(names.service(""));
            let links = client.links.iter().filter(|(alias, server)| alias != server || alias.contains('.'));
            let pairs: Vec<_> =
                links.map(|(alias, server)| format!("{alias}={}", names.service(server))).collect();
            if !pairs.is_empty() {
                client.container["dockerLabels"][ALIASES_LABEL] = json!(pairs.join(","));
            }
        }
    }
}
