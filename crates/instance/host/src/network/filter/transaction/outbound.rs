//! Rules for outbound container traffic, and for accepting forwarded traffic.

use super::nat::within;
use super::{
    DESTINATION, EARLY_PRIORITY, Expressions, FORWARD, INET4, SOURCE, Transaction, accept, c_string, differs,
    equals, load, meta, verdict,
};
use ipnet::Ipv4Net;
use netlink_bindings::nftables::{MetaKeys, Registers, VerdictCode};
use netlink_bindings::traits::Pusher;

/// `NF_INET_POST_ROUTING` and the source NAT priority.
const POSTROUTING: u32 = 4;
const SOURCE_NAT_PRIORITY: i32 = 100;
/// The conntrack states `ESTABLISHED` and `RELATED`.
const ESTABLISHED_OR_RELATED: u16 = 2 | 4;
/// The virtual conntrack state `DNAT`.
const DNAT: u16 = 1 << 7;
/// Layout of `xt_conntrack_mtinfo3`: its size, the offset of its match flags, the `XT_CONNTRACK_STATE` flag,
/// and the offset of its state mask.
const MATCH_INFO_BYTES: usize = 168;
const MATCH_FLAGS_OFFSET: usize = 146;
const MATCH_STATE: u16 = 1;
const STATE_MASK_OFFSET: usize = 150;

/// Where a rule is inserted in a chain. `Last` is `NLM_F_APPEND`.
#[derive(Debug, Clone, Copy)]
#[repr(u16)]
pub(crate) enum Position {
    First = 0,
    Last = 0x800,
}

impl Transaction {
    /// Replaces the table with one that masquerades traffic leaving `subnet` through any interface other than
    /// `bridge`.
    pub(crate) fn masquerade(&mut self, subnet: Ipv4Net, bridge: &str) {
        const CHAIN: &str = "postrouting";
        self.recreate_table(INET4);
        self.typed_chain(INET4, CHAIN, c"nat", (POSTROUTING, SOURCE_NAT_PRIORITY));
        self.rule(INET4, CHAIN, |rule| {
            let rule = within(load(rule, &SOURCE, Registers::Reg3200), subnet);
            let rule = differs(meta(rule, MetaKeys::Oifname, Registers::Reg3200), &interface_bytes(bridge));
            rule.nested_elem().push_name(c"masq").end_nested()
        });
    }

    /// Adds a chain that drops what `bridge` sends to the interfaces whose names start with `prefix`.
    pub(crate) fn drop_forwarding(&mut self, bridge: &str, prefix: &str) {
        const CHAIN: &str = "forward";
        self.base_chain(INET4, CHAIN, (FORWARD, EARLY_PRIORITY));
        self.rule(INET4, CHAIN, |rule| {
            let rule =
                meta(match_interface(rule, MetaKeys::Iifname, bridge), MetaKeys::Oifname, Registers::Reg3200);
            verdict(equals(rule, prefix.as_bytes()), VerdictCode::Drop)
        });
    }

    /// Accepts traffic from a bridge and the replies to it. The commit fails with `NotFound` if the chain
    /// does not exist.
    pub(crate) fn accept_forwarding(&mut self, chain: &str, position: Position, bridge: &str) {
        let from = MetaKeys::Iifname;
        let to = MetaKeys::Oifname;
        self.rule_at(position, INET4, chain, None, |rule| accept(match_interface(rule, from, bridge)));
        self.rule_at(position, INET4, chain, None, |rule| {
            accept(match_state(match_interface(rule, to, bridge), ESTABLISHED_OR_RELATED))
        });
    }

    /// Appends a rule that accepts the traffic that destination NAT has directed to `subnet`.
    pub(crate) fn accept_translated(&mut self, chain: &str, subnet: Ipv4Net, comment: &str) {
        self.rule_at(Position::Last, INET4, chain, Some(comment), |rule| {
            accept(match_state(within(load(rule, &DESTINATION, Registers::Reg3200), subnet), DNAT))
        });
    }
}

/// Matches packets by input or output interface.
fn match_interface<P: Pusher>(list: Expressions<P>, key: MetaKeys, interface: &str) -> Expressions<P> {
    equals(meta(list, key, Registers::Reg3200), &interface_bytes(interface))
}

/// Matches packets in any of the `states`. This uses the `iptables` conntrack match, because `iptables`
/// rejects tables with expressions it does not know, which would stop Docker from starting.
fn match_state<P: Pusher>(list: Expressions<P>, states: u16) -> Expressions<P> {
    let mut info = [0; MATCH_INFO_BYTES];
    for (offset, value) in [(MATCH_FLAGS_OFFSET, MATCH_STATE), (STATE_MASK_OFFSET, states)] {
        info[offset..offset + 2].copy_from_slice(&value.to_ne_bytes());
    }
    let expression = list.nested_elem().nested_data_match().push_name(c"conntrack").push_rev(3);
    expression.push_info(&info).end_nested().end_nested()
}

/// Encodes an interface name as `iptables` compares it: NUL-terminated.
fn interface_bytes(interface: &str) -> Vec<u8> {
    c_string(interface).into_bytes_with_nul()
}
