//! Rules for the kernel in nftables' own messages, sent as one transaction. No program is needed for it.
//!
//! ```text
//! table bridge  prerouting  who sends through a task's port says he is that task
//!               forward     only what is meant for a task goes out of its port
//! table inet    egress      answers; then the task's own chain, by the source
//!               ingress     answers; then the task's own chain, by the destination
//! ```
//! Beside IPv4 and ARP nothing goes through a task's port, neither broadcasts nor frames with a tag: nobody looks into those.

mod inspect;
mod outbound;
mod peers;
mod port;

pub(crate) use inspect::{has_chain, mentions};
pub(crate) use outbound::Position;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use barque_runtime::{Protocol, Traffic, TrafficPeer};
use netlink_bindings::builtin::Nlmsghdr;
use netlink_bindings::nftables::{
    Chained, CmpOps, CtKeys, LookupFlags, MetaKeys, Nfgenmsg, PayloadBase, PushExprListAttrs, RangeOps,
    Registers, SetFlags, VerdictCode,
};
use netlink_bindings::traits::Pusher;
use netlink_bindings::utils::push_header;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

use super::ruleset::Rule;

/// `NFPROTO_INET`, `NFPROTO_IPV4` and `NFPROTO_BRIDGE`.
const INET: u8 = 1;
const INET4: u8 = 2;
const BRIDGE: u8 = 7;
/// `NFNL_SUBSYS_NFTABLES`: whom a batch is for.
const SUBSYSTEM: u16 = 10;
/// `NF_INET_PRE_ROUTING` and `NF_INET_FORWARD`; those of bridges are the same.
const PREROUTING: u32 = 0;
const FORWARD: u32 = 2;
/// Before the bridge hands packets to the hooks of the Internet protocol.
const EARLY: i32 = -200;
/// `NFT_DATA_VERDICT`: what a map leads to.
const VERDICTS: u32 = 0xffff_ff00;
/// Elements in one message, whose attributes have at most 64 KiB.
const ELEMENTS_MAX: usize = 256;
/// `NFTA_LOOKUP_SREG` and `NFTA_LOOKUP_DREG`, to which the description of the messages gives other numbers than the kernel has.
const LOOKUP_SOURCE: u16 = 2;
const LOOKUP_TARGET: u16 = 3;
/// `NLM_F_ACK`, `NLMSG_ERROR` and `NLMSG_DONE`.
const ACKNOWLEDGE: u16 = 4;
const ANSWER: u16 = 2;
const DONE: u16 = 3;
/// The kernel answers at once or not at all.
const DEADLINE: Duration = Duration::from_secs(10);
const RECEIVE_BYTES: usize = 64 << 10;

/// Where things lie in a frame and in a packet.
const HARDWARE_SOURCE: Field = Field { base: PayloadBase::LinkLayerHeader, offset: 6, length: 6 };
const KIND: Field = Field { base: PayloadBase::LinkLayerHeader, offset: 12, length: 2 };
const ARP_SOURCE: Field = Field { base: PayloadBase::NetworkHeader, offset: 14, length: 4 };
const SOURCE: Field = Field { base: PayloadBase::NetworkHeader, offset: 12, length: 4 };
const DESTINATION: Field = Field { base: PayloadBase::NetworkHeader, offset: 16, length: 4 };
const DESTINATION_PORT: Field = Field { base: PayloadBase::TransportHeader, offset: 2, length: 2 };

const IPV4: [u8; 2] = [0x08, 0x00];
const ARP: [u8; 2] = [0x08, 0x06];

struct Field {
    base: PayloadBase,
    offset: u32,
    length: u32,
}

/// A set of the tables.
#[derive(Debug, Clone, Copy)]
pub(super) enum Set<'a> {
    /// Addresses of a group's tasks.
    Members(&'a str),
    /// Names of the tasks' ports.
    Ports,
    /// Ports with the hardware address and the address that may come through them.
    Senders,
    /// Ports with the address that is behind them.
    Receivers,
    /// Addresses of tasks with their chain for what reaches them.
    Ingress,
    /// Addresses of tasks with their chain for what they begin.
    Egress,
    /// Addresses of the machines that may send VXLAN packets.
    Peers,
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
        }
    }

    const fn family(&self) -> u8 {
        match self {
            Self::Members(_) | Self::Ingress | Self::Egress => INET,
            Self::Ports | Self::Senders | Self::Receivers => BRIDGE,
            Self::Peers => INET4,
        }
    }

    /// What `nft` takes the key for when it shows it: its numbers for names of interfaces, hardware addresses and addresses, six
    /// bits each. The kernel does not look at it.
    const fn key_type(&self) -> u32 {
        const INTERFACE: u32 = 41;
        const HARDWARE: u32 = 9;
        const ADDRESS: u32 = 7;
        match self {
            Self::Members(_) | Self::Ingress | Self::Egress | Self::Peers => ADDRESS,
            Self::Ports => INTERFACE,
            Self::Senders => INTERFACE << 12 | HARDWARE << 6 | ADDRESS,
            Self::Receivers => INTERFACE << 6 | ADDRESS,
        }
    }

    const fn key_bytes(&self) -> u32 {
        match self {
            Self::Members(_) | Self::Ingress | Self::Egress | Self::Peers => 4,
            Self::Ports => 16,
            Self::Senders => 28,
            Self::Receivers => 20,
        }
    }
}

/// Changes that happen all at once or not at all.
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
    /// By the name of the chain, with its terminating zero.
    rule_counts: BTreeMap<Vec<u8>, usize>,
    /// Keys by the name of the set.
    elements: BTreeMap<CString, BTreeSet<Vec<u8>>>,
}

/// The expressions of a rule that is being written.
type Expressions<P> = PushExprListAttrs<P>;

impl Transaction {
    /// Nothing yet, in the tables of this name.
    pub(crate) fn new(table: &str) -> Self {
        let mut chained = Chained::new(0);
        chained.request().op_batch_begin_do(&batch_header());
        Self { table: text(table), chained, changes: 0, contents: Contents::default() }
    }

    /// Makes the tables as they are without tasks, whatever was in them.
    pub(super) fn begin_anew(&mut self) {
        for family in [INET, BRIDGE] {
            self.empty_table(family);
        }
        for set in [Set::Ports, Set::Senders, Set::Receivers, Set::Ingress, Set::Egress] {
            self.make_set(set);
        }
        for (name, priority, end) in [("egress", 0, SOURCE), ("ingress", 1, DESTINATION)] {
            self.base_chain(INET, name, (FORWARD, priority));
            self.rule(INET, name, |rule| accept(equals(connection(rule, CtKeys::Direction), &[1])));
            self.rule(INET, name, |rule| {
                // Errors about a connection, such as that packets are too large.
                let related = [4_u32.to_ne_bytes(), [0; 4]];
                let masked = mask(connection(rule, CtKeys::State), &related[0], &related[1]);
                accept(differs(masked, &related[1]))
            });
            self.rule(INET, name, |rule| lookup(load(rule, &end, Registers::Reg3200), name, Lookup::Verdict));
        }
        self.guard_ports();
    }

    /// Who is behind a port of a task, and who is not.
    fn guard_ports(&mut self) {
        let (iif, oif) = (MetaKeys::Iifname, MetaKeys::Oifname);
        self.base_chain(BRIDGE, "prerouting", (PREROUTING, EARLY));
        self.rule(BRIDGE, "prerouting", |rule| {
            accept(lookup(meta(rule, iif, Registers::Reg3200), "ports", Lookup::Absent))
        });
        for (kind, source) in [(IPV4, SOURCE), (ARP, ARP_SOURCE)] {
            self.rule(BRIDGE, "prerouting", |rule| {
                let rule = equals(load(rule, &KIND, Registers::Reg3200), &kind);
                let rule = meta(rule, iif, Registers::Reg3200);
                let rule = load(rule, &HARDWARE_SOURCE, Registers::Reg3204);
                accept(lookup(load(rule, &source, Registers::Reg3206), "senders", Lookup::Present))
            });
        }
        self.rule(BRIDGE, "prerouting", |rule| verdict(rule, VerdictCode::Drop));
        self.base_chain(BRIDGE, "forward", (FORWARD, EARLY));
        self.rule(BRIDGE, "forward", |rule| {
            accept(lookup(meta(rule, oif, Registers::Reg3200), "ports", Lookup::Absent))
        });
        self.rule(BRIDGE, "forward", |rule| accept(equals(load(rule, &KIND, Registers::Reg3200), &ARP)));
        self.rule(BRIDGE, "forward", |rule| {
            let rule = equals(load(rule, &KIND, Registers::Reg3200), &IPV4);
            let rule = meta(rule, oif, Registers::Reg3200);
            accept(lookup(load(rule, &DESTINATION, Registers::Reg3204), "receivers", Lookup::Present))
        });
        self.rule(BRIDGE, "forward", |rule| verdict(rule, VerdictCode::Drop));
    }

    /// A set for the members of a group.
    pub(super) fn set(&mut self, name: &str) {
        self.make_set(Set::Members(name));
    }

    pub(super) fn remove_set(&mut self, name: &str) {
        let (table, name) = (self.table.clone(), text(name));
        self.request().op_delset_do(&header(INET)).encode().push_table(&table).push_name(&name);
    }

    /// A chain that lets through what one of its rules allows, and nothing else. It may be there with other rules.
    pub(super) fn chain(&mut self, name: &str, rules: &[Rule]) {
        let (table, chain) = (self.table.clone(), text(name));
        let request = self.request().set_create().op_newchain_do(&header(INET));
        { request }.encode().push_table(&table).push_name(&chain);
        // All rules of the chain.
        self.request().op_delrule_do(&header(INET)).encode().push_table(&table).push_chain(&chain);
        for rule in rules {
            self.rule(INET, name, |expressions| accept(fits(expressions, rule)));
        }
        self.rule(INET, name, |rule| verdict(rule, VerdictCode::Drop));
    }

    /// Removes a chain that nothing leads to any more.
    pub(super) fn remove_chain(&mut self, name: &str) {
        let (table, chain) = (self.table.clone(), text(name));
        self.request().op_delrule_do(&header(INET)).encode().push_table(&table).push_chain(&chain);
        self.request().op_delchain_do(&header(INET)).encode().push_table(&table).push_name(&chain);
    }

    /// Adds elements that are not there, in a map each with its chain.
    pub(super) fn add(
        &mut self,
        set: Set<'_>,
        elements: impl IntoIterator<Item = (Vec<u8>, Option<String>)>,
    ) {
        let (table, name) = (self.table.clone(), text(set.name()));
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
                        let verdict = verdict.push_code(VerdictCode::Goto as u32).push_chain(&text(&chain));
                        verdict.end_nested().end_nested().end_nested()
                    }
                };
            }
        }
    }

    /// Removes elements that are there.
    pub(super) fn remove(&mut self, set: Set<'_>, keys: impl IntoIterator<Item = Vec<u8>>) {
        let (table, name) = (self.table.clone(), text(set.name()));
        let mut keys = keys.into_iter().peekable();
        while keys.peek().is_some() {
            let mut request = self.request().op_delsetelem_do(&header(set.family()));
            let mut list = request.encode().push_table(&table).push_set(&name).nested_elements();
            for key in keys.by_ref().take(ELEMENTS_MAX) {
                list = list.nested_elem().nested_key().push_value(&key).end_nested().end_nested();
            }
        }
    }

    /// Carries it out in the network namespace of this thread.
    ///
    /// # Errors
    /// What the kernel says; then nothing has changed.
    pub(crate) fn commit(mut self) -> io::Result<()> {
        if self.changes == 0 {
            return Ok(());
        }
        self.chained.request().op_batch_end_do(&batch_header());
        let mut messages = self.chained.finalize().buf().clone();
        acknowledge_only(&mut messages, self.changes);
        let socket = say(&messages)?;
        let mut buffer = vec![0; RECEIVE_BYTES];
        loop {
            let received = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
            for (number, code) in answers(buffer.get(..received).unwrap_or_default()) {
                if code != 0 {
                    return Err(io::Error::from_raw_os_error(-code));
                }
                if number == self.changes {
                    return Ok(());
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

    /// Makes the table, without anything in it.
    fn empty_table(&mut self, family: u8) {
        self.remove_table(family);
        self.table(family);
    }

    /// Removes the table if it exists.
    fn remove_table(&mut self, family: u8) {
        // A table must be there to be removed.
        self.table(family);
        let table = self.table.clone();
        self.request().op_deltable_do(&header(family)).encode().push_name(&table);
    }

    fn make_set(&mut self, set: Set<'_>) {
        let (table, name, id) = (self.table.clone(), text(set.name()), self.changes);
        let mut request = self.request().set_create().op_newset_do(&header(set.family()));
        let made = request.encode().push_table(&table).push_name(&name).push_id(id);
        let made = made.push_key_type(set.key_type()).push_key_len(set.key_bytes());
        if matches!(set, Set::Ingress | Set::Egress) {
            made.push_flags(SetFlags::Map as u32).push_data_type(VERDICTS);
        }
    }

    fn base_chain(&mut self, family: u8, name: &str, at: (u32, i32)) {
        self.typed_chain(family, name, c"filter", at);
    }

    fn typed_chain(&mut self, family: u8, name: &str, kind: &CStr, (hook, priority): (u32, i32)) {
        let (table, chain) = (self.table.clone(), text(name));
        let mut request = self.request().set_create().op_newchain_do(&header(family));
        let made = request.encode().push_table(&table).push_name(&chain).push_type(kind);
        let made = made.push_policy(VerdictCode::Accept as u32);
        made.nested_hook().push_num(hook).push_priority(priority);
    }

    fn rule(
        &mut self,
        family: u8,
        chain: &str,
        write: impl FnOnce(Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>>,
    ) {
        self.rule_at(Position::Last, family, chain, write);
    }

    fn rule_at(
        &mut self,
        position: Position,
        family: u8,
        chain: &str,
        write: impl FnOnce(Expressions<&mut Vec<u8>>) -> Expressions<&mut Vec<u8>>,
    ) {
        let (table, chain) = (self.table.clone(), text(chain));
        if family == INET4 {
            *self.contents.rule_counts.entry(chain.to_bytes_with_nul().to_vec()).or_default() += 1;
        }
        let mut expressions = Vec::new();
        write(PushExprListAttrs::new(&mut expressions));
        let mut request =
            self.request().set_create().set_flags(position as u16).op_newrule_do(&header(family));
        let mut rule = request.encode().push_table(&table).push_chain(&chain).nested_expressions();
        rule.as_vec_mut().extend_from_slice(&expressions);
    }
}

/// Whether a packet is what a rule allows.
fn fits<P: Pusher>(expressions: Expressions<P>, rule: &Rule) -> Expressions<P> {
    let register = Registers::Reg3200;
    let protocol =
        |expressions, number: u8| equals(meta(expressions, MetaKeys::L4Proto, register), &[number]);
    let expressions = match rule.traffic {
        Traffic::All => expressions,
        Traffic::Icmp => protocol(expressions, 1),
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
    let end = if rule.is_egress { DESTINATION } else { SOURCE };
    match &rule.peer {
        TrafficPeer::Addresses(_, 0) => expressions,
        TrafficPeer::Addresses(first, prefix) => {
            let bits = u32::MAX.checked_shl(32 - u32::from(*prefix)).unwrap_or_default();
            let masked = mask(load(expressions, &end, Registers::Reg3200), &bits.to_be_bytes(), &[0; 4]);
            equals(masked, &first.octets())
        }
        TrafficPeer::Group(id) => lookup(load(expressions, &end, Registers::Reg3200), id, Lookup::Present),
    }
}

/// Part of a packet into a register.
fn load<P: Pusher>(list: Expressions<P>, field: &Field, register: Registers) -> Expressions<P> {
    let payload = list.nested_elem().nested_data_payload().push_dreg(register as u32);
    let payload = payload.push_base(field.base as u32).push_offset(field.offset).push_len(field.length);
    payload.end_nested().end_nested()
}

fn meta<P: Pusher>(list: Expressions<P>, key: MetaKeys, register: Registers) -> Expressions<P> {
    let meta = list.nested_elem().nested_data_meta().push_dreg(register as u32).push_key(key as u32);
    meta.end_nested().end_nested()
}

/// Something about the packet's connection into the first register.
fn connection<P: Pusher>(list: Expressions<P>, key: CtKeys) -> Expressions<P> {
    let connection = list.nested_elem().nested_data_ct().push_dreg(Registers::Reg3200 as u32);
    connection.push_key(key as u32).end_nested().end_nested()
}

/// Keeps some bits of the first register and turns others over.
fn mask<P: Pusher>(list: Expressions<P>, kept: &[u8; 4], turned: &[u8; 4]) -> Expressions<P> {
    let register = Registers::Reg3200 as u32;
    let mask = list.nested_elem().nested_data_bitwise().push_sreg(register).push_dreg(register).push_len(4);
    let mask = mask.nested_mask().push_value(kept).end_nested().nested_xor().push_value(turned).end_nested();
    mask.end_nested().end_nested()
}

fn equals<P: Pusher>(list: Expressions<P>, value: &[u8]) -> Expressions<P> {
    compare(list, CmpOps::Eq, value)
}

fn differs<P: Pusher>(list: Expressions<P>, value: &[u8]) -> Expressions<P> {
    compare(list, CmpOps::Neq, value)
}

/// The first register with a value.
fn compare<P: Pusher>(list: Expressions<P>, how: CmpOps, value: &[u8]) -> Expressions<P> {
    let compared = list.nested_elem().nested_data_cmp().push_sreg(Registers::Reg3200 as u32);
    let compared = compared.push_op(how as u32).nested_data().push_value(value).end_nested();
    compared.end_nested().end_nested()
}

/// What is asked of a set about the registers from the first one on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lookup {
    Present,
    Absent,
    /// Go where it leads.
    Verdict,
}

fn lookup<P: Pusher>(list: Expressions<P>, set: &str, how: Lookup) -> Expressions<P> {
    let mut found = list.nested_elem().nested_data_lookup().push_set(&text(set));
    push_register(found.as_vec_mut(), LOOKUP_SOURCE, Registers::Reg3200);
    if how == Lookup::Verdict {
        push_register(found.as_vec_mut(), LOOKUP_TARGET, Registers::RegVerdict);
    }
    let found = if how == Lookup::Absent { found.push_flags(LookupFlags::Invert as u32) } else { found };
    found.end_nested().end_nested()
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

/// Names are ours: none has a zero in it.
fn text(name: &str) -> CString {
    CString::new(name).unwrap_or_default()
}

/// Asks the kernel to answer to the change of this number and to errors only: thousands of answers would not fit its queue.
fn acknowledge_only(messages: &mut [u8], number: u32) {
    let mut rest = messages;
    while let Some(bytes) = rest.get(..size_of::<Nlmsghdr>()) {
        let Nlmsghdr { len, flags, seq, .. } = *Nlmsghdr::from_slice(bytes);
        if seq != number
            && let Some(asked) = rest.get_mut(6..8)
        {
            asked.copy_from_slice(&(flags & !ACKNOWLEDGE).to_ne_bytes());
        }
        rest = rest.split_at_mut_checked(whole(len)).map(|(_, rest)| rest).unwrap_or_default();
    }
}

/// Sends messages to the kernel, whose answers come through the socket.
fn say(messages: &[u8]) -> io::Result<OwnedFd> {
    let (kind, protocol) = (SockType::Raw, SockProtocol::NetlinkNetFilter);
    let socket = socket(AddressFamily::Netlink, kind, SockFlag::SOCK_CLOEXEC, protocol)?;
    setsockopt(&socket, sockopt::SndBufForce, &(messages.len() + RECEIVE_BYTES))?;
    let deadline = TimeVal::seconds(i64::try_from(DEADLINE.as_secs()).unwrap_or_default());
    setsockopt(&socket, sockopt::ReceiveTimeout, &deadline)?;
    send(socket.as_raw_fd(), messages, MsgFlags::empty())?;
    Ok(socket)
}

/// The numbers of changes that were answered, each with the error, or 0.
fn answers(received: &[u8]) -> Vec<(u32, i32)> {
    let answers = messages(received).into_iter().filter(|(kind, ..)| *kind == ANSWER);
    answers.map(|(_, number, payload)| (number, code(payload))).collect()
}

/// The error that an answer begins with, or 0.
fn code(payload: &[u8]) -> i32 {
    payload.first_chunk().map_or(0, |code| i32::from_ne_bytes(*code))
}

/// What the kernel has said: each message with its kind and the number of what it answers.
fn messages(received: &[u8]) -> Vec<(u16, u32, &[u8])> {
    let (mut messages, mut rest) = (Vec::new(), received);
    while let Some(header) = rest.get(..size_of::<Nlmsghdr>()) {
        let Nlmsghdr { len, r#type, seq, .. } = *Nlmsghdr::from_slice(header);
        let (message, others) = rest.split_at(whole(len).min(rest.len()));
        messages.push((r#type, seq, message.get(header.len()..).unwrap_or_default()));
        rest = others;
    }
    messages
}

/// Bytes from the beginning of a message to that of the next one.
fn whole(length: u32) -> usize {
    (length as usize).next_multiple_of(4).max(size_of::<Nlmsghdr>())
}
