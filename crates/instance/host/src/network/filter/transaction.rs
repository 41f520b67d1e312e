//! Builds nftables netlink messages and sends them as one transaction, without the `nft` binary.
//!
//! ```text
//! table bridge  prerouting  packets from a task's port must have that task's source addresses
//!               forward     packets to a task's port must be addressed to that task
//!               route       packets for a prefix go to its owner (`routes`)
//!               boundary    packets from a prefix stay in the VPC (`routes`)
//! table inet    egress      accept replies, then jump to the task's chain by source address
//!               ingress     accept replies, then jump to the task's chain by destination address
//! ```
//! A task's port passes only IPv4 and ARP. IP broadcasts and VLAN-tagged frames are dropped, because the
//! rules cannot inspect them.

mod conntrack;
mod fault;
mod forwarding;
mod inspect;
mod link_local;
mod nat;
mod outbound;
mod peers;
mod port;
mod removal;
mod routes;

pub(crate) use conntrack::{UdpFlow, delete_udp_flows};
pub(crate) use fault::{FaultTable, fault_tables};
pub(crate) use inspect::{has_chain, mentions};
pub(crate) use outbound::Position;
pub(crate) use removal::{remove_rules, remove_tables};

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use barque_runtime::{Protocol, Traffic, TrafficPeer};
use netlink_bindings::builtin::Nlmsghdr;
use netlink_bindings::nftables::{
    Chained, CmpOps, CtKeys, LookupFlags, MetaKeys, Nfgenmsg, PayloadBase, PushExprListAttrs, RangeOps,
    Registers, SetFlags, VerdictCode,
};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::push_header;
use nix::sys::socket::{MsgFlags, SockProtocol, recv};

use super::ruleset::Rule;
use crate::network::raw_netlink::{
    self, ACKNOWLEDGE, MESSAGE_ERROR, RECEIVE_BYTES, aligned_length, code, messages,
};

/// `NFPROTO_INET`, `NFPROTO_IPV4` and `NFPROTO_BRIDGE`.
const INET: u8 = 1;
const INET4: u8 = 2;
const BRIDGE: u8 = 7;
/// `NFNL_SUBSYS_NFTABLES`, the subsystem that a batch is addressed to.
const SUBSYSTEM: u16 = 10;
/// `NF_INET_PRE_ROUTING` and `NF_INET_FORWARD`. The bridge hooks have the same numbers.
const PREROUTING: u32 = 0;
const FORWARD: u32 = 2;
/// A priority that runs before the bridge passes packets to the IP hooks.
const EARLY_PRIORITY: i32 = -200;
/// `NFT_DATA_VERDICT`, the value type of a verdict map.
const VERDICT_DATA_TYPE: u32 = 0xffff_ff00;
/// Maximum number of set elements per message, because attributes are limited to 64 KiB.
const ELEMENTS_MAX: usize = 256;
/// `NFTA_LOOKUP_SREG` and `NFTA_LOOKUP_DREG`. The netlink bindings number these differently than the kernel
/// does.
const LOOKUP_SOURCE: u16 = 2;
const LOOKUP_TARGET: u16 = 3;

/// Locations of header fields in frames and packets.
const MAC_SOURCE: Field = Field { base: PayloadBase::LinkLayerHeader, offset: 6, length: 6 };
const ETHER_TYPE: Field = Field { base: PayloadBase::LinkLayerHeader, offset: 12, length: 2 };
const ARP_SOURCE: Field = Field { base: PayloadBase::NetworkHeader, offset: 14, length: 4 };
const SOURCE: Field = Field { base: PayloadBase::NetworkHeader, offset: 12, length: 4 };
const DESTINATION: Field = Field { base: PayloadBase::NetworkHeader, offset: 16, length: 4 };
const DESTINATION_PORT: Field = Field { base: PayloadBase::TransportHeader, offset: 2, length: 2 };
const ICMP_TYPE: Field = Field { base: PayloadBase::TransportHeader, offset: 0, length: 1 };
const ICMP_TYPE_AND_CODE: Field = Field { length: 2, ..ICMP_TYPE };

const IPV4: [u8; 2] = [0x08, 0x00];
const ARP: [u8; 2] = [0x08, 0x06];

struct Field {
    base: PayloadBase,
    offset: u32,
    length: u32,
}

/// An nftables set or map.
#[derive(Debug, Clone, Copy)]
pub(super) enum Set<'a> {
    /// Addresses of the tasks in a security group.
    Members(&'a str),
    /// Names of the tasks' bridge ports.
    Ports,
    /// Ports with the source MAC and IP address that each may send from.
    Senders,
    /// Ports with the IP address behind each.
    Receivers,
    /// Map from task address to ingress chain.
    Ingress,
    /// Map from task address to egress chain.
    Egress,
    /// Addresses of the hosts that may send VXLAN packets.
    Peers,
    /// Map from the first address of a prefix to the MAC address of its owner.
    Routes,
}

impl Set<'_> {
    fn name(&self) -> &str {
        match self {
            Self::Members(name) => name,
            Self::Ports => "ports",
            Self::Senders => "senders",
            Self::Receivers => "receivers",
            Self::Ingress => "ingress",
            Self::Egress => "egress",
            Self::Peers => "peers",
            Self::Routes => "routes",
        }
    }

    const fn family(&self) -> u8 {
        match self {
            Self::Members(_) | Self::Ingress | Self::Egress => INET,
            Self::Ports | Self::Senders | Self::Receivers | Self::Routes => BRIDGE,
            Self::Peers => INET4,
        }
    }

    /// Returns the key type that `nft` uses for display: its six-bit codes for interface names, MAC addresses
    /// and IP addresses, concatenated. The kernel ignores it.
    const fn key_type(&self) -> u32 {
        const INTERFACE: u32 = 41;
        const MAC: u32 = 9;
        const ADDRESS: u32 = 7;
        match self {
            Self::Members(_) | Self::Ingress | Self::Egress | Self::Peers | Self::Routes => ADDRESS,
            Self::Ports => INTERFACE,
            Self::Senders => INTERFACE << 12 | MAC << 6 | ADDRESS,
            Self::Receivers => INTERFACE << 6 | ADDRESS,
        }
    }

    const fn key_bytes(&self) -> u32 {
        match self {
            Self::Members(_) | Self::Ingress | Self::Egress | Self::Peers | Self::Routes => 4,
            Self::Ports => 16,
            Self::Senders => 28,
            Self::Receivers => 20,
        }
    }
}

/// A batch of nftables changes that is applied atomically.
#[derive(Debug)]
pub(crate) struct Transaction {
    table: CString,
    chained: Chained<'static>,
    changes: u32,
    contents: Contents,
}

/// What a transaction adds to its table in the `ip` family, for comparison with the kernel's ruleset.
#[derive(Debug, Default)]
struct Contents {
    /// Rule counts by NUL-terminated chain name.
    rule_counts: BTreeMap<Vec<u8>, usize>,
    /// Keys, each followed by its value in a map, by set name.
    elements: BTreeMap<CString, BTreeSet<Vec<u8>>>,
}

/// The expression list of a rule under construction.
type Expressions<P> = PushExprListAttrs<P>;

impl Transaction {
    /// Creates an empty transaction for the tables named `table`.
    pub(crate) fn new(table: &str) -> Self {
        let mut chained = Chained::new(0);
        chained.request().op_batch_begin_do(&batch_header());
        Self { table: c_string(table), chained, changes: 0, contents: Contents::default() }
    }

    /// Replaces the tables with the base ruleset, which has no tasks.
    pub(super) fn reset(&mut self) {
        for family in [INET, BRIDGE] {
            self.recreate_table(family);
        }
        for set in [Set::Ports, Set::Senders, Set::Receivers, Set::Ingress, Set::Egress] {
            self.create_set(set);
        }
        for (name, priority, address_field) in [("egress", 0, SOURCE), ("ingress", 1, DESTINATION)] {
            self.base_chain(INET, name, (FORWARD, priority));
            self.rule(INET, name, |rule| accept(equals(connection(rule, CtKeys::Direction), &[1])));
            self.rule(INET, name, |rule| {
                // Accept related packets, such as ICMP "fragmentation needed" errors.
                let related = [4_u32.to_ne_bytes(), [0; 4]];
                let masked = mask(connection(rule, CtKeys::State), &related[0], &related[1]);
                accept(differs(masked, &related[1]))
            });
            self.rule(INET, name, |rule| {
                lookup(load(rule, &address_field, Registers::Reg3200), name, Lookup::Verdict)
            });
        }
        self.add_port_rules();
    }

    /// Adds the anti-spoofing rules for the tasks' ports.
    fn add_port_rules(&mut self) {
        let iif = MetaKeys::Iifname;
        let oif = MetaKeys::Oifname;
        self.base_chain(BRIDGE, "prerouting", (PREROUTING, EARLY_PRIORITY));
        self.rule(BRIDGE, "prerouting", |rule| {
            accept(lookup(meta(rule, iif, Registers::Reg3200), "ports", Lookup::Absent))
        });
        for (kind, source) in [(IPV4, SOURCE), (ARP, ARP_SOURCE)] {
            self.rule(BRIDGE, "prerouting", |rule| {
                let rule = equals(load(rule, &ETHER_TYPE, Registers::Reg3200), &kind);
                let rule = meta(rule, iif, Registers::Reg3200);
                let rule = load(rule, &MAC_SOURCE, Registers::Reg3204);
                accept(lookup(load(rule, &source, Registers::Reg3206), "senders", Lookup::Present))
            });
        }
        self.rule(BRIDGE, "prerouting", |rule| verdict(rule, VerdictCode::Drop));
        self.base_chain(BRIDGE, "forward", (FORWARD, EARLY_PRIORITY));
        self.rule(BRIDGE, "forward", |rule| {
            accept(lookup(meta(rule, oif, Registers::Reg3200), "ports", Lookup::Absent))
        });
        self.rule(BRIDGE, "forward", |rule| {
            accept(equals(load(rule, &ETHER_TYPE, Registers::Reg3200), &ARP))
        });
        self.rule(BRIDGE, "forward", |rule| {
            let rule = equals(load(rule, &ETHER_TYPE, Registers::Reg3200), &IPV4);
            let rule = meta(rule, oif, Registers::Reg3200);
            accept(lookup(load(rule, &DESTINATION, Registers::Reg3204), "receivers", Lookup::Present))
        });
        self.rule(BRIDGE, "forward", |rule| verdict(rule, VerdictCode::Drop));
    }

    /// Creates the set for the members of a security group.
    pub(super) fn set(&mut self, name: &str) {
        self.create_set(Set::Members(name));
    }

    pub(super) fn remove_set(&mut self, set: Set<'_>) {
        let table = self.table.clone();
        let name = c_string(set.name());
        self.request().op_delset_do(&header(set.family())).encode().push_table(&table).push_name(&name);
    }

    /// Creates or replaces a chain that accepts the packets matching `rules` and drops all others.
    pub(super) fn chain(&mut self, name: &str, rules: &[Rule]) {
        let table = self.table.clone();
        let chain = c_string(name);
        let request = self.request().set_create().op_newchain_do(&header(INET));
        { request }.encode().push_table(&table).push_name(&chain);
        // Without a handle, this deletes all rules of the chain.
        self.request().op_delrule_do(&header(INET)).encode().push_table(&table).push_chain(&chain);
        for rule in rules {
            self.rule(INET, name, |expressions| accept(match_rule(expressions, rule)));
        }
        self.rule(INET, name, |rule| verdict(rule, VerdictCode::Drop));
    }

    /// Removes a chain that is no longer referenced.
    pub(super) fn remove_chain(&mut self, name: &str) {
        self.remove_chain_of(INET, name);
    }

    fn remove_chain_of(&mut self, family: u8, name: &str) {
        let table = self.table.clone();
        let chain = c_string(name);
        self.request().op_delrule_do(&header(family)).encode().push_table(&table).push_chain(&chain);
        self.request().op_delchain_do(&header(family)).encode().push_table(&table).push_name(&chain);
    }

    /// Adds new elements to a set. For a map, each element includes its target chain.
    pub(super) fn add(
        &mut self,
        set: Set<'_>,
        elements: impl IntoIterator<Item = (Vec<u8>, Option<String>)>,
    ) {
        let table = self.table.clone();
        let name = c_string(set.name());
        let elements: Vec<_> = elements.into_iter().collect();
        if set.family() == INET4 {
            let keys = elements.iter().map(|(key, _)| key.clone());
            self.contents.elements.entry(name.clone()).or_default().extend(keys);
        }
        let mut elements = elements.into_iter().peekable();
        while elements.peek().is_some() {
            let mut request = self.request().set_create().op_newsetelem_do(&header(set.family()));
            let mut list = request.encode().push_table(&table).push_set(&name).nested_elements();
            for (key, chain) in elements.by_ref().take(ELEMENTS_MAX) {
                let element = list.nested_elem().nested_key().push_value(&key).end_nested();
                list = match chain {
                    None => element.end_nested(),
                    Some(chain) => {
                        let verdict = element.nested_data().nested_verdict();
                        let verdict =
                            verdict.push_code(VerdictCode::Goto as u32).push_chain(&c_string(&chain));
                        verdict.end_nested().end_nested().end_nested()
                    }
                };
            }
        }
    }

    /// Removes existing elements from a set.
    pub(super) fn remove(&mut self, set: Set<'_>, keys: impl IntoIterator<Item = Vec<u8>>) {
        let table = self.table.clone();
        let name = c_string(set.name());
        let mut keys = keys.into_iter().peekable();
        while keys.peek().is_some() {
            let mut request = self.request().op_delsetelem_do(&header(set.family()));
            let mut list = request.encode().push_table(&table).push_set(&name).nested_elements();
            for key in keys.by_ref().take(ELEMENTS_MAX) {
                list = list.nested_elem().nested_key().push_value(&key).end_nested().end_nested();
            }
        }
    }

    /// Applies the transaction in the network namespace of this thread.
    ///
    /// # Errors
    ///
    /// Returns the kernel's error, in which case nothing has changed.
    pub(crate) fn commit(self) -> io::Result<()> {
        self.commit_keeping_socket().map(drop)
    }

    /// Like [`Self::commit`], but lets the caller choose when to close the socket, which can block.
    pub(crate) fn commit_keeping_socket(mut self) -> io::Result<Option<OwnedFd>> {
        if self.changes == 0 {
            return Ok(None);
        }
        self.chained.request().op_batch_end_do(&batch_header());
        let mut messages = self.chained.finalize().buf().clone();
        acknowledge_only(&mut messages, self.changes);
        let socket = send_messages(&messages)?;
        let mut buffer = vec![0; RECEIVE_BYTES];
        loop {
            let received = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
            for (number, code) in acks(buffer.get(..received).unwrap_or_default()) {
                if code != 0 {
                    return Err(io::Error::from_raw_os_error(-code));
                }
                if number == self.changes {
                    return Ok(Some(socket));
                }
            }
        }
    }

    fn request(&mut self) -> netlink_bindings::nftables::Request<'_> {
        self.changes += 1;
        self.chained.request()
    }

    fn table(&mut self, family: u8) {
        let table = self.table.clone();
        self.request().set_create().op_newtable_do(&header(family)).encode().push_name(&table);
    }

    /// Replaces the table with an empty one.
    fn recreate_table(&mut self, family: u8) {
        self.remove_table(family);
        self.table(family);
    }

    /// Removes the table if it exists.
    fn remove_table(&mut self, family: u8) {
        // Create the table first, because deleting a missing table fails.
        self.table(family);
        let table = self.table.clone();
        self.request().op_deltable_do(&header(family)).encode().push_name(&table);
    }

    fn create_set(&mut self, set: Set<'_>) {
        let table = self.table.clone();
        let name = c_string(set.name());
        let id = self.changes;
        let mut request = self.request().set_create().op_newset_do(&header(set.family()));
        let attributes = request.encode().push_table(&table).push_name(&name).push_id(id);
        let attributes = attributes.push_key_type(set.key_type()).push_key_len(set.key_bytes());
        if matches!(set, Set::Ingress | Set::Egress) {
            attributes.push_flags(SetFlags::Map as u32).push_data_type(VERDICT_DATA_TYPE);
        } else if matches!(set, Set::Routes) {
            let attributes = attributes.push_flags(SetFlags::Map as u32);
            attributes.push_data_type(routes::MAC_TYPE).push_data_len(routes::MAC_BYTES);
        }
    }

    fn base_chain(&mut self, family: u8, name: &str, hook: (u32, i32)) {
        self.typed_chain(family, name, c"filter", hook);
    }

    fn typed_chain(&mut self, family: u8, name: &str, kind: &CStr, (hook, priority): (u32, i32)) {
        let table = self.table.clone();
        let chain = c_string(name);
        let mut request = self.request().set_create().op_newchain_do(&header(family));
        let attributes = request.encode().push_table(&table).push_name(&chain).push_type(kind);
        let attributes = attributes.push_policy(VerdictCode::Accept as u32);
        attributes.nested_hook().push_num(hook).push_priority(priority);
    }

    fn rule(
        &mut self,
        family: u8,
        chain: &str,
        write: impl FnOnce(Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>>,
    ) {
        self.rule_at(Position::Last, family, chain, None, write);
    }

    fn rule_at(
        &mut self,
        position: Position,
        family: u8,
        chain: &str,
        comment: Option<&str>,
        write: impl FnOnce(Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>>,
    ) {
        let table = self.table.clone();
        let chain = c_string(chain);
        if family == INET4 {
            *self.contents.rule_counts.entry(chain.to_bytes_with_nul().to_vec()).or_default() += 1;
        }
        let mut expressions = Vec::new();
        write(PushExprListAttrs::new(&mut expressions));
        let mut request =
            self.request().set_create().set_flags(position as u16).op_newrule_do(&header(family));
        let mut rule = request.encode().push_table(&table).push_chain(&chain);
        if let Some(comment) = comment.map(|comment| c_string(comment).into_bytes_with_nul()) {
            // The type `NFTNL_UDATA_RULE_COMMENT`, the length and the text.
            let prefix = [0, u8::try_from(comment.len()).unwrap_or_default()];
            rule = rule.push_userdata(&[prefix.as_slice(), &comment].concat());
        }
        let mut rule = rule.nested_expressions();
        rule.as_vec_mut().extend_from_slice(&expressions);
    }
}

/// Appends the expressions that match the packets allowed by `rule`.
fn match_rule<P: Pusher>(expressions: Expressions<P>, rule: &Rule) -> Expressions<P> {
    let register = Registers::Reg3200;
    let protocol =
        |expressions, number: u8| equals(meta(expressions, MetaKeys::L4Proto, register), &[number]);
    let expressions = match rule.traffic {
        Traffic::All => expressions,
        Traffic::Icmp => protocol(expressions, 1),
        Traffic::Protocol(number) => protocol(expressions, number),
        Traffic::IcmpType(kind, None) => {
            equals(load(protocol(expressions, 1), &ICMP_TYPE, register), &[kind])
        }
        Traffic::IcmpType(kind, Some(code)) => {
            equals(load(protocol(expressions, 1), &ICMP_TYPE_AND_CODE, register), &[kind, code])
        }
        Traffic::Ports(kind, first, last) => {
            let number = match kind {
                Protocol::Tcp => 6,
                Protocol::Udp => 17,
            };
            let port = load(protocol(expressions, number), &DESTINATION_PORT, register);
            let range = port.nested_elem().nested_data_range();
            let range = range.push_sreg(Registers::Reg3200 as u32).push_op(RangeOps::Eq as u32);
            let range = range.nested_from_data().push_value(&first.to_be_bytes()).end_nested();
            range.nested_to_data().push_value(&last.to_be_bytes()).end_nested().end_nested().end_nested()
        }
    };
    let address_field = if rule.is_egress { DESTINATION } else { SOURCE };
    match &rule.peer {
        TrafficPeer::Addresses(_, 0) => expressions,
        TrafficPeer::Addresses(first, prefix) => {
            let bits = u32::MAX.checked_shl(32 - u32::from(*prefix)).unwrap_or_default();
            let masked =
                mask(load(expressions, &address_field, Registers::Reg3200), &bits.to_be_bytes(), &[0; 4]);
            equals(masked, &first.octets())
        }
        TrafficPeer::Group(id) if rule.matches_prefixes => {
            lookup(routes::load_prefix(expressions, &address_field), id, Lookup::Present)
        }
        TrafficPeer::Group(id) => {
            lookup(load(expressions, &address_field, Registers::Reg3200), id, Lookup::Present)
        }
    }
}

/// Loads a packet field into a register.
fn load<P: Pusher>(list: Expressions<P>, field: &Field, register: Registers) -> Expressions<P> {
    let payload = list.nested_elem().nested_data_payload().push_dreg(register as u32);
    let payload = payload.push_base(field.base as u32).push_offset(field.offset).push_len(field.length);
    payload.end_nested().end_nested()
}

fn meta<P: Pusher>(list: Expressions<P>, key: MetaKeys, register: Registers) -> Expressions<P> {
    let meta = list.nested_elem().nested_data_meta().push_dreg(register as u32).push_key(key as u32);
    meta.end_nested().end_nested()
}

/// Loads a conntrack property into the first register.
fn connection<P: Pusher>(list: Expressions<P>, key: CtKeys) -> Expressions<P> {
    let connection = list.nested_elem().nested_data_ct().push_dreg(Registers::Reg3200 as u32);
    connection.push_key(key as u32).end_nested().end_nested()
}

/// Applies a bitwise AND and then an XOR to the first register.
fn mask<P: Pusher>(list: Expressions<P>, and_mask: &[u8; 4], xor_mask: &[u8; 4]) -> Expressions<P> {
    let register = Registers::Reg3200 as u32;
    let mask = list.nested_elem().nested_data_bitwise().push_sreg(register).push_dreg(register).push_len(4);
    let mask =
        mask.nested_mask().push_value(and_mask).end_nested().nested_xor().push_value(xor_mask).end_nested();
    mask.end_nested().end_nested()
}

fn equals<P: Pusher>(list: Expressions<P>, value: &[u8]) -> Expressions<P> {
    compare(list, CmpOps::Eq, value)
}

fn differs<P: Pusher>(list: Expressions<P>, value: &[u8]) -> Expressions<P> {
    compare(list, CmpOps::Neq, value)
}

/// Compares the first register with a value.
fn compare<P: Pusher>(list: Expressions<P>, operation: CmpOps, value: &[u8]) -> Expressions<P> {
    let compared = list.nested_elem().nested_data_cmp().push_sreg(Registers::Reg3200 as u32);
    let compared = compared.push_op(operation as u32).nested_data().push_value(value).end_nested();
    compared.end_nested().end_nested()
}

/// The kind of set lookup. The key starts at the first register.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lookup {
    Present,
    Absent,
    /// Applies the verdict that the map holds for the key.
    Verdict,
    /// Loads the value that the map holds for the key into the first register.
    Value,
}

fn lookup<P: Pusher>(list: Expressions<P>, set: &str, operation: Lookup) -> Expressions<P> {
    let mut expression = list.nested_elem().nested_data_lookup().push_set(&c_string(set));
    push_register(expression.as_vec_mut(), LOOKUP_SOURCE, Registers::Reg3200);
    if operation == Lookup::Verdict {
        push_register(expression.as_vec_mut(), LOOKUP_TARGET, Registers::RegVerdict);
    } else if operation == Lookup::Value {
        push_register(expression.as_vec_mut(), LOOKUP_TARGET, Registers::Reg3200);
    }
    let expression = if operation == Lookup::Absent {
        expression.push_flags(LookupFlags::Invert as u32)
    } else {
        expression
    };
    expression.end_nested().end_nested()
}

fn push_register(attributes: &mut Vec<u8>, kind: u16, register: Registers) {
    push_header(attributes, kind, 4);
    attributes.extend((register as u32).to_be_bytes());
}

fn accept<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    verdict(list, VerdictCode::Accept)
}

fn verdict<P: Pusher>(list: Expressions<P>, code: VerdictCode) -> Expressions<P> {
    let immediate = list.nested_elem().nested_data_immediate().push_dreg(Registers::RegVerdict as u32);
    let verdict = immediate.nested_data().nested_verdict().push_code(code as u32).end_nested().end_nested();
    verdict.end_nested().end_nested()
}

fn batch_header() -> Nfgenmsg {
    let mut header = Nfgenmsg::default();
    header.set_res_id(SUBSYSTEM);
    header
}

fn header(family: u8) -> Nfgenmsg {
    Nfgenmsg { nfgen_family: family, ..Nfgenmsg::default() }
}

/// Converts a name to a C string. All names are generated internally and contain no NUL.
fn c_string(name: &str) -> CString {
    CString::new(name).unwrap_or_default()
}

/// Requests an acknowledgement only for message `number`, because thousands of them would overflow the
/// socket's queue. Errors are always reported.
fn acknowledge_only(messages: &mut [u8], number: u32) {
    let mut rest = messages;
    while let Some(bytes) = rest.get(..size_of::<Nlmsghdr>()) {
        let Nlmsghdr { len, flags, seq, .. } = *Nlmsghdr::from_slice(bytes);
        if seq != number
            && let Some(flag_bytes) = rest.get_mut(6..8)
        {
            flag_bytes.copy_from_slice(&(flags & !ACKNOWLEDGE).to_ne_bytes());
        }
        rest = rest.split_at_mut_checked(aligned_length(len)).map(|(_, rest)| rest).unwrap_or_default();
    }
}

/// Sends messages to netfilter and returns the socket on which it responds.
fn send_messages(messages: &[u8]) -> io::Result<OwnedFd> {
    raw_netlink::send_messages(SockProtocol::NetlinkNetFilter, messages)
}

/// Returns the sequence number and error code (0 for success) of each acknowledgement.
fn acks(received: &[u8]) -> Vec<(u32, i32)> {
    let answers = messages(received).into_iter().filter(|(kind, ..)| *kind == MESSAGE_ERROR);
    answers.map(|(_, number, payload)| (number, code(payload))).collect()
}
