//! Routes packets to the tasks that own prefixes.
//!
//! A sender addresses such a packet to its gateway. The switch replaces the gateway's MAC address with the
//! owner's, and the bridge delivers the frame on this host or over the overlay. No task needs a route, and the
//! host never sees an address of a prefix.

use std::net::Ipv4Addr;

use barque_runtime::SecurityGroups;
use netlink_bindings::nftables::{MetaKeys, PayloadBase, Registers, VerdictCode};
use netlink_bindings::traits::Pusher;

use super::{
    BRIDGE, DESTINATION, EARLY_PRIORITY, ELEMENTS_MAX, ETHER_TYPE, Expressions, FORWARD, Field, IPV4, Lookup,
    PREROUTING, SOURCE, Set, Transaction, c_string, equals, header, load, lookup, mask, meta, verdict,
};
use crate::network::interface::mac_address;
use crate::network::{host_access, switch};

const FIRST: Registers = Registers::Reg3200;
/// The chain that redirects frames to owners.
const ROUTE: &str = "route";
/// The chain that keeps the host from sending or receiving packets with a source address in a prefix.
const BOUNDARY: &str = "boundary";
/// The code of `nft` for the type `ether_addr`, and the size of a value.
pub(super) const MAC_TYPE: u32 = 9;
pub(super) const MAC_BYTES: u32 = 6;

impl Transaction {
    /// Creates the empty map of routes and the rules that use it.
    pub(in crate::network::filter) fn enable_routes(&mut self) {
        let routes = Set::Routes.name();
        self.create_set(Set::Routes);
        self.base_chain(BRIDGE, ROUTE, (PREROUTING, EARLY_PRIORITY));
        self.rule(BRIDGE, ROUTE, |rule| {
            let rule = lookup(load_prefix(match_ipv4(rule), &DESTINATION), routes, Lookup::Value);
            let store = rule.nested_elem().nested_data_payload().push_sreg(FIRST as u32);
            let store = store.push_base(PayloadBase::LinkLayerHeader as u32);
            store.push_offset(0).push_len(MAC_BYTES).end_nested().end_nested()
        });
        self.base_chain(BRIDGE, BOUNDARY, (FORWARD, EARLY_PRIORITY));
        for port in [switch::HOST_PORT, host_access::PORT] {
            for direction in [MetaKeys::Iifname, MetaKeys::Oifname] {
                self.rule(BRIDGE, BOUNDARY, |rule| {
                    let rule = equals(meta(rule, direction, FIRST), c_string(port).as_bytes_with_nul());
                    let rule = lookup(load_prefix(match_ipv4(rule), &SOURCE), routes, Lookup::Present);
                    verdict(rule, VerdictCode::Drop)
                });
            }
        }
    }

    /// Removes what [`Self::enable_routes`] has created, with all routes.
    pub(in crate::network::filter) fn disable_routes(&mut self) {
        for chain in [ROUTE, BOUNDARY] {
            self.remove_chain_of(BRIDGE, chain);
        }
        self.remove_set(Set::Routes);
    }

    /// Adds routes, each as the address of an owner and the first address of its prefix.
    pub(in crate::network::filter) fn add_routes(&mut self, routes: &[(Ipv4Addr, Ipv4Addr)]) {
        let table = self.table.clone();
        let name = c_string(Set::Routes.name());
        for chunk in routes.chunks(ELEMENTS_MAX) {
            let mut request = self.request().set_create().op_newsetelem_do(&header(BRIDGE));
            let mut list = request.encode().push_table(&table).push_set(&name).nested_elements();
            for (owner, prefix) in chunk {
                let element = list.nested_elem().nested_key().push_value(&prefix.octets()).end_nested();
                list = element.nested_data().push_value(&mac_address(*owner)).end_nested().end_nested();
            }
        }
    }
}

fn match_ipv4<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    equals(load(list, &ETHER_TYPE, FIRST), &IPV4)
}

/// Loads the first address of the prefix that would contain an address of the packet.
pub(super) fn load_prefix<P: Pusher>(list: Expressions<P>, address: &Field) -> Expressions<P> {
    let netmask = u32::MAX << (32 - SecurityGroups::PREFIX_LENGTH);
    mask(load(list, address, FIRST), &netmask.to_be_bytes(), &[0; 4])
}
