//! The tables of network faults, in the network namespace of the calling thread.
//!
//! The first rule of each chain accepts every packet unless the set `active` has an element, and the kernel deletes the
//! elements at the fault's deadline.

use super::inspect::query;
use super::nat::within;
use super::port::{OUTPUT, TCP};
use super::{
    DESTINATION, DESTINATION_PORT, Expressions, Field, INET, INET4, IPV4, Lookup, SOURCE, Transaction,
    accept, c_string, compare, equals, header, load, lookup, meta, verdict,
};
use crate::network::fault::{DELAYED_CLASS, Destinations, INTERFACE, NetworkFault};
use barque_runtime::{METADATA_ADDR, Protocol};
use ipnet::Ipv4Net;
use netlink_bindings::nftables::{CmpOps, MetaKeys, PayloadBase, Registers, SetFlags, VerdictCode};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::{finalize_nested_header, find_attr, push_header, push_nested_header};
use std::ffi::CStr;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

/// `NFPROTO_NETDEV` and `NFPROTO_IPV6`.
const NETDEV: u8 = 5;
const INET6: u8 = 10;
/// `NF_INET_LOCAL_IN` and `NF_NETDEV_EGRESS`.
const INPUT: u32 = 1;
const EGRESS: u32 = 1;
/// A priority before connection tracking and address translation, so that rules see the ports that the task uses.
const PRIORITY: i32 = -400;
const UDP: u8 = 17;
const FIRST: Registers = Registers::Reg3200;
const DESTINATION_V6: Field = Field { base: PayloadBase::NetworkHeader, offset: 24, length: 16 };
/// The index of the loopback interface in every namespace.
const LOOPBACK_INDEX: u32 = 1;

const ACTIVE: &str = "active";
/// The code with which `nft` displays the elements of [`ACTIVE`] as protocol families.
const FAMILY_TYPE: u32 = 2;
/// The chains. Only a latency fault has the last.
const INBOUND: &str = "inbound";
const OUTBOUND: &str = "outbound";
const DELAY: &str = "delay";

/// The table of a fault.
pub(crate) struct FaultTable {
    family: u8,
    pub(crate) name: String,
    /// Whether the fault has not expired.
    pub(crate) is_active: bool,
    /// Whether the fault uses the namespace's queue for delayed packets.
    pub(crate) delays: bool,
}

impl FaultTable {
    pub(crate) fn remove(&self) -> io::Result<()> {
        let mut transaction = Transaction::new(&self.name);
        transaction.remove_table(self.family);
        transaction.commit()
    }
}

/// Returns the tables whose names start with `prefix`.
pub(crate) fn fault_tables(prefix: &str) -> io::Result<Vec<FaultTable>> {
    let mut found = Vec::new();

    for family in [INET, NETDEV] {
        let tables = query(|request| drop(request.op_gettable_dump(&header(family))))?;
        let names = tables.iter().filter_map(|table| CStr::from_bytes_until_nul(find_attr(table, 1)?).ok());

        for table in names.filter(|name| name.to_bytes().starts_with(prefix.as_bytes())) {
            let lists = query(|request| {
                request
                    .op_getsetelem_dump(&header(family))
                    .encode()
                    .push_table(table)
                    .push_set(&c_string(ACTIVE));
            })?;
            let chains = query(|request| {
                request
                    .op_getchain_do(&header(family))
                    .encode()
                    .push_table(table)
                    .push_name(&c_string(DELAY));
            })?;

            found.push(FaultTable {
                family,
                name: table.to_string_lossy().into_owned(),
                is_active: lists.iter().any(|list| !super::inspect::elements(list).is_empty()),
                delays: !chains.is_empty(),
            });
        }
    }
    Ok(found)
}

impl Transaction {
    /// Creates the table of a fault that lasts for `duration`.
    pub(crate) fn inject(table: &str, fault: &NetworkFault, duration: Duration) -> io::Result<()> {
        let commit = |family: u8| {
            let mut transaction = Self::new(table);
            transaction.recreate_table(family);
            transaction.add_deadline(family, duration);
            transaction.add_fault(family, fault);
            transaction.commit()
        };

        // A drop in the output hook fails the sender's `sendto`, which real loss does not. The interface's own hook
        // hides it, but needs Linux 5.16.
        if matches!(fault, NetworkFault::Loss { .. }) && commit(NETDEV).is_ok() {
            return Ok(());
        }
        commit(INET)
    }

    fn add_deadline(&mut self, family: u8, duration: Duration) {
        let table = self.table.clone();
        let name = c_string(ACTIVE);
        let id = self.changes;

        let mut request = self.request().set_create().op_newset_do(&header(family));
        let set = request.encode().push_table(&table).push_name(&name).push_id(id);
        set.push_key_type(FAMILY_TYPE).push_key_len(1).push_flags(SetFlags::Timeout as u32);
        drop(request);

        // An element with a timeout of less than one tick would never expire.
        let timeout_ms = u64::try_from(duration.as_millis()).unwrap_or_default().max(10);
        let mut request = self.request().set_create().op_newsetelem_do(&header(family));
        let mut list = request.encode().push_table(&table).push_set(&name).nested_elements();
        for key in [INET4, INET6, NETDEV] {
            let element = list.nested_elem().nested_key().push_value(&[key]).end_nested();
            // The bindings write this attribute in the host's byte order, and the kernel expects the network's.
            list = element.push_timeout(timeout_ms.to_be()).end_nested();
        }
    }

    fn add_fault(&mut self, family: u8, fault: &NetworkFault) {
        match fault {
            NetworkFault::Isolation => {
                for (chain, interface) in [(INBOUND, MetaKeys::Iif), (OUTBOUND, MetaKeys::Oif)] {
                    self.timed_chain(family, chain);
                    self.rule(family, chain, |rule| accept(on_loopback(rule, interface)));
                    self.rule(family, chain, discard);
                }
            }
            NetworkFault::Unreachable(endpoints) => {
                self.timed_chain(family, INBOUND);
                for (protocol, address) in endpoints {
                    self.rule(family, INBOUND, |rule| {
                        discard(to_port(to_address(rule, address.ip()), *protocol, address.port()))
                    });
                }
            }
            NetworkFault::Blackhole { protocol, port, is_egress, excluded } => {
                let (chain, peer) = if *is_egress { (OUTBOUND, DESTINATION) } else { (INBOUND, SOURCE) };
                self.timed_chain(family, chain);

                // A task must be able to end its own fault.
                for port in [80, METADATA_ADDR.port()] {
                    self.rule(family, chain, |rule| {
                        accept(to_port(to_address(rule, (*METADATA_ADDR.ip()).into()), Protocol::Tcp, port))
                    });
                }

                self.spare(family, chain, &peer, excluded);
                self.rule(family, chain, |rule| discard(to_port(rule, *protocol, *port)));
            }
            NetworkFault::Loss { percent, destinations } => {
                self.impair(family, OUTBOUND, destinations, |rule| discard(below(random(rule), *percent)));
            }
            NetworkFault::Latency { destinations, .. } => self.impair(family, DELAY, destinations, delay),
        }
    }

    /// Adds a chain that applies `action` to the packets for `destinations`, once each.
    fn impair(
        &mut self,
        family: u8,
        chain: &str,
        destinations: &Destinations,
        action: impl Fn(Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>>,
    ) {
        self.timed_chain(family, chain);
        self.rule(family, chain, |rule| accept(on_loopback(rule, MetaKeys::Oif)));
        self.spare(family, chain, &DESTINATION, &destinations.excluded);

        for network in Ipv4Net::aggregate(&destinations.included) {
            self.rule(family, chain, |rule| {
                action(below(flow_hash(in_network(rule, &DESTINATION, network)), destinations.flows_percent))
            });
        }
    }

    fn spare(&mut self, family: u8, chain: &str, field: &Field, networks: &[Ipv4Net]) {
        for network in networks {
            self.rule(family, chain, |rule| accept(in_network(rule, field, *network)));
        }
    }

    fn timed_chain(&mut self, family: u8, name: &str) {
        if family == NETDEV {
            let table = self.table.clone();
            let mut request = self.request().set_create().op_newchain_do(&header(family));
            let chain = request.encode().push_table(&table).push_name(&c_string(name)).push_type(c"filter");
            chain.nested_hook().push_num(EGRESS).push_priority(PRIORITY).push_dev(&c_string(INTERFACE));
        } else {
            self.base_chain(family, name, (if name == INBOUND { INPUT } else { OUTPUT }, PRIORITY));
        }

        self.rule(family, name, |rule| {
            accept(lookup(meta(rule, MetaKeys::Nfproto, FIRST), ACTIVE, Lookup::Absent))
        });
    }
}

fn discard(list: Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>> {
    verdict(list, VerdictCode::Drop)
}

fn delay(list: Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>> {
    let class = list.nested_elem().nested_data_immediate().push_dreg(FIRST as u32);
    let list =
        class.nested_data().push_value(&DELAYED_CLASS.to_ne_bytes()).end_nested().end_nested().end_nested();

    let priority = list.nested_elem().nested_data_meta().push_key(MetaKeys::Priority as u32);
    priority.push_sreg(FIRST as u32).end_nested().end_nested()
}

fn on_loopback<P: Pusher>(list: Expressions<P>, interface: MetaKeys) -> Expressions<P> {
    equals(meta(list, interface, FIRST), &LOOPBACK_INDEX.to_ne_bytes())
}

fn in_network<P: Pusher>(list: Expressions<P>, field: &Field, network: Ipv4Net) -> Expressions<P> {
    let list = equals(meta(list, MetaKeys::Protocol, FIRST), &IPV4);
    within(load(list, field, FIRST), network)
}

fn to_address<P: Pusher>(list: Expressions<P>, address: IpAddr) -> Expressions<P> {
    match address.to_canonical() {
        address if address.is_unspecified() => list,
        IpAddr::V4(address) => in_network(list, &DESTINATION, address.into()),
        IpAddr::V6(address) => {
            let list = equals(meta(list, MetaKeys::Nfproto, FIRST), &[INET6]);
            equals(load(list, &DESTINATION_V6, FIRST), &address.octets())
        }
    }
}

fn to_port<P: Pusher>(list: Expressions<P>, protocol: Protocol, port: u16) -> Expressions<P> {
    let number = if protocol == Protocol::Udp { UDP } else { TCP };
    let list = equals(meta(list, MetaKeys::L4Proto, FIRST), &[number]);
    equals(load(list, &DESTINATION_PORT, FIRST), &port.to_be_bytes())
}

/// Loads a random number below 100.
fn random<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    const NFT_NG_RANDOM: u32 = 1;

    // The bindings write the register in the host's byte order.
    let number = list.nested_elem().nested_data_numgen().push_dreg((FIRST as u32).to_be());
    number.push_modulus(100).push_type(NFT_NG_RANDOM).end_nested().end_nested()
}

/// Loads a number below 100 that is the same for all packets of a flow. The bindings lack this expression.
fn flow_hash<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    const NFTA_EXPR_DATA: u16 = 2;
    /// `NFTA_HASH_DREG`, `NFTA_HASH_MODULUS`, and `NFTA_HASH_TYPE` with `NFT_HASH_SYM`.
    const ATTRIBUTES: [(u16, u32); 3] = [(2, FIRST as u32), (4, 100), (7, 1)];

    let mut expression = list.nested_elem().push_name(c"hash");
    let bytes = expression.as_vec_mut();

    let start = push_nested_header(bytes, NFTA_EXPR_DATA);
    for (attribute, value) in ATTRIBUTES {
        push_header(bytes, attribute, 4);
        bytes.extend(value.to_be_bytes());
    }
    finalize_nested_header(bytes, start);
    expression.end_nested()
}

/// Matches if the loaded number is below `limit`. The kernel compares bytes, which is correct in either byte order
/// because both numbers fit in one.
fn below<P: Pusher>(list: Expressions<P>, limit: u32) -> Expressions<P> {
    compare(list, CmpOps::Lt, &limit.min(100).to_ne_bytes())
}
