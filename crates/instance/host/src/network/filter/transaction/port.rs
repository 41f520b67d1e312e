//! Leads a port of an address to another one.

use super::{
    DESTINATION, DESTINATION_PORT, Expressions, Field, INET4, SOURCE, Transaction, equals, header, load, meta,
};
use netlink_bindings::nftables::{MetaKeys, PayloadBase, Registers};
use netlink_bindings::traits::Pusher;
use std::net::Ipv4Addr;

/// `NF_INET_LOCAL_OUT`.
const OUTPUT: u32 = 3;
const TCP: u8 = 6;
const SOURCE_PORT: Field = Field { base: PayloadBase::TransportHeader, offset: 0, length: 2 };
/// `NFT_PAYLOAD_CSUM_INET`, and where TCP has it.
const CHECKSUM: u32 = 1;
const CHECKSUM_AT: u32 = 16;

impl Transaction {
    /// Like [`Self::lead_port`], but replaces the table if it exists.
    pub(crate) fn replace_port_redirect(&mut self, address: Ipv4Addr, from: u16, to: u16) {
        self.remove_table(INET4);
        self.lead_port(address, from, to);
    }

    /// Whoever of this network calls port `from` of an address that is in it gets to `to`. Nothing but the numbers of ports is
    /// changed, and no connection is tracked for it. Fails with `AlreadyExists` if that was done before.
    pub(crate) fn lead_port(&mut self, address: Ipv4Addr, from: u16, to: u16) {
        let table = self.table.clone();
        let request = self.request().set_create().set_excl();
        request.op_newtable_do(&header(INET4)).encode().push_name(&table);
        // The kernel tracks connections at -200: it sees `from` both ways.
        let ways = [
            ("asked", -150, DESTINATION, DESTINATION_PORT, from, to),
            ("answered", -300, SOURCE, SOURCE_PORT, to, from),
        ];
        for (chain, priority, end, port, before, after) in ways {
            self.base_chain(INET4, chain, (OUTPUT, priority));
            self.rule(INET4, chain, |rule| {
                let rule = equals(load(rule, &end, Registers::Reg3200), &address.octets());
                let rule = equals(meta(rule, MetaKeys::L4Proto, Registers::Reg3200), &[TCP]);
                let rule = equals(load(rule, &port, Registers::Reg3200), &before.to_be_bytes());
                store(rule, &port, &after.to_be_bytes())
            });
        }
    }
}

/// Writes a value into part of a packet of TCP.
fn store<P: Pusher>(list: Expressions<P>, field: &Field, value: &[u8]) -> Expressions<P> {
    let register = Registers::Reg3200 as u32;
    let known = list.nested_elem().nested_data_immediate().push_dreg(register);
    let list = known.nested_data().push_value(value).end_nested().end_nested().end_nested();
    let part = list.nested_elem().nested_data_payload().push_sreg(register).push_base(field.base as u32);
    let part = part.push_offset(field.offset).push_len(field.length);
    part.push_csum_type(CHECKSUM).push_csum_offset(CHECKSUM_AT).end_nested().end_nested()
}
