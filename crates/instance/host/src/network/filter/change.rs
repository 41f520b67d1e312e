//! From the rules that the kernel has to those that it should have, in one transaction: no packet meets half of it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use super::ruleset::{Port, Ruleset};
use super::transaction::{Set, Transaction};
use crate::network::interface::hardware_address;

/// Adds to a transaction what leads from one to the other. `None` begins anew, whatever there is.
pub(super) fn change(transaction: &mut Transaction, from: Option<&Ruleset>, to: &Ruleset) {
    let nothing = Ruleset::default();
    let from = from.unwrap_or_else(|| {
        transaction.begin_anew();
        &nothing
    });
    change_sets(transaction, &from.sets, &to.sets);
    for (name, rules) in &to.chains {
        if from.chains.get(name) != Some(rules) {
            transaction.chain(name, rules);
        }
    }
    change_ports(transaction, &from.ports, &to.ports);
    for name in from.chains.keys().filter(|name| !to.chains.contains_key(*name)) {
        transaction.remove_chain(name);
    }
    for name in from.sets.keys().filter(|name| !to.sets.contains_key(*name)) {
        transaction.remove_set(name);
    }
}

fn change_sets(
    transaction: &mut Transaction,
    from: &BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
    to: &BTreeMap<String, Arc<BTreeSet<Ipv4Addr>>>,
) {
    let nobody = Arc::default();
    for (name, members) in to {
        if !from.contains_key(name) {
            transaction.set(name);
        }
        let before = from.get(name).unwrap_or(&nobody);
        // As a rule another group has changed, and these are the very same.
        if Arc::ptr_eq(before, members) {
            continue;
        }
        let bytes = |address: &Ipv4Addr| address.octets().to_vec();
        transaction.remove(Set::Members(name), before.difference(members).map(bytes));
        transaction.add(Set::Members(name), members.difference(before).map(|address| (bytes(address), None)));
    }
}

fn change_ports(transaction: &mut Transaction, from: &BTreeMap<String, Port>, to: &BTreeMap<String, Port>) {
    let gone = || from.iter().filter(|(name, port)| to.get(*name) != Some(port));
    let new = || to.iter().filter(|(name, port)| from.get(*name) != Some(port));
    transaction.remove(Set::Ports, gone().map(|(name, _)| interface(name)));
    transaction.remove(Set::Senders, gone().map(|(name, port)| sender(name, port.address)));
    transaction.remove(Set::Receivers, gone().map(|(name, port)| receiver(name, port.address)));
    transaction.add(Set::Ports, new().map(|(name, _)| (interface(name), None)));
    transaction.add(Set::Senders, new().map(|(name, port)| (sender(name, port.address), None)));
    transaction.add(Set::Receivers, new().map(|(name, port)| (receiver(name, port.address), None)));
    for (set, number) in [(Set::Ingress, 0), (Set::Egress, 1)] {
        let filtered = |(_, port): (&String, &Port)| {
            let chain = port.chains.as_ref()?.get(number)?.clone();
            Some((port.address.octets().to_vec(), Some(chain)))
        };
        transaction.remove(set, gone().filter_map(filtered).map(|(address, _)| address));
        transaction.add(set, new().filter_map(filtered));
    }
}

/// The name of an interface as the kernel compares it: 16 bytes.
fn interface(name: &str) -> Vec<u8> {
    let mut bytes = name.as_bytes().to_vec();
    bytes.resize(16, 0);
    bytes
}

/// Port, hardware address and address of a task. Each part of a key begins at a multiple of four bytes.
fn sender(name: &str, address: Ipv4Addr) -> Vec<u8> {
    [&interface(name)[..], &hardware_address(address), &[0; 2], &address.octets()].concat()
}

fn receiver(name: &str, address: Ipv4Addr) -> Vec<u8> {
    [&interface(name)[..], &address.octets()].concat()
}
