//! Decides at which addresses of the hosts a listener accepts clients, and refuses one that would conflict.
//!
//! On AWS, each load balancer has addresses of its own. Here they share those of their hosts until two have the same
//! port. The later one then takes spare addresses. If there are none, the two can share the port only if the host name
//! of each request selects one of them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use barque_model::{Port, Task};
use barque_routing::elb::{Action, Exposure, Field, HostAddresses, Listener, LoadBalancer, Rule};
use barque_service_kit::{Error, Resource, Transaction, View};

use crate::code;

/// What a listener had before a change, so that only new conflicts are refused.
#[derive(Default)]
pub(crate) struct Before {
    ports: BTreeSet<Port>,
    /// The IDs of the listeners with which it was in conflict.
    conflicts: BTreeSet<String>,
}

impl Before {
    pub(crate) fn of(view: &View<'_>, listener: &Listener) -> Result<Self, Error> {
        let conflicts = conflicts(view, listener, &neighbors(view, listener)?)?;
        Ok(Self {
            ports: listener.host_ports().collect(),
            conflicts: conflicts.iter().map(Listener::id).collect(),
        })
    }

    /// Sets the exposure of a listener, once it and its rules have been stored. It may change the load balancer's row.
    pub(crate) fn settle(&self, tx: &mut Transaction<'_>, listener_id: &str) -> Result<(), Error> {
        let missing =
            || Error::new(code::LISTENER_NOT_FOUND, format!("The listener {listener_id} does not exist"));
        let stored = tx.get::<Listener>(listener_id)?.ok_or_else(missing)?.value;
        let balancer = tx.get::<LoadBalancer>(&stored.load_balancer)?.map(|row| row.value);
        let Some(mut balancer) = balancer.filter(|balancer| !balancer.is_internal) else { return Ok(()) };

        let new_ports = Vec::from_iter(stored.host_ports().filter(|port| !self.ports.contains(port)));
        new_ports.iter().try_for_each(|port| check_tasks(tx, &balancer, *port))?;

        let neighbors = neighbors(tx, &stored)?;
        let mut conflicts = conflicts(tx, &stored, &neighbors)?;
        conflicts.retain(|other| !new_ports.is_empty() || !self.conflicts.contains(&other.id()));

        // Such a name leads to the shared address, where only an HTTP request reveals its load balancer.
        let is_local = balancer.is_on_localhost();
        if let Some(other) = neighbors.iter().find(|other| is_local && !has_same_http(&stored, other)) {
            return Err(refusal(
                other,
                "Use another port, because all names below localhost have the same address.",
            ));
        }

        let has_new_neighbor = !new_ports.is_empty() && neighbors.iter().any(is_shared);
        if balancer.own_addresses.is_empty() && (has_new_neighbor || !conflicts.is_empty()) {
            balancer.own_addresses = free_addresses(tx)?;
            tx.put(&balancer)?;
        }
        if let Some(other) = conflicts.first().filter(|_| balancer.own_addresses.is_empty()) {
            return Err(refusal(other, if has_same_http(&stored, other) { HTTP_REMEDY } else { REMEDY }));
        }

        // A listener that clients already reach at the shared addresses stays there.
        let stays = new_ports.is_empty() && conflicts.is_empty() && is_shared(&stored);
        let exposure =
            if stays || balancer.own_addresses.is_empty() { Exposure::Shared } else { Exposure::Exclusive };
        if stored.exposure() != exposure {
            tx.put(&Listener { exposure: exposure.into(), ..stored })?;
        }
        Ok(())
    }
}

const REMEDY: &str = "The hosts have no spare address for this load balancer. Add one to `ingress_spare_addresses` in their \
                      agent settings, or use another port.";
const HTTP_REMEDY: &str = "The hosts have no spare address for this load balancer. Add one to `ingress_spare_addresses` in \
                           their agent settings, or use another port, or give both listeners only rules with distinct \
                           host-header conditions and a fixed error response as their default action.";

fn refusal(other: &Listener, remedy: &str) -> Error {
    let Listener { load_balancer, port, .. } = other;
    let message =
        format!("The load balancer {load_balancer} would receive the same traffic on port {port}. {remedy}");
    Error::new(code::INVALID_CONFIGURATION_REQUEST, message)
}

fn is_shared(listener: &Listener) -> bool {
    listener.exposure() != Exposure::Exclusive
}

fn has_same_http(listener: &Listener, other: &Listener) -> bool {
    listener.protocol().is_http() && listener.protocol == other.protocol
}

/// Returns the listeners of other internet-facing load balancers that have a port of `listener`.
fn neighbors(view: &View<'_>, listener: &Listener) -> Result<Vec<Listener>, Error> {
    let mut neighbors = Vec::new();

    for other in view.list::<Listener>("", None) {
        let other = other?.value;
        if other.load_balancer != listener.load_balancer
            && other.host_ports().any(|port| listener.host_ports().any(|own| own == port))
            && view.get::<LoadBalancer>(&other.load_balancer)?.is_some_and(|it| !it.is_internal)
        {
            neighbors.push(other);
        }
    }
    Ok(neighbors)
}

/// Returns the neighbors whose traffic cannot be told from that of `listener` at the shared addresses.
fn conflicts(view: &View<'_>, listener: &Listener, neighbors: &[Listener]) -> Result<Vec<Listener>, Error> {
    let rules =
        |it: &Listener| it.rules(view).map(|rules| Vec::from_iter(rules.into_iter().map(|rule| rule.value)));
    let own_rules = rules(listener)?;
    let mut conflicts = Vec::new();

    for other in neighbors.iter().filter(|other| is_shared(listener) && is_shared(other)) {
        if !has_same_http(listener, other) || !can_share(&own_rules, &rules(other)?) {
            conflicts.push(other.clone());
        }
    }
    Ok(conflicts)
}

fn can_share(rules: &[Rule], other_rules: &[Rule]) -> bool {
    // It does not matter which of two listeners sends the same redirect, such as the usual one to HTTPS.
    if let (
        [Rule { action: Some(Action::Redirect(redirect)), .. }],
        [Rule { action: Some(Action::Redirect(other)), .. }],
    ) = (rules, other_rules)
    {
        return redirect == other;
    }

    let (Some(patterns), Some(others)) = (served_hosts(rules), served_hosts(other_rules)) else {
        return false;
    };
    !patterns.iter().any(|pattern| others.iter().any(|other| overlap(pattern, other)))
}

/// Returns the host names and `*SUFFIX` patterns that rules serve, in lower case, or `None` if they may serve any other.
fn served_hosts(rules: &[Rule]) -> Option<Vec<String>> {
    let mut patterns = Vec::new();

    for rule in rules {
        match rule.conditions.iter().find(|condition| condition.field() == Field::HostHeader) {
            Some(hosts) if hosts.regex_values.is_empty() => {
                patterns.extend(hosts.values.iter().map(|it| it.to_ascii_lowercase()))
            }
            _ if matches!(&rule.action, Some(Action::FixedResponse(response)) if response.status >= 400) => {}
            _ => return None,
        }
    }

    let is_selectable = |it: &String| it != "*" && !it.strip_prefix('*').unwrap_or(it).contains(['*', '?']);
    patterns.iter().all(is_selectable).then_some(patterns)
}

fn overlap(pattern: &str, other: &str) -> bool {
    let covers =
        |wide: &str, narrow: &str| wide.strip_prefix('*').is_some_and(|suffix| narrow.ends_with(suffix));
    pattern == other || covers(pattern, other) || covers(other, pattern)
}

/// Returns an unused spare address of each family for each host that has one, or none if there is no IPv4 address.
fn free_addresses(view: &View<'_>) -> Result<Vec<String>, Error> {
    let hosts = Vec::from_iter(view.instances().iter().filter_map(|instance| HostAddresses::of(instance)));
    let shared =
        hosts.iter().flat_map(|host| host.further.extra.iter().copied().chain([host.ingress.into()]));

    let mut taken: BTreeSet<IpAddr> = shared.collect();
    for balancer in view.list::<LoadBalancer>("", None) {
        taken.extend(balancer?.own_addresses.iter().filter_map(|address| address.parse::<IpAddr>().ok()));
    }

    let mut chosen = BTreeSet::new();
    for (host, is_ipv4) in hosts.iter().flat_map(|host| [(host, true), (host, false)]) {
        let free = || host.spare().filter(|address| address.is_ipv4() == is_ipv4 && !taken.contains(address));
        // A floating address serves all hosts that list it.
        if !free().any(|address| chosen.contains(&address)) {
            chosen.extend(free().next());
        }
    }

    let has_ipv4 = chosen.iter().any(IpAddr::is_ipv4);
    Ok(chosen.iter().filter(|_| has_ipv4).map(IpAddr::to_string).collect())
}

/// Refuses a port that a task has bound on a host of the load balancer, because tasks bind all addresses.
fn check_tasks(view: &View<'_>, balancer: &LoadBalancer, port: Port) -> Result<(), Error> {
    let nodes = balancer.nodes(view)?;
    let hosts = view.instances().iter().filter(|instance| {
        let has_node = nodes.iter().any(|node| node.instance == instance.id.to_string());
        has_node || nodes.is_empty() && HostAddresses::of(instance).is_some()
    });
    let hosts = Vec::from_iter(hosts);

    let holds_port = |task: &Task| {
        let is_relocated = task.has_targets() && task.dynamic_ports().next().is_some() && {
            let mut bindings = task.containers.iter().flat_map(|container| &container.network_bindings);
            bindings.all(|binding| binding.host_port != port.number)
        };
        task.ports.contains(&port) && !task.is_terminating() && !is_relocated
    };
    let holder = view.with_state(|state| {
        hosts
            .iter()
            .find_map(|host| Some((state.tasks_on(host.id).find(|task| holds_port(task))?.id, &host.name)))
    });

    let Some((task, host)) = holder.flatten() else { return Ok(()) };
    let message = format!(
        "The task {task} has the host port {port} on the container instance {host}, where the listener would accept \
         clients. Use another port, or stop the task first. Once the listener exists, a task in the bridge network mode \
         that a load balancer targets on this port is published on another one."
    );
    Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message))
}
