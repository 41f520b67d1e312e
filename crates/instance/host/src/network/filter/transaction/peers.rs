//! Rules that restrict the senders of a VXLAN network.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use netlink_bindings::nftables::{MetaKeys, PayloadBase, Registers, VerdictCode};
use netlink_bindings::traits::Pusher;

use super::{
    DESTINATION_PORT, EARLY_PRIORITY, Expressions, FORWARD, Field, ICMP_TYPE, INET4, Lookup, SOURCE, Set,
    Transaction, differs, equals, load, lookup, mask, meta, verdict,
};
use crate::network::{overlay, tunnel};

/// `NF_INET_LOCAL_IN`. Unlike prerouting, this hook sees packets after reassembly, so fragments cannot hide
/// the VNI.
const INPUT: u32 = 1;
/// `NF_INET_LOCAL_OUT`.
const OUTPUT: u32 = 3;
const ICMP: u8 = 1;
const DESTINATION_UNREACHABLE: u8 = 3;
const UDP: u8 = 17;
/// The VXLAN network identifier, four bytes into the VXLAN header, which follows the eight-byte UDP header. A
/// reserved byte follows it.
const VNI: Field = Field { base: PayloadBase::TransportHeader, offset: 12, length: 4 };
/// Fields of the VXLAN packet that an ICMP error quotes after its own eight-byte header.
const QUOTED_PROTOCOL: Field = Field { base: PayloadBase::TransportHeader, offset: 17, length: 1 };
const QUOTED_PORT: Field = Field { base: PayloadBase::TransportHeader, offset: 30, length: 2 };
const QUOTED_ETHER_TYPE: Field = Field { base: PayloadBase::TransportHeader, offset: 56, length: 2 };
const QUOTED_ARP_SOURCE: Field = Field { base: PayloadBase::TransportHeader, offset: 72, length: 4 };

impl Transaction {
    /// Replaces the table with one that drops the packets of the VXLAN networks `vni` (an ID and a prefix length)
    /// unless their source address
    /// is in `peers`, and always if they arrive on one of `local_interfaces` (a trailing `*` matches any
    /// suffix). Other VXLAN networks may share the port and are not affected.
    ///
    /// Forwarded packets are filtered too: after masquerading, those of a container would have the address of
    /// a peer.
    pub(crate) fn restrict_vxlan(
        &mut self,
        vni: (u32, u32),
        peers: &BTreeSet<Ipv4Addr>,
        local_interfaces: &[&str],
    ) {
        self.recreate_table(INET4);
        self.create_set(Set::Peers);
        self.add(Set::Peers, peers.iter().map(|peer| (peer.octets().to_vec(), None)));
        for (chain, hook) in [("input", INPUT), ("forward", FORWARD)] {
            self.base_chain(INET4, chain, (hook, EARLY_PRIORITY));
            for interface in local_interfaces {
                let name =
                    interface.strip_suffix('*').map_or_else(|| format!("{interface}\0"), str::to_owned);
                self.rule(INET4, chain, |rule| {
                    let rule = meta(is_vxlan(rule, vni), MetaKeys::Iifname, Registers::Reg3200);
                    verdict(equals(rule, name.as_bytes()), VerdictCode::Drop)
                });
            }
            self.rule(INET4, chain, |rule| {
                let rule = load(is_vxlan(rule, vni), &SOURCE, Registers::Reg3200);
                verdict(lookup(rule, Set::Peers.name(), Lookup::Absent), VerdictCode::Drop)
            });
        }
    }

    /// Adds rules to those of [`Self::restrict_vxlan`] that drop the packets outside the WireGuard interface.
    pub(crate) fn require_tunnel(&mut self, vni: (u32, u32)) {
        let name = format!("{}\0", tunnel::INTERFACE);
        self.base_chain(INET4, "output", (OUTPUT, EARLY_PRIORITY));
        for (chain, interface) in
            [("input", MetaKeys::Iifname), ("forward", MetaKeys::Oifname), ("output", MetaKeys::Oifname)]
        {
            self.rule(INET4, chain, |rule| {
                let rule = meta(is_vxlan(rule, vni), interface, Registers::Reg3200);
                verdict(differs(rule, name.as_bytes()), VerdictCode::Drop)
            });
        }

        // A host without tasks has closed the port, and its error would quote the decrypted packet. Only the probe of
        // `barque doctor` gets an error.
        for (field, of_probe) in [(QUOTED_ETHER_TYPE, &super::ARP[..]), (QUOTED_ARP_SOURCE, &[0; 4])] {
            self.rule(INET4, "output", |rule| {
                let rule = equals(meta(rule, MetaKeys::L4Proto, Registers::Reg3200), &[ICMP]);
                let rule = equals(load(rule, &ICMP_TYPE, Registers::Reg3200), &[DESTINATION_UNREACHABLE]);
                let rule = equals(load(rule, &QUOTED_PROTOCOL, Registers::Reg3200), &[UDP]);
                let rule = equals(load(rule, &QUOTED_PORT, Registers::Reg3200), &overlay::PORT.to_be_bytes());
                verdict(differs(load(rule, &field, Registers::Reg3200), of_probe), VerdictCode::Drop)
            });
        }
    }
}

fn is_vxlan<P: Pusher>(rule: Expressions<P>, (vni, prefix): (u32, u32)) -> Expressions<P> {
    let bits = u32::MAX << (32 - prefix);
    let rule = equals(meta(rule, MetaKeys::L4Proto, Registers::Reg3200), &[UDP]);
    let rule = equals(load(rule, &DESTINATION_PORT, Registers::Reg3200), &overlay::PORT.to_be_bytes());
    equals(
        mask(load(rule, &VNI, Registers::Reg3200), &bits.to_be_bytes(), &[0; 4]),
        &(vni << 8).to_be_bytes(),
    )
}
