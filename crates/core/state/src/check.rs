//! The invariants of the state, as a scan: one function per property, each saying what it found in words.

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
use barque_model::{Cluster, Port, Resources, ServiceStatus, TaskId};

impl State {
    /// Everything that is wrong in itself: indexes that differ from a scan, capacity oversold, ports taken twice, tasks
    /// without their instance. Empty in every reachable state. Costs a scan: for tests and for `barque` on request.
    #[must_use]
    pub fn check(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        indexes_equal_a_scan(self, &mut wrong);
        usage_equals_a_scan(self, &mut wrong);
        capacity_is_not_oversold(self, &mut wrong);
        no_port_is_taken_twice(self, &mut wrong);
        no_device_is_oversold(self, &mut wrong);
        no_address_is_given_twice(self, &mut wrong);
        security_groups_in_use_are_there(self, &mut wrong);
        instances_are_in_active_clusters(self, &mut wrong);
        memories_are_bounded(self, &mut wrong);
        task::check(self, &mut wrong);
        service::check(self, &mut wrong);
        wrong
    }
}

/// The indexes made anew from the values are those that grew with the commands.
fn indexes_equal_a_scan(state: &State, wrong: &mut Vec<String>) {
    let fresh = State::from_parts(state.to_parts());
    let agree = [
        ("clusters", fresh.clusters == state.clusters),
        ("capacity providers", fresh.capacity_providers == state.capacity_providers),
        ("task definitions", fresh.task_definitions == state.task_definitions),
        ("last revisions", fresh.last_revisions == state.last_revisions),
        ("instances", fresh.instances == state.instances),
        ("tasks", fresh.tasks == state.tasks),
        ("services", fresh.services == state.services),
        ("tokens", fresh.tokens == state.tokens),
        ("requests", fresh.requests == state.requests),
        ("alarms", fresh.alarms == state.alarms),
        ("users", fresh.users == state.users),
        ("policies", fresh.policies == state.policies),
        ("revocations", fresh.revocations == state.revocations),
        ("account settings", fresh.account_settings == state.account_settings),
    ];
    for (table, _) in agree.into_iter().filter(|(_, agrees)| !agrees) {
        wrong.push(format!("an index of the {table} differs from a scan"));
    }
}

fn usage_equals_a_scan(state: &State, wrong: &mut Vec<String>) {
    let mut reserved: BTreeMap<InstanceId, Resources> = BTreeMap::new();
    for task in state.tasks().filter(|task| !task.is_stopped()) {
        let Some(instance) = task.instance else { continue };
        let sum = reserved.entry(instance).or_default();
        *sum = sum.plus(task.reserved);
    }
    let counted: BTreeMap<_, _> = state.tasks.usages().map(|(id, usage)| (id, usage.reserved)).collect();
    if counted != reserved {
        wrong.push("the sums of what is reserved differ from a scan".to_string());
    }
}

/// A machine that described itself smaller than its tasks is as it is; every other has room for all its tasks.
fn capacity_is_not_oversold(state: &State, wrong: &mut Vec<String>) {
    for id in state.oversold().filter(|id| !state.shrunk.contains(id)) {
        wrong.push(format!("instance {id} is oversold"));
    }
}

fn no_port_is_taken_twice(state: &State, wrong: &mut Vec<String>) {
    let mut taken: BTreeMap<(InstanceId, Port), TaskId> = BTreeMap::new();
    for task in state.tasks().filter(|task| !task.is_stopped()) {
        let Some(instance) = task.instance else { continue };
        for port in &task.ports {
            if let Some(other) = taken.insert((instance, *port), task.id) {
                wrong.push(format!("port {port} of {instance} is taken by {other} and {}", task.id));
            }
        }
    }
}

fn no_device_is_oversold(state: &State, wrong: &mut Vec<String>) {
    for (id, usage) in state.tasks.usages() {
        for (device, taken) in usage.devices.iter().filter(|(_, taken)| **taken > WHOLE_DEVICE) {
            wrong.push(format!("{} {} of {id} is taken {taken} thousandths", device.kind, device.id));
        }
    }
}

fn no_address_is_given_twice(state: &State, wrong: &mut Vec<String>) {
    let mut holders: BTreeMap<_, TaskId> = BTreeMap::new();
    for task in state.tasks() {
        let Some(address) = task.held_address() else { continue };
        if let Some(other) = holders.insert(address, task.id) {
            wrong.push(format!("address {address} belongs to {other} and {}", task.id));
        }
        if !state.network.range().contains(address) {
            wrong.push(format!("address {address} of {} is not of the task network", task.id));
        }
    }
}

fn security_groups_in_use_are_there(state: &State, wrong: &mut Vec<String>) {
    let of_tasks = state.tasks().filter(|task| !task.is_stopped()).map(|task| task.network.as_ref());
    let services = state.services().filter(|service| service.status != ServiceStatus::Inactive);
    for network in of_tasks.chain(services.map(|service| service.network.as_ref())) {
        for group in groups_of(network).into_iter().filter(|id| state.security_group(*id).is_none()) {
            wrong.push(format!("the security group {group} is in use and gone"));
        }
    }
}

fn instances_are_in_active_clusters(state: &State, wrong: &mut Vec<String>) {
    for instance in state.instances() {
        // Those that Barque provides may go after their cluster.
        let is_home = |cluster: &Arc<Cluster>| cluster.active || instance.is_provided();
        if !state.cluster(&instance.cluster).is_some_and(is_home) {
            wrong.push(format!("instance {} is in cluster {}, which is gone", instance.id, instance.cluster));
        }
        if !instance.attributes.is_sorted_by(|a, b| a.name < b.name) {
            wrong.push(format!("attributes of instance {} are out of order", instance.id));
        }
        if !instance.reserved_ports.is_sorted_by(|a, b| a < b) {
            wrong.push(format!("reserved ports of instance {} are out of order", instance.id));
        }
    }
}

fn memories_are_bounded(state: &State, wrong: &mut Vec<String>) {
    if state.requests.len() > REQUESTS_MAX || state.tokens.len() > TOKENS_MAX {
        wrong.push("more requests or tokens are remembered than may be".to_string());
    }
    let indexes = state.requests.iter().map(|(_, used)| used.index);
    if !indexes.is_sorted_by(|a, b| a < b) {
        wrong.push("requests are out of order".to_string());
    }
}
