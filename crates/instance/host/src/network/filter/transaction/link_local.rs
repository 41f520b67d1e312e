//! Rules that drop the traffic to a list of networks.

use super::port::{OUTPUT, TCP};
use super::{
    DESTINATION, DESTINATION_PORT, EARLY_PRIORITY, Expressions, Field, INET, INET4, PREROUTING, Transaction,
    accept, differs, equals, load, mask, meta, verdict,
};
use ipnet::IpNet;
use netlink_bindings::nftables::{MetaKeys, Registers, VerdictCode};
use netlink_bindings::traits::Pusher;

const CHAIN: &str = "destinations";
const REGISTER: Registers = Registers::Reg3200;
/// `NFPROTO_IPV6`, and the offset of the destination in an IPv6 header.
const INET6: u8 = 10;
const DESTINATION6_OFFSET: u32 = 24;
const UDP: u8 = 17;
const ICMPV6: u8 = 58;
const DNS_PORT: u16 = 53;

impl Transaction {
    /// Replaces the table with one that drops the packets to `blocked`, other than those to `exempt`. It filters what
    /// arrives from `bridge`, or else what leaves this namespace.
    pub(crate) fn block_destinations(&mut self, bridge: Option<&str>, blocked: &[IpNet], exempt: IpNet) {
        self.recreate_table(INET);
        self.base_chain(INET, CHAIN, (if bridge.is_some() { PREROUTING } else { OUTPUT }, EARLY_PRIORITY));
        self.rule(INET, CHAIN, |rule| {
            accept(match bridge {
                Some(name) => {
                    differs(meta(rule, MetaKeys::Iifname, REGISTER), format!("{name}\0").as_bytes())
                }
                None => equals(meta(rule, MetaKeys::Oifname, REGISTER), b"lo\0"),
            })
        });

        // Neighbour discovery uses link-local addresses, and so do the resolvers of clouds.
        self.rule(INET, CHAIN, |rule| accept(equals(meta(rule, MetaKeys::L4Proto, REGISTER), &[ICMPV6])));
        for protocol in [TCP, UDP] {
            self.rule(INET, CHAIN, |rule| {
                let rule = equals(meta(rule, MetaKeys::L4Proto, REGISTER), &[protocol]);
                accept(equals(load(rule, &DESTINATION_PORT, REGISTER), &DNS_PORT.to_be_bytes()))
            });
        }

        self.rule(INET, CHAIN, |rule| accept(match_destination(rule, exempt)));
        for network in blocked {
            self.rule(INET, CHAIN, |rule| verdict(match_destination(rule, *network), VerdictCode::Drop));
        }
    }

    /// Removes the table of [`Self::block_destinations`], if it exists.
    pub(crate) fn unblock_destinations(&mut self) {
        self.remove_table(INET);
    }
}

/// Compares the destination with a network, 32 bits at a time.
fn match_destination<P: Pusher>(list: Expressions<P>, network: IpNet) -> Expressions<P> {
    let (family, start, address, netmask) = match network {
        IpNet::V4(net) => {
            (INET4, DESTINATION.offset, net.network().octets().to_vec(), net.netmask().octets().to_vec())
        }
        IpNet::V6(net) => {
            (INET6, DESTINATION6_OFFSET, net.network().octets().to_vec(), net.netmask().octets().to_vec())
        }
    };

    let mut list = equals(meta(list, MetaKeys::Nfproto, REGISTER), &[family]);
    let words = address.chunks(4).zip(netmask.as_chunks().0);
    for (offset, (word, bits)) in (start..).step_by(4).zip(words) {
        list = equals(mask(load(list, &Field { offset, ..DESTINATION }, REGISTER), bits, &[0; 4]), word);
    }
    list
}
