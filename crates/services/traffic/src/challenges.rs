//! Answers ACME's HTTP-01 challenges on port 80 of the hosts' addresses, before any rule and even without a listener.

use std::collections::{BTreeMap, BTreeSet};

use barque_model::{InstanceId, Port, Protocol};
use barque_proxy_api as api;
use barque_routing::elb::{CertificateRequest, HostAddresses, WITH_CHALLENGES};
use barque_service_kit::View;
use barque_state::State;

use crate::model::Model;

pub(crate) const PORT: Port = Port { protocol: Protocol::Tcp, number: api::CHALLENGE_PORT };
/// Maximum number of hosts without a load balancer that answer, each of which starts a proxy for it.
const FURTHER_HOSTS_MAX: usize = 100;

/// The challenges of the attempts in progress.
#[derive(Default)]
pub(crate) struct Challenges {
    rules: Vec<api::Rule>,
    /// The instances that answer them.
    pub(crate) hosts: BTreeSet<InstanceId>,
    /// Those of the instances on which a task has the port. Only their load balancers answer.
    occupied: BTreeSet<InstanceId>,
}

/// Returns a rule for each challenge. The loop `certificates` reports a request that cannot be decoded.
pub(crate) fn rules(view: &View<'_>) -> Vec<api::Rule> {
    let requests = view.find::<CertificateRequest>(WITH_CHALLENGES, WITH_CHALLENGES, None).flatten();
    let rules = requests.flat_map(|request| request.value.challenges).filter_map(|challenge| {
        let field = api::Field::PathPattern.into();
        let path = api::Condition { field, values: vec![challenge.path()?], ..api::Condition::default() };
        Some(api::Rule { conditions: vec![path], ..respond(200, challenge.value) })
    });
    rules.collect()
}

fn respond(status: u32, body: String) -> api::Rule {
    let response = api::FixedResponse { status, content_type: "text/plain".to_owned(), body };
    api::Rule { action: Some(api::rule::Action::FixedResponse(response)), ..api::Rule::default() }
}

impl Challenges {
    /// Selects the hosts from a model whose load balancers and instances are up to date.
    pub(crate) fn new(rules: Vec<api::Rule>, model: &Model, state: &State) -> Self {
        if rules.is_empty() {
            return Self::default();
        }

        let with_nodes = model.balancers.values().flat_map(|balancer| balancer.nodes.keys());
        let connected = model.ingress.keys().filter(|id| model.is_connected(**id));
        let hosts: BTreeSet<_> = with_nodes.chain(connected.take(FURTHER_HOSTS_MAX)).copied().collect();

        let is_occupied = |id: &InstanceId| state.usage(*id).is_some_and(|usage| usage.is_port_in_use(&PORT));
        let occupied = hosts.iter().copied().filter(is_occupied).collect();
        Self { rules, hosts, occupied }
    }

    /// Adds the challenges to the nodes of a host that is among [`Self::hosts`].
    pub(crate) fn add_to(
        &self,
        host: InstanceId,
        nodes: &mut BTreeMap<String, api::Node>,
        addresses: &HostAddresses,
    ) {
        let mut taken = BTreeSet::new();
        for node in nodes.values_mut().filter(|node| !node.ingress_address.is_empty()) {
            let has_port = |it: &&mut api::Listener| {
                it.port == u32::from(PORT.number) && it.protocol() != api::Protocol::Udp
            };
            for listener in node.listeners.iter_mut().filter(has_port) {
                taken.extend(listener.further_addresses.iter().cloned());
                taken.extend((!listener.is_exclusive).then(|| node.ingress_address.clone()));

                if listener.protocol() == api::Protocol::Http {
                    listener.rules.splice(..0, self.rules.iter().cloned());
                }
            }
        }

        let further = addresses.further.extra.iter().chain(&addresses.further.spare).map(ToString::to_string);
        let further_addresses: Vec<String> = further.filter(|address| !taken.contains(address)).collect();
        let ingress_address = addresses.ingress.to_string();
        let is_exclusive = taken.contains(&ingress_address);
        if self.occupied.contains(&host) || is_exclusive && further_addresses.is_empty() {
            return;
        }

        let listener = api::Listener {
            id: api::CHALLENGE_NODE_ID.to_owned(),
            protocol: api::Protocol::Http.into(),
            port: PORT.number.into(),
            allowed_sources: vec!["0.0.0.0/0".to_owned(), "::/0".to_owned()],
            rules: self.rules.iter().cloned().chain([respond(404, String::new())]).collect(),
            further_addresses,
            is_exclusive,
            ..api::Listener::default()
        };
        let node = api::Node {
            kind: api::NodeKind::Application.into(),
            ingress_address,
            // A load balancer wins every conflict with this node.
            created_at_ms: u64::MAX,
            listeners: vec![listener],
            ..api::Node::default()
        };
        nodes.insert(api::CHALLENGE_NODE_ID.to_owned(), node);
    }
}
