//! Checks the state's invariants with a full scan. Each function checks one property and describes its
//! violations.

mod service;
mod task;

use crate::state::State;
use crate::table::{REQUESTS_MAX, TOKENS_MAX};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::device::WHOLE_DEVICE;
use barque_model::id::InstanceId;
use barque_model::security_group::groups_of;
use barque_model::{Cluster, Port, Resources, ServiceStatus, Task, TaskId};

impl State {
    /// Returns all invariant violations, such as stale indexes, oversubscribed capacity, duplicate ports or
    /// tasks without an instance. Empty in every reachable state. Performs a full scan, so it is for tests
    /// and on-demand checks.
    #[must_use]
    pub fn check(&self) -> Vec<String> {
        let mut violations = Vec::new();
        check_indexes(self, &mut violations);
        check_usage(self, &mut violations);
        check_capacity(self, &mut violations);
        check_unique_ports(self, &mut violations);
        check_device_capacity(self, &mut violations);
        check_unique_addresses(self, &mut violations);
        check_security_group_references(self, &mut violations);
        check_instances(self, &mut violations);
        check_deduplication_tables(self, &mut violations);
        task::check(self, &mut violations);
        service::check(self, &mut violations);
        violations.extend(self.store.check());
        violations
    }
}

/// Checks that indexes rebuilt from the values equal the incrementally maintained ones.
fn check_indexes(state: &State, violations: &mut Vec<String>) {
    let rebuilt = State::from_parts(state.to_parts());
    let comparisons = [
        ("clusters", rebuilt.clusters == state.clusters),
        ("capacity providers", rebuilt.capacity_providers == state.capacity_providers),
        ("task definitions", rebuilt.task_definitions == state.task_definitions),
        ("last revisions", rebuilt.last_revisions == state.last_revisions),
        ("instances", rebuilt.instances == state.instances),
        ("tasks", rebuilt.tasks == state.tasks),
        ("services", rebuilt.services == state.services),
        ("tokens", rebuilt.tokens == state.tokens),
        ("requests", rebuilt.requests == state.requests),
        ("volumes", rebuilt.volumes == state.volumes),
        ("alarms", rebuilt.alarms == state.alarms),
        ("revocations", rebuilt.revocations == state.revocations),
        ("account settings", rebuilt.account_settings == state.account_settings),
        ("resource store", rebuilt.store == state.store),
    ];
    for (table, _) in comparisons.into_iter().filter(|(_, is_equal)| !is_equal) {
        violations.push(format!("an index of the {table} differs from a scan"));
    }
}

fn check_usage(state: &State, violations: &mut Vec<String>) {
    let mut reserved: BTreeMap<InstanceId, Resources> = BTreeMap::new();
    for task in state.tasks().filter(|task| !task.is_stopped()) {
        let Some(instance) = task.instance else { continue };
        let sum = reserved.entry(instance).or_default();
        *sum = sum.saturating_add(task.reserved);
    }
    let counted: BTreeMap<_, _> = state.tasks.usages().map(|(id, usage)| (id, usage.reserved)).collect();
    if counted != reserved {
        violations.push("reservation totals differ from a scan".to_string());
    }
}

/// Checks that every instance can hold its tasks, except those that re-registered with less than their tasks
/// reserve.
fn check_capacity(state: &State, violations: &mut Vec<String>) {
    for id in state.oversubscribed().filter(|id| !state.shrunk.contains(id)) {
        violations.push(format!("instance {id} is oversubscribed"));
    }
}

/// Returns the tasks whose ports and devices no other task may have.
fn exclusive_tasks(state: &State) -> impl Iterator<Item = &Arc<Task>> {
    state.tasks().filter(|task| !task.is_terminating())
}

fn check_unique_ports(state: &State, violations: &mut Vec<String>) {
    let mut allocated: BTreeMap<(InstanceId, Port), TaskId> = BTreeMap::new();
    for task in exclusive_tasks(state) {
        let Some(instance) = task.instance else { continue };
        for port in &task.ports {
            if let Some(other) = allocated.insert((instance, *port), task.id) {
                violations
                    .push(format!("port {port} of {instance} is reserved by both {other} and {}", task.id));
            }
        }
    }
}

fn check_device_capacity(state: &State, violations: &mut Vec<String>) {
    let mut totals: BTreeMap<_, u32> = BTreeMap::new();
    for task in exclusive_tasks(state) {
        let Some(instance) = task.instance else { continue };
        for share in &task.devices {
            *totals.entry((instance, &share.device)).or_default() += share.thousandths;
        }
    }
    for ((id, device), allocated) in totals.into_iter().filter(|(_, allocated)| *allocated > WHOLE_DEVICE) {
        violations
            .push(format!("{} {} of {id} has {allocated} thousandths allocated", device.kind, device.id));
    }
}

fn check_unique_addresses(state: &State, violations: &mut Vec<String>) {
    let of_tasks = state
        .tasks()
        .filter_map(|task| Some((task.interface?.vpc, task.held_address()?, task.id.to_string())));
    let managed = state.network.interfaces().map(|each| (each.vpc, each.address, each.id.to_string()));
    let mut owners = BTreeMap::new();
    for (vpc, address, owner) in of_tasks.chain(managed) {
        if !state.network.vpc(vpc).is_some_and(|vpc| vpc.range.contains(address)) {
            violations.push(format!("address {address} of {owner} is outside {vpc}"));
        }
        if let Some(other) = owners.insert((vpc, address), owner.clone()) {
            violations.push(format!("address {address} belongs to {other} and {owner}"));
        }
    }
}

fn check_security_group_references(state: &State, violations: &mut Vec<String>) {
    let task_networks = state.tasks().filter(|task| !task.is_stopped()).map(|task| task.network.as_ref());
    let services = state.services().filter(|service| service.status != ServiceStatus::Inactive);
    for network in task_networks.chain(services.map(|service| service.network.as_ref())) {
        let groups = groups_of(state.network.vpc_of(network), network);
        for group in groups.into_iter().filter(|id| state.security_group(*id).is_none()) {
            violations.push(format!("security group {group} is in use but does not exist"));
        }
    }
}

fn check_instances(state: &State, violations: &mut Vec<String>) {
    for instance in state.instances() {
        // Fargate instances may outlive their cluster.
        let is_valid_cluster = |cluster: &Arc<Cluster>| cluster.active || instance.is_fargate();
        if !state.cluster(&instance.cluster).is_some_and(is_valid_cluster) {
            violations.push(format!(
                "instance {} is in cluster {}, which is not active",
                instance.id, instance.cluster
            ));
        }
        if !instance.attributes.is_sorted_by(|a, b| a.name < b.name) {
            violations.push(format!("attributes of instance {} are out of order", instance.id));
        }
        if !instance.reserved_ports.is_sorted_by(|a, b| a < b) {
            violations.push(format!("reserved ports of instance {} are out of order", instance.id));
        }
    }
}

fn check_deduplication_tables(state: &State, violations: &mut Vec<String>) {
    if state.requests.len() > REQUESTS_MAX || state.tokens.len() > TOKENS_MAX {
        violations.push("the request or token table exceeds its limit".to_string());
    }
    let indexes = state.requests.iter().map(|(_, record)| record.index);
    if !indexes.is_sorted_by(|a, b| a < b) {
        violations.push("requests are out of order".to_string());
    }
}
