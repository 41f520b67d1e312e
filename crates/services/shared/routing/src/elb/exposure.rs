//! Decides at which addresses of the hosts a listener accepts clients, and refuses one that would conflict.
//!
//! On AWS, each load balancer has addresses of its own. Here they share those of their hosts until two have the same
//! port. The later one then takes spare addresses. If there are none, the two can share the port only if the host name
//! of each request selects one of them.

use std::collections::BTreeSet;

use barque_model::{Port, Task};
use barque_service_kit::{Resource, StoreError, Stored, Transaction, View};

use super::{Action, Exposure, Field, HostAddresses, Listener, LoadBalancer, Rule};

/// A listener moves to its load balancer's own addresses only within this time after its creation. Tools create the
/// listeners of a load balancer together, but later, clients may depend on the shared addresses.
const MOVABLE_AGE_MS_MAX: u64 = 5 * 60 * 1000;

/// The tag of the listeners and certificates of `barque service create --domain` and Compose. Such a listener stays at
/// the shared addresses, where its domains lead. Such a certificate is deleted instead of renewed once it is unused.
pub const SITE_TAG: &str = "barque:site";

/// A listener cannot have its port. The message names the other user of the port, and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortConflict(pub String);

/// What a listener had before a change, so that only new conflicts are refused. The default is for a new listener.
#[derive(Debug, Default)]
pub struct ListenerChange {
    ports: BTreeSet<Port>,
    /// The IDs of the listeners with which it was in conflict.
    conflicts: BTreeSet<String>,
}

impl ListenerChange {
    /// Records the state of an existing listener.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be decoded.
    pub fn begin(view: &View<'_>, listener: &Listener) -> Result<Self, StoreError> {
        let conflicts = conflicts(view, listener, &neighbors(view, listener)?)?;
        Ok(Self {
            ports: listener.host_ports().collect(),
            conflicts: conflicts.iter().map(Listener::id).collect(),
        })
    }

    /// Sets the exposure of a listener, once it and its rules have been stored. It may change the load balancer and its
    /// other listeners. After a conflict, it has changed nothing.
    ///
    /// # Errors
    ///
    /// Returns an error if a row cannot be read or written.
    pub fn settle(
        &self,
        tx: &mut Transaction<'_>,
        listener_id: &str,
    ) -> Result<Option<PortConflict>, StoreError> {
        let missing = || StoreError::NotFound(Listener::key(listener_id));
        let stored = tx.get::<Listener>(listener_id)?.ok_or_else(missing)?;
        let is_site = is_of_site(&stored);
        let stored = stored.value;
        let balancer = tx.get::<LoadBalancer>(&stored.load_balancer)?.map(|row| row.value);
        let Some(mut balancer) = balancer.filter(|balancer| !balancer.is_internal) else { return Ok(None) };

        let neighbors = neighbors(tx, &stored)?;
        let conflicts = conflicts(tx, &stored, &neighbors)?;
        let new_ports = Vec::from_iter(stored.host_ports().filter(|port| !self.ports.contains(port)));
        if new_ports.is_empty() {
            let other = conflicts.iter().find(|other| !self.conflicts.contains(&other.id()));
            return Ok(other.map(|other| refusal(other, if is_site { SITE_REMEDY } else { CHANGE_REMEDY })));
        }

        if let Some(conflict) = find_task(tx, &balancer, &new_ports)? {
            return Ok(Some(conflict));
        }
        // Such a name leads to the shared address, where only an HTTP request reveals its load balancer.
        if let Some(other) =
            neighbors.iter().find(|other| balancer.is_on_localhost() && !has_same_http(&stored, other))
        {
            return Ok(Some(refusal(
                other,
                "Use another port, because all names below localhost have the same address.",
            )));
        }

        if is_site {
            return share(tx, &Listener { exposure: Exposure::Shared.into(), ..stored }, &neighbors);
        }

        if balancer.own_addresses.is_empty() && neighbors.iter().any(is_shared) {
            take_own_addresses(tx, &mut balancer)?;
        }
        if let Some(other) = conflicts.first().filter(|_| balancer.own_addresses.is_empty()) {
            return Ok(Some(refusal(
                other,
                if has_same_http(&stored, other) { HTTP_REMEDY } else { REMEDY },
            )));
        }

        let exposure = if balancer.own_addresses.is_empty() { Exposure::Shared } else { Exposure::Exclusive };
        tx.put(&Listener { exposure: exposure.into(), ..stored }).map(|()| None)
    }
}

/// Stores the listener of a site, unless it conflicts with another at the shared addresses.
fn share(
    tx: &mut Transaction<'_>,
    listener: &Listener,
    neighbors: &[Listener],
) -> Result<Option<PortConflict>, StoreError> {
    match conflicts(tx, listener, neighbors)?.first() {
        Some(other) => Ok(Some(refusal(other, SITE_REMEDY))),
        None => tx.put(listener).map(|()| None),
    }
}

/// Gives a load balancer spare addresses if there are any, and moves its recent listeners there.
fn take_own_addresses(tx: &mut Transaction<'_>, balancer: &mut LoadBalancer) -> Result<(), StoreError> {
    if !balancer.refresh_own_addresses(tx)? {
        return Ok(());
    }
    tx.put(balancer)?;

    for listener in balancer.listeners(tx)?.into_iter().filter(|listener| !is_of_site(listener)) {
        if listener
            .claimed_at_ms
            .values()
            .all(|since_ms| tx.now().0.saturating_sub(*since_ms) < MOVABLE_AGE_MS_MAX)
        {
            tx.put(&Listener { exposure: Exposure::Exclusive.into(), ..listener.value })?;
        }
    }
    Ok(())
}

const CHANGE_REMEDY: &str = "While two listeners share a port, each can serve only its own host-header values. To serve more, add \
                             an address to `ingress_spare_addresses` in the agent settings, and create this listener again.";
const REMEDY: &str = "The hosts have no spare address for this load balancer. Add one to `ingress_spare_addresses` in their \
                      agent settings, or use another port.";
const HTTP_REMEDY: &str = "The hosts have no spare address for this load balancer. Add one to `ingress_spare_addresses` in \
                           their agent settings, or use another port, or give both listeners only rules with distinct \
                           host-header conditions and a fixed error response as their default action.";
const SITE_REMEDY: &str = "A site shares ports 80 and 443 of the hosts. Use a domain that no other load balancer has, and let \
                           each listener there serve only its own host-header values.";

fn is_of_site(listener: &Stored<Listener>) -> bool {
    listener.tags.iter().any(|tag| tag.key == SITE_TAG)
}

fn refusal(other: &Listener, remedy: &str) -> PortConflict {
    let Listener { load_balancer, port, .. } = other;
    let message =
        format!("The load balancer {load_balancer} would receive the same traffic on port {port}. {remedy}");
    PortConflict(message)
}

fn is_shared(listener: &Listener) -> bool {
    listener.exposure() != Exposure::Exclusive
}

fn has_same_http(listener: &Listener, other: &Listener) -> bool {
    listener.protocol().is_http() && listener.protocol == other.protocol
}

/// Returns the listeners of other internet-facing load balancers that have a port of `listener`.
fn neighbors(view: &View<'_>, listener: &Listener) -> Result<Vec<Listener>, StoreError> {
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

/// Returns the neighbors whose traffic cannot be distinguished from that of `listener` at the shared addresses.
fn conflicts(
    view: &View<'_>,
    listener: &Listener,
    neighbors: &[Listener],
) -> Result<Vec<Listener>, StoreError> {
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

/// Finds a task that has one of `ports` on a host of the load balancer. Tasks bind all addresses.
fn find_task(
    view: &View<'_>,
    balancer: &LoadBalancer,
    ports: &[Port],
) -> Result<Option<PortConflict>, StoreError> {
    let nodes = balancer.nodes(view)?;
    let hosts = view.instances().iter().filter(|instance| {
        let has_node = nodes.iter().any(|node| node.instance == instance.id.to_string());
        has_node || nodes.is_empty() && HostAddresses::of(instance).is_some()
    });
    let hosts = Vec::from_iter(hosts);

    let holds_port = |task: &Task, port: Port| {
        let is_relocated = task.has_targets() && task.dynamic_ports().next().is_some() && {
            let mut bindings = task.containers.iter().flat_map(|container| &container.network_bindings);
            bindings.all(|binding| binding.host_port != port.number)
        };
        task.ports.contains(&port) && !task.is_terminating() && !is_relocated
    };
    let holder = view.with_state(|state| {
        let mut tasks = hosts.iter().flat_map(|host| state.tasks_on(host.id).map(|task| (task, &host.name)));
        tasks.find_map(|(task, host)| {
            Some((task.id, host, ports.iter().find(|port| holds_port(task, **port))?))
        })
    });

    let Some((task, host, port)) = holder.flatten() else { return Ok(None) };
    let message = format!(
        "The task {task} has the host port {port} on the container instance {host}, where the listener would accept \
         clients. Use another port, or stop the task first. Once the listener exists, a task in the bridge network mode \
         that a load balancer targets on this port is published on another one."
    );
    Ok(Some(PortConflict(message)))
}
