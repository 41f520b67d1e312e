//! Destination NAT for published ports. The rules are fixed, and each port is an element of a map.
//!
//! The kernel routes a packet with a loopback address through a bridge only with `route_localnet`. That
//! setting also lets containers reach the host's loopback services whenever the firewall is flushed. These
//! rules leave it off, and show the bridge's address to the routing code in place of the loopback address:
//!
//! ```text
//! request  output      source 127.0.0.1 -> bridge, then DNAT; masquerading records the change in conntrack
//! reply    prerouting  conntrack restores destination 127.0.0.1, and a rule changes it back to the bridge
//!          input       destination bridge -> 127.0.0.1, after routing
//! ```

use std::ffi::CStr;
use std::net::{Ipv4Addr, SocketAddrV4};

use ipnet::Ipv4Net;
use netlink_bindings::nftables::{CmpOps, CtKeys, FibFlags, MetaKeys, Registers, SetFlags};
use netlink_bindings::traits::Pusher;

use super::{
    DESTINATION, DESTINATION_PORT, ELEMENTS_MAX, Expressions, Field, INET4, LOOKUP_SOURCE, LOOKUP_TARGET,
    PREROUTING, SOURCE, Transaction, compare, connection, differs, equals, header, load, mask, meta,
    push_register,
};
use crate::network::PortForward;

/// `NF_INET_LOCAL_IN`, `NF_INET_LOCAL_OUT` and `NF_INET_POST_ROUTING`.
const INPUT: u32 = 1;
const OUTPUT: u32 = 3;
const POSTROUTING: u32 = 4;
const DESTINATION_NAT_PRIORITY: i32 = -100;
const SOURCE_NAT_PRIORITY: i32 = 100;
/// `NFT_FIB_RESULT_ADDRTYPE`, which the netlink bindings number differently, and `RTN_LOCAL`.
const FIB_ADDRESS_TYPE: u32 = 3;
const LOCAL_ADDRESS: u32 = 2;
/// `NFT_NAT_DNAT` and `IPS_DST_NAT`.
const DNAT: u32 = 1;
pub(super) const STATUS_DNAT: u32 = 0x20;
/// Conntrack directions.
const ORIGINAL: u8 = 0;
const REPLY: u8 = 1;
/// `NFT_PAYLOAD_CSUM_INET`, the offset of the IP checksum, and `NFT_PAYLOAD_L4CSUM_PSEUDOHDR`.
const CHECKSUM: u32 = 1;
const CHECKSUM_OFFSET: u32 = 10;
const PSEUDO_HEADER: u32 = 1;
/// The codes of `nft` for the types `ipv4_addr`, `inet_proto` and `inet_service`.
const ADDRESS: u32 = 7;
const PROTOCOL: u32 = 12;
const PORT: u32 = 13;

const FIRST: Registers = Registers::Reg3200;
const LOOPBACK: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8);

/// A set or map of published ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PortSet {
    /// Maps protocol and port to the target, for ports that are published on all addresses.
    AnyAddress,
    /// Maps address, protocol and port to the target.
    OneAddress,
    /// Address, protocol and port of the ports that are published on a loopback address.
    Loopback,
}

impl PortSet {
    const ALL: [Self; 3] = [Self::AnyAddress, Self::OneAddress, Self::Loopback];

    const fn name(self) -> &'static CStr {
        match self {
            Self::AnyAddress => c"any_address",
            Self::OneAddress => c"one_address",
            Self::Loopback => c"loopback",
        }
    }

    /// Returns the key and the value of a port's element, if it belongs in this set. Each part of a
    /// concatenation is padded to four bytes.
    fn element(self, forward: &PortForward) -> Option<(Vec<u8>, Vec<u8>)> {
        let port = |address: SocketAddrV4| (u32::from(address.port()) << 16).to_be_bytes();
        let service = [[forward.protocol_number(), 0, 0, 0], port(forward.host)].concat();
        let key = |address: Ipv4Addr| [address.octets().as_slice(), &service].concat();
        let target = [forward.target.ip().octets(), port(forward.target)].concat();
        let address = *forward.host.ip();
        match self {
            Self::AnyAddress => address.is_unspecified().then_some((service, target)),
            Self::OneAddress => (!address.is_unspecified()).then(|| (key(address), target)),
            Self::Loopback if address.is_unspecified() => Some((key(Ipv4Addr::LOCALHOST), Vec::new())),
            Self::Loopback => address.is_loopback().then(|| (key(address), Vec::new())),
        }
    }
}

impl Transaction {
    /// Replaces the table with one that can forward ports to containers in `subnet`, and has no ports.
    pub(crate) fn port_nat(&mut self, subnet: Ipv4Net, gateway: Ipv4Addr) {
        self.recreate_table(INET4);
        for set in PortSet::ALL {
            self.create_port_set(set);
        }
        self.typed_chain(INET4, "prerouting", c"nat", (PREROUTING, DESTINATION_NAT_PRIORITY));
        self.typed_chain(INET4, "output", c"nat", (OUTPUT, DESTINATION_NAT_PRIORITY));
        self.rule(INET4, "output", |rule| {
            let rule = look_up(within(load(rule, &SOURCE, FIRST), LOOPBACK), PortSet::Loopback);
            store(immediate(rule, gateway), &SOURCE)
        });
        // A neighbour must not reach a port by sending to a loopback address. A local packet that still has a
        // loopback source cannot be routed, and is left to the proxy.
        for (chain, field) in [("prerouting", DESTINATION), ("output", SOURCE)] {
            for map in [PortSet::OneAddress, PortSet::AnyAddress] {
                self.rule(INET4, chain, |rule| {
                    let rule = match_subnet(load(rule, &field, FIRST), CmpOps::Neq, LOOPBACK);
                    dnat(look_up(match_local_destination(rule), map))
                });
            }
        }
        // Without masquerading, the target would reply directly to a client on its own bridge.
        self.typed_chain(INET4, "postrouting", c"nat", (POSTROUTING, SOURCE_NAT_PRIORITY));
        self.rule(INET4, "postrouting", |rule| {
            let rule = within(load(rule, &SOURCE, FIRST), subnet);
            let rule = within(load(rule, &DESTINATION, FIRST), subnet);
            let status = mask(connection(rule, CtKeys::Status), &STATUS_DNAT.to_ne_bytes(), &[0; 4]);
            differs(status, &[0; 4]).nested_elem().push_name(c"masq").end_nested()
        });
        self.hide_loopback_from_routing(gateway);
    }

    /// Adds the rules for all but the first packet of a connection from a loopback address.
    fn hide_loopback_from_routing(&mut self, gateway: Ipv4Addr) {
        let chains = [
            ("loopback_request", (OUTPUT, DESTINATION_NAT_PRIORITY - 10), SOURCE, ORIGINAL),
            ("loopback_reply", (PREROUTING, DESTINATION_NAT_PRIORITY + 10), DESTINATION, REPLY),
        ];
        for (chain, hook, field, direction) in chains {
            self.base_chain(INET4, chain, hook);
            self.rule(INET4, chain, |rule| {
                let rule = within(load(rule, &field, FIRST), LOOPBACK);
                let rule = equals(connection(rule, CtKeys::Direction), &[direction]);
                let rule = equals(tuple(rule, REPLY, CtKeys::DstIp), &gateway.octets());
                store(immediate(rule, gateway), &field)
            });
        }
        self.base_chain(INET4, "loopback_delivery", (INPUT, SOURCE_NAT_PRIORITY + 10));
        self.rule(INET4, "loopback_delivery", |rule| {
            let rule = equals(load(rule, &DESTINATION, FIRST), &gateway.octets());
            let rule = equals(connection(rule, CtKeys::Direction), &[REPLY]);
            let rule = within(tuple(rule, ORIGINAL, CtKeys::SrcIp), LOOPBACK);
            store(tuple(rule, ORIGINAL, CtKeys::SrcIp), &DESTINATION)
        });
    }

    fn create_port_set(&mut self, set: PortSet) {
        self.contents.elements.entry(set.name().to_owned()).or_default();
        let (key_type, key_bytes) = match set {
            PortSet::AnyAddress => (PROTOCOL << 6 | PORT, 8),
            PortSet::OneAddress | PortSet::Loopback => (ADDRESS << 12 | PROTOCOL << 6 | PORT, 12),
        };
        let table = self.table.clone();
        let id = self.changes;
        let mut request = self.request().set_create().op_newset_do(&header(INET4));
        let attributes = request.encode().push_table(&table).push_name(set.name()).push_id(id);
        let attributes = attributes.push_key_type(key_type).push_key_len(key_bytes);
        if set != PortSet::Loopback {
            attributes.push_flags(SetFlags::Map as u32).push_data_type(ADDRESS << 6 | PORT).push_data_len(8);
        }
    }

    /// Adds ports. The commit fails if the table is missing or a port already has another target.
    pub(crate) fn add_forwards(&mut self, forwards: &[PortForward]) {
        let table = self.table.clone();
        for (set, elements) in batches(forwards) {
            let contents = self.contents.elements.entry(set.name().to_owned()).or_default();
            contents.extend(elements.iter().map(|(key, value)| [key.as_slice(), value].concat()));
            let mut request = self.request().set_create().op_newsetelem_do(&header(INET4));
            let mut list = request.encode().push_table(&table).push_set(set.name()).nested_elements();
            for (key, value) in &elements {
                let mut element = list.nested_elem().nested_key().push_value(key).end_nested();
                if !value.is_empty() {
                    element = element.nested_data().push_value(value).end_nested();
                }
                list = element.end_nested();
            }
        }
    }

    /// Removes ports. The commit fails if one is missing.
    pub(crate) fn remove_forwards(&mut self, forwards: &[PortForward]) {
        let table = self.table.clone();
        for (set, elements) in batches(forwards) {
            let mut request = self.request().op_delsetelem_do(&header(INET4));
            let mut list = request.encode().push_table(&table).push_set(set.name()).nested_elements();
            for (key, _) in &elements {
                list = list.nested_elem().nested_key().push_value(key).end_nested().end_nested();
            }
        }
    }
}

type Elements = Vec<(Vec<u8>, Vec<u8>)>;

/// Returns the elements of the ports, in groups that fit in one message.
fn batches(forwards: &[PortForward]) -> impl Iterator<Item = (PortSet, Elements)> {
    let chunks = forwards.chunks(ELEMENTS_MAX).flat_map(|chunk| PortSet::ALL.map(|set| (set, chunk)));
    chunks
        .map(|(set, chunk)| (set, chunk.iter().filter_map(|port| set.element(port)).collect::<Elements>()))
        .filter(|(_, elements)| !elements.is_empty())
}

/// Matches if the address in the first register is in `subnet`.
pub(super) fn within<P: Pusher>(list: Expressions<P>, subnet: Ipv4Net) -> Expressions<P> {
    match_subnet(list, CmpOps::Eq, subnet)
}

fn match_subnet<P: Pusher>(list: Expressions<P>, operation: CmpOps, subnet: Ipv4Net) -> Expressions<P> {
    compare(mask(list, &subnet.netmask().octets(), &[0; 4]), operation, &subnet.network().octets())
}

fn match_local_destination<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    let fib = list.nested_elem().nested_data_fib().push_dreg(FIRST as u32).push_result(FIB_ADDRESS_TYPE);
    equals(fib.push_flags(FibFlags::Daddr as u32).end_nested().end_nested(), &LOCAL_ADDRESS.to_ne_bytes())
}

/// Matches packets whose destination is in `set`. A map loads the target into the first two registers.
fn look_up<P: Pusher>(list: Expressions<P>, set: PortSet) -> Expressions<P> {
    let (list, protocol, port) = match set {
        PortSet::AnyAddress => (list, FIRST, Registers::Reg3201),
        PortSet::OneAddress | PortSet::Loopback => {
            (load(list, &DESTINATION, FIRST), Registers::Reg3201, Registers::Reg3202)
        }
    };
    let list = load(meta(list, MetaKeys::L4Proto, protocol), &DESTINATION_PORT, port);
    let mut lookup = list.nested_elem().nested_data_lookup().push_set(set.name());
    push_register(lookup.as_vec_mut(), LOOKUP_SOURCE, FIRST);
    if set != PortSet::Loopback {
        push_register(lookup.as_vec_mut(), LOOKUP_TARGET, FIRST);
    }
    lookup.end_nested().end_nested()
}

/// Translates the destination to the address and port in the first two registers.
fn dnat<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    let nat = list.nested_elem().nested_data_nat().push_type(DNAT).push_family(u32::from(INET4));
    nat.push_reg_addr_min(FIRST as u32)
        .push_reg_proto_min(Registers::Reg3201 as u32)
        .end_nested()
        .end_nested()
}

/// Loads an address of one direction of the connection into the first register.
fn tuple<P: Pusher>(list: Expressions<P>, direction: u8, key: CtKeys) -> Expressions<P> {
    let tuple = list.nested_elem().nested_data_ct().push_dreg(FIRST as u32).push_key(key as u32);
    tuple.push_direction(direction).end_nested().end_nested()
}

fn immediate<P: Pusher>(list: Expressions<P>, address: Ipv4Addr) -> Expressions<P> {
    let immediate = list.nested_elem().nested_data_immediate().push_dreg(FIRST as u32);
    immediate.nested_data().push_value(&address.octets()).end_nested().end_nested().end_nested()
}

/// Writes the first register into an address field and updates the checksums.
fn store<P: Pusher>(list: Expressions<P>, field: &Field) -> Expressions<P> {
    let payload = list.nested_elem().nested_data_payload().push_sreg(FIRST as u32);
    let payload = payload.push_base(field.base as u32).push_offset(field.offset).push_len(field.length);
    let payload = payload.push_csum_type(CHECKSUM).push_csum_offset(CHECKSUM_OFFSET);
    payload.push_csum_flags(PSEUDO_HEADER).end_nested().end_nested()
}
