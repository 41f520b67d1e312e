//! The compiled form of all load balancers, from which each machine's configuration is selected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_model::{InstanceId, ManagedInterface, routing};
use barque_proxy_api as api;
use barque_routing::elb::{self, Member};
use barque_routing::service_connect;

/// The owner of a node's interface is this prefix and the load balancer's ID, like the description in EC2.
pub(crate) const INTERFACE_OWNER_PREFIX: &str = "ELB ";

/// A snapshot of load balancing. Successive models share their unchanged parts.
#[derive(Clone, Default)]
pub(crate) struct Model {
    /// The model reflects every change up to this log index.
    pub(crate) index: u64,
    pub(crate) balancers: BTreeMap<String, Arc<Balancer>>,
    pub(crate) groups: BTreeMap<String, Arc<Group>>,
    /// The instances that can host nodes. Empty while there are no load balancers and no challenges.
    pub(crate) ingress: Arc<BTreeMap<InstanceId, Ingress>>,
    /// The network interfaces of nodes, by ID.
    pub(crate) interfaces: Arc<BTreeMap<String, ManagedInterface>>,
    pub(crate) service_connect: Arc<service_connect::Proxies>,
    pub(crate) challenges: Arc<crate::challenges::Challenges>,
    pub(crate) failures: Vec<crate::compile::CompileError>,
}

#[derive(Default)]
pub(crate) struct Balancer {
    pub(crate) row: elb::LoadBalancer,
    /// The configuration of a node, without its interface and ingress address.
    pub(crate) template: api::Node,
    pub(crate) certificates: BTreeMap<String, api::Certificate>,
    pub(crate) nodes: BTreeMap<InstanceId, elb::Node>,
    /// The claims of the listeners whose rows record other ones, by listener ID.
    pub(crate) changed_claims: BTreeMap<String, BTreeSet<String>>,
    /// Why parts of the load balancer were left out.
    pub(crate) errors: Vec<String>,
}

pub(crate) struct Group {
    pub(crate) row: elb::TargetGroup,
    pub(crate) ecs_name: routing::TargetGroup,
    /// The ID of the load balancer that forwards to the group.
    pub(crate) balancer: Option<String>,
    pub(crate) settings: api::GroupSettings,
    pub(crate) is_cross_zone: bool,
    pub(crate) deregistration_delay_ms: u64,
    pub(crate) members: Vec<GroupMember>,
    /// The IDs of health rows whose target has left, or is no longer checked.
    pub(crate) obsolete_health: Vec<String>,
    /// The targets that were deregistered through the API.
    pub(crate) draining_rows: Vec<elb::Target>,
}

pub(crate) struct GroupMember {
    pub(crate) member: Member,
    /// Whether the target's instance has no session with a master.
    pub(crate) is_disconnected: bool,
    /// Whether the target is a task of the simulated runtime, which has no process that could respond.
    pub(crate) is_simulated: bool,
    /// The committed health; `None` before the first result.
    pub(crate) health: Option<elb::TargetHealth>,
    /// Why the target is not sent to the proxies.
    pub(crate) exclusion: Option<&'static str>,
}

/// An instance that can host nodes.
#[derive(PartialEq, Eq)]
pub(crate) struct Ingress {
    pub(crate) addresses: elb::HostAddresses,
    pub(crate) zone: String,
    pub(crate) is_connected: bool,
    pub(crate) is_active: bool,
    /// Whether its nodes get a network interface in the VPC.
    pub(crate) has_interfaces: bool,
}

impl Balancer {
    /// Returns whether a node listens on the ingress address of its instance.
    pub(crate) const fn is_exposed(&self, node: &elb::Node) -> bool {
        !self.row.is_internal || node.interface.is_empty()
    }

    fn config_of(&self, node: &elb::Node, host: Option<&Ingress>) -> api::Node {
        let mut config = api::Node { interface: node.interface.clone(), ..self.template.clone() };
        let Some(Ingress { addresses, .. }) = host.filter(|_| self.is_exposed(node)) else { return config };
        config.ingress_address = addresses.ingress.to_string();

        for listener in &mut config.listeners {
            let shared = addresses.extra_for(&self.row).filter(|_| !listener.is_exclusive);
            listener.further_addresses =
                shared.chain(addresses.own_for(&self.row)).map(|it| it.to_string()).collect();
        }
        config
    }

    /// Returns the host ports that a node occupies, in the form of [`elb::Node::ports`].
    pub(crate) fn ports_of(&self, node: &elb::Node) -> Vec<String> {
        let port = |listener: &api::Listener| {
            let protocol = if listener.protocol() == api::Protocol::Udp { "udp" } else { "tcp" };
            format!("{}/{protocol}", listener.port)
        };
        self.template.listeners.iter().filter(|_| self.is_exposed(node)).map(port).collect()
    }
}

impl Group {
    /// Returns whether a node may connect to the targets. Without an interface, it would reach `ip` targets in the
    /// host's network, where the addresses denote other machines and no security group applies. That is accepted
    /// only for a node that serves its own host.
    fn is_open_to(&self, node: &elb::Node) -> bool {
        self.settings.uses_host_network || !node.interface.is_empty() || is_on_loopback(node)
    }
}

fn is_on_loopback(node: &elb::Node) -> bool {
    node.ingress_address.starts_with("127.")
}

impl Ingress {
    pub(crate) const fn is_available(&self) -> bool {
        self.is_connected && self.is_active
    }
}

impl GroupMember {
    /// Returns whether the proxies get the target. They do not if its machine is evidently dead, which ends the
    /// requests that wait for it and keeps it out of a group that fails open.
    fn is_sent(&self) -> bool {
        let is_dead = self.is_disconnected && self.health.as_ref().is_some_and(|health| !health.is_healthy);
        self.exclusion.is_none() && !is_dead && !self.is_simulated
    }

    fn is_healthy(&self) -> bool {
        self.health.as_ref().is_some_and(|health| health.is_healthy)
    }
}

impl Model {
    /// Returns whether there is no load balancer, nor anything that belongs to one.
    pub(crate) fn is_empty(&self) -> bool {
        self.balancers.is_empty() && self.groups.is_empty() && self.interfaces.is_empty()
    }

    /// Returns whether any machine may have a node.
    pub(crate) fn has_nodes(&self) -> bool {
        !self.balancers.is_empty()
            || !self.service_connect.nodes.is_empty()
            || !self.challenges.hosts.is_empty()
    }

    /// Returns the configuration of one machine. It contains only the certificates of the machine's own nodes.
    pub(crate) fn config_of(&self, instance: InstanceId) -> api::ProxyConfig {
        let mut config = api::ProxyConfig { index: self.index, ..api::ProxyConfig::default() };
        for (id, balancer) in &self.balancers {
            let Some(node) = balancer.nodes.get(&instance) else { continue };
            for name in balancer.template.target_groups() {
                let group = self.groups.get(name).map(|group| self.targets_of(balancer, node, group));
                config.target_groups.insert(name.to_owned(), group.unwrap_or_default());
            }
            config.certificates.extend(balancer.certificates.clone());
            config.nodes.insert(id.clone(), balancer.config_of(node, self.ingress.get(&instance)));
        }
        if let Some(host) = self.ingress.get(&instance).filter(|_| self.challenges.hosts.contains(&instance))
        {
            self.challenges.add_to(instance, &mut config.nodes, &host.addresses);
        }
        for (id, node) in self.service_connect.nodes.get(&instance).into_iter().flatten() {
            for name in node.target_groups() {
                let group = || self.service_connect.groups.get(name).cloned().unwrap_or_default();
                config.target_groups.entry(name.to_owned()).or_insert_with(group);
            }
            config.nodes.insert(id.clone(), node.clone());
        }
        config
    }

    fn targets_of(&self, balancer: &Balancer, node: &elb::Node, group: &Group) -> api::TargetGroup {
        let serves = self.zone_filter(balancer, node, group);
        let targets =
            group.members.iter().filter(|it| it.is_sent() && group.is_open_to(node)).filter_map(|it| {
                let target = api::Target {
                    address: it.member.address?.to_string(),
                    port: it.member.port.into(),
                    // Removing the targets of other zones would cut their connections when the selection changes.
                    is_draining: it.member.is_draining || !serves(&it.member),
                    is_healthy: it.is_healthy(),
                };
                Some((it.member.key.clone(), target))
            });
        api::TargetGroup { settings: Some(group.settings.clone()), targets: targets.collect() }
    }

    /// Returns whether a node sends traffic to a target. Without cross-zone load balancing, it uses its own zone and
    /// the zones that have no node. If none of those targets is healthy it uses all, because its clients may know
    /// no other address.
    pub(crate) fn zone_filter<'a>(
        &self,
        balancer: &'a Balancer,
        node: &elb::Node,
        group: &Group,
    ) -> impl Fn(&Member) -> bool + use<'a> {
        let connected = balancer.nodes.iter().filter(|(instance, _)| self.is_connected(**instance));
        let mut foreign: BTreeSet<&str> = connected.map(|(_, other)| other.zone.as_str()).collect();
        foreign.remove(node.zone.as_str());
        let is_local =
            move |member: &Member| member.zone.as_deref().is_none_or(|zone| !foreign.contains(zone));
        let is_usable = |it: &GroupMember| it.is_healthy() && !it.member.is_draining && is_local(&it.member);
        let uses_all = group.is_cross_zone || !group.members.iter().any(is_usable);
        // A loopback address denotes the target only on its own machine.
        let own = node.instance.parse().ok();
        let is_one_host = is_on_loopback(node);
        let is_reachable = move |member: &Member| {
            is_one_host || member.instance == own || !member.address.is_some_and(|it| it.is_loopback())
        };
        let is_open = group.is_open_to(node);
        move |member| is_open && is_reachable(member) && (uses_all || is_local(member))
    }

    /// Returns whether an instance that can host nodes has a session with a master.
    pub(crate) fn is_connected(&self, instance: InstanceId) -> bool {
        self.ingress.get(&instance).is_some_and(|ingress| ingress.is_connected)
    }

    pub(crate) fn balancer_of(&self, group: &Group) -> Option<&Arc<Balancer>> {
        self.balancers.get(group.balancer.as_ref()?)
    }

    /// Returns the groups that a load balancer forwards to, by their name in ECS. A Classic name has several.
    pub(crate) fn groups_in_use(&self) -> BTreeMap<&routing::TargetGroup, Vec<&Group>> {
        let mut groups = BTreeMap::<_, Vec<&Group>>::new();
        for group in self.groups.values().filter(|group| group.balancer.is_some()) {
            groups.entry(&group.ecs_name).or_default().push(group);
        }
        groups
    }
}
