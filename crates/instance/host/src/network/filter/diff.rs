//! Computes the difference between two rulesets as one transaction, so that no packet sees a partial update.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use super::ruleset::{Port, Ruleset};
use super::transaction::{Set, Transaction};
use crate::network::interface::mac_address;

/// Adds the operations that turn `from` into `to`. If `from` is `None`, all existing rules are replaced.
pub(super) fn apply_diff(transaction: &mut Transaction, from: Option<&Ruleset>, to: &Ruleset) {
    let empty = Ruleset::default();
    let from = from.unwrap_or_else(|| {
        transaction.reset();
        &empty
    });
    diff_sets(transaction, &from.sets, &to.sets);
    for (name, rules) in &to.chains {
        if from.chains.get(name) != Some(rules) {
            transaction.chain(name, rules);
        }
    }
    diff_ports(transaction, &from.ports, &to.ports);
    for name in from.chains.keys().filter(|name| !to.chains.contains_key(*name)) {
        transaction.remove_chain(name);
    }
    for name in from.sets.keys().filter(|name| !to.sets.contains_key(*name)) {
        transaction.remove_set(name);
    }
}

fn diff_sets(
    transaction: &mut Transaction,
    from: &BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
    to: &BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
) {
    let empty = Arc::default();
    for (name, members) in to {
        if !from.contains_key(name) {
            transaction.set(name);
        }
        let before = from.get(name).unwrap_or(&empty);
        // Usually a different group has changed, and this set is the same allocation.
        if Arc::ptr_eq(before, members) {
            continue;
        }
        let bytes = |address: &Ipv4Addr| address.octets().to_vec();
        transaction.remove(Set::Members(name), before.difference(members).map(bytes));
        transaction.add(Set::Members(name), members.difference(before).map(|address| (bytes(address), None)));
    }
}

fn diff_ports(transaction: &mut Transaction, from: &BTreeMap<String, Port>, to: &BTreeMap<String, Port>) {
    let removed = || from.iter().filter(|(name, port)| to.get(*name) != Some(port));
    let added = || to.iter().filter(|(name, port)| from.get(*name) != Some(port));
    transaction.remove(Set::Ports, removed().map(|(name, _)| interface_key(name)));
    transaction.remove(Set::Senders, removed().map(|(name, port)| sender_key(name, port.address)));
    transaction.remove(Set::Receivers, removed().map(|(name, port)| receiver_key(name, port.address)));
    transaction.add(Set::Ports, added().map(|(name, _)| (interface_key(name), None)));
    transaction.add(Set::Senders, added().map(|(name, port)| (sender_key(name, port.address), None)));
    transaction.add(Set::Receivers, added().map(|(name, port)| (receiver_key(name, port.address), None)));
    for (set, direction) in [(Set::Ingress, 0), (Set::Egress, 1)] {
        let filtered = |(_, port): (&String, &Port)| {
            let chain = port.chains.as_ref()?.get(direction)?.clone();
            Some((port.address.octets().to_vec(), Some(chain)))
        };
        transaction.remove(set, removed().filter_map(filtered).map(|(address, _)| address));
        transaction.add(set, added().filter_map(filtered));
    }
}

/// Encodes an interface name as the kernel compares it: zero-padded to 16 bytes.
fn interface_key(name: &str) -> Vec<u8> {
    let mut bytes = name.as_bytes().to_vec();
    bytes.resize(16, 0);
    bytes
}

/// Encodes a task's port, MAC address and IP address. Each part of a concatenated key is aligned to four
/// bytes.
fn sender_key(name: &str, address: Ipv4Addr) -> Vec<u8> {
    [&interface_key(name)[..], &mac_address(address), &[0; 2], &address.octets()].concat()
}

fn receiver_key(name: &str, address: Ipv4Addr) -> Vec<u8> {
    [&interface_key(name)[..], &address.octets()].concat()
}
