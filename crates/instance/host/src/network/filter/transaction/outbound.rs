//! What lets containers out of their machine, and the answers back to them.

use super::{Expressions, INET4, SOURCE, Transaction, accept, differs, equals, load, mask, meta, text};
use ipnet::Ipv4Net;
use netlink_bindings::nftables::{MetaKeys, Registers};
use netlink_bindings::traits::Pusher;

/// `NF_INET_POST_ROUTING`, and when it is decided there as whom a packet leaves.
const POSTROUTING: u32 = 4;
const AS_WHOM: i32 = 100;
/// States of a connection: known, and to do with one that is.
const ANSWERS: u16 = 2 | 4;
/// `xt_conntrack_mtinfo3`, where it says by what connections are compared, and `XT_CONNTRACK_STATE`; and where the states are.
const CRITERIA_BYTES: usize = 168;
const COMPARED_AT: usize = 146;
const BY_STATE: u16 = 1;
const STATES_AT: usize = 150;

/// Where in a chain a rule comes. The values are those of `NLM_F_APPEND`.
#[derive(Debug, Clone, Copy)]
#[repr(u16)]
pub(crate) enum Position {
    First = 0,
    Last = 0x800,
}

impl Transaction {
    /// What leaves the subnet through another interface than its own bears the address of the machine. Nothing else stays in the table.
    pub(crate) fn masquerade(&mut self, subnet: Ipv4Net, bridge: &str) {
        const CHAIN: &str = "postrouting";
        self.empty_table(INET4);
        self.typed_chain(INET4, CHAIN, c"nat", (POSTROUTING, AS_WHOM));
        self.rule(INET4, CHAIN, |rule| {
            let source = load(rule, &SOURCE, Registers::Reg3200);
            let rule = equals(mask(source, &subnet.netmask().octets(), &[0; 4]), &subnet.network().octets());
            let rule = differs(meta(rule, MetaKeys::Oifname, Registers::Reg3200), &name_of(bridge));
            rule.nested_elem().push_name(c"masq").end_nested()
        });
    }

    /// Lets through what comes from a bridge, and the answers. Fails with `NotFound` if there is no such chain.
    pub(crate) fn pass(&mut self, chain: &str, position: Position, bridge: &str) {
        let (from, to) = (MetaKeys::Iifname, MetaKeys::Oifname);
        self.rule_at(position, INET4, chain, |rule| accept(passes(rule, from, bridge)));
        self.rule_at(position, INET4, chain, |rule| accept(answers(passes(rule, to, bridge))));
    }
}

/// Whether a packet comes, or goes, through an interface.
fn passes<P: Pusher>(list: Expressions<P>, way: MetaKeys, interface: &str) -> Expressions<P> {
    equals(meta(list, way, Registers::Reg3200), &name_of(interface))
}

/// Whether a packet has to do with a connection that is known. Said as `iptables` says it: it refuses tables with words that it does not
/// know, and Docker would not start any more.
fn answers<P: Pusher>(list: Expressions<P>) -> Expressions<P> {
    let mut criteria = [0; CRITERIA_BYTES];
    for (at, value) in [(COMPARED_AT, BY_STATE), (STATES_AT, ANSWERS)] {
        criteria[at..at + 2].copy_from_slice(&value.to_ne_bytes());
    }
    let known = list.nested_elem().nested_data_match().push_name(c"conntrack").push_rev(3);
    known.push_info(&criteria).end_nested().end_nested()
}

/// The name of an interface up to its end, as `iptables` compares it.
fn name_of(interface: &str) -> Vec<u8> {
    text(interface).into_bytes_with_nul()
}
