//! Computes the difference between two rulesets as one transaction, so that no packet sees a partial update.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use super::ruleset::{Port, Prefixes, Ruleset};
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
    diff_routes(transaction, &from.prefixes, &to.prefixes);
    for name in from.chains.keys().filter(|name| !to.chains.contains_key(*name)) {
        transaction.remove_chain(name);
    }
    for name in from.sets.keys().filter(|name| !to.sets.contains_key(*name)) {
        transaction.remove_set(Set::Members(name));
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
    transaction.add(Set::Ports, added().map(|(name, _)| (interface_key(name), None)));
    for (set, key) in [(Set::Senders, sender_key as Key), (Set::Receivers, receiver_key)] {
        let keys = |(name, port): (&String, &Port)| -> Vec<_> {
            port.addresses().map(|address| key(name, port, address)).collect()
        };
        transaction.remove(set, removed().flat_map(keys));
        transaction.add(set, added().flat_map(keys).map(|key| (key, None)));
    }
    for (set, direction) in [(Set::Ingress, 0), (Set::Egress, 1)] {
        let elements = |(_, port): (&String, &Port)| -> Vec<_> {
            let chain = port.chains.as_ref().and_then(|chains| chains.get(direction));
            let addresses = port.addresses().take_while(|_| chain.is_some());
            addresses.map(|address| (address.octets().to_vec(), chain.cloned())).collect()
        };
        transaction.remove(set, removed().flat_map(elements).map(|(address, _)| address));
        transaction.add(set, added().flat_map(elements));
    }
}

/// A switch without prefixes has no rules for them.
fn diff_routes(transaction: &mut Transaction, from: &Prefixes, to: &Prefixes) {
    match (from.is_empty(), to.is_empty()) {
        (true, true) => return,
        (false, true) => return transaction.disable_routes(),
        (true, false) => transaction.enable_routes(),
        (false, false) => {}
    }
    let only_in = |one: &Prefixes, other: &Prefixes| -> Vec<_> {
        let routes = one.iter().filter(|(owner, prefix)| other.get(owner) != Some(prefix));
        routes.map(|(owner, prefix)| (*owner, *prefix)).collect()
    };
    transaction.remove(Set::Routes, only_in(from, to).iter().map(|(_, prefix)| prefix.octets().to_vec()));
    transaction.add_routes(&only_in(to, from));
}

/// Encodes one address of a port, given the port's name.
type Key = fn(&str, &Port, Ipv4Addr) -> Vec<u8>;

/// Encodes an interface name as the kernel compares it: zero-padded to 16 bytes.
fn interface_key(name: &str) -> Vec<u8> {
    let mut bytes = name.as_bytes().to_vec();
    bytes.resize(16, 0);
    bytes
}

/// Encodes a task's port, MAC address and IP address. Each part of a concatenated key is aligned to four
/// bytes.
fn sender_key(name: &str, port: &Port, address: Ipv4Addr) -> Vec<u8> {
    [&interface_key(name)[..], &mac_address(port.address), &[0; 2], &address.octets()].concat()
}

fn receiver_key(name: &str, _: &Port, address: Ipv4Addr) -> Vec<u8> {
    [&interface_key(name)[..], &address.octets()].concat()
}
