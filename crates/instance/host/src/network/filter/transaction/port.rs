//! Rules that redirect one TCP port of a local address to another.

use super::{
    DESTINATION, DESTINATION_PORT, Expressions, Field, INET4, SOURCE, Transaction, equals, header, load,
    mask, meta,
};
use netlink_bindings::nftables::{MetaKeys, PayloadBase, Registers};
use netlink_bindings::traits::Pusher;
use std::net::Ipv4Addr;

/// `NF_INET_LOCAL_OUT`.
pub(super) const OUTPUT: u32 = 3;
pub(super) const TCP: u8 = 6;
const SOURCE_PORT: Field = Field { base: PayloadBase::TransportHeader, offset: 0, length: 2 };
/// `NFT_PAYLOAD_CSUM_INET` and the offset of the TCP checksum.
const CHECKSUM: u32 = 1;
const CHECKSUM_OFFSET: u32 = 16;

impl Transaction {
    /// Like [`Self::redirect_port`], but replaces the table if it exists.
    pub(crate) fn replace_port_redirect(&mut self, address: Ipv4Addr, from: u16, to: u16) {
        self.remove_table(INET4);
        self.redirect_port(address, from, to);
    }

    /// Redirects local connections to port `from` of `address` to port `to`. Only port numbers are rewritten,
    /// without connection tracking. The commit fails with `AlreadyExists` if the table exists.
    pub(crate) fn redirect_port(&mut self, address: Ipv4Addr, from: u16, to: u16) {
        let table = self.table.clone();
        let request = self.request().set_create().set_excl();
        request.op_newtable_do(&header(INET4)).encode().push_name(&table);
        // Conntrack runs at priority -200, so it sees `from` in both directions.
        let directions = [
            ("asked", -150, DESTINATION, DESTINATION_PORT, from, to),
            ("answered", -300, SOURCE, SOURCE_PORT, to, from),
        ];
        for (chain, priority, address_field, port, before, after) in directions {
            self.base_chain(INET4, chain, (OUTPUT, priority));
            self.rule(INET4, chain, |rule| {
                let rule = equals(load(rule, &address_field, Registers::Reg3200), &address.octets());
                let rule = equals(meta(rule, MetaKeys::L4Proto, Registers::Reg3200), &[TCP]);
                let rule = equals(load(rule, &port, Registers::Reg3200), &before.to_be_bytes());
                store(rule, &port, &after.to_be_bytes())
            });
        }
    }

    /// Flips `bits` of the port in local connections to the addresses that start with `prefix`. The commit fails
    /// with `AlreadyExists` if the table exists.
    pub(crate) fn flip_port_bits(&mut self, prefix: [u8; 2], bits: u16) {
        let table = self.table.clone();
        let [high, low] = bits.to_be_bytes();
        let request = self.request().set_create().set_excl();
        request.op_newtable_do(&header(INET4)).encode().push_name(&table);
        let directions =
            [("requests", -150, DESTINATION, DESTINATION_PORT), ("replies", -300, SOURCE, SOURCE_PORT)];
        for (chain, priority, address, port) in directions {
            let network = Field { length: 2, ..address };
            self.base_chain(INET4, chain, (OUTPUT, priority));
            self.rule(INET4, chain, |rule| {
                let rule = equals(load(rule, &network, Registers::Reg3200), &prefix);
                let rule = equals(meta(rule, MetaKeys::L4Proto, Registers::Reg3200), &[TCP]);
                let rule = mask(load(rule, &port, Registers::Reg3200), &[0xff; 4], &[high, low, 0, 0]);
                store_register(rule, &port)
            });
        }
    }
}

/// Writes a value into a TCP header field and updates the checksum.
fn store<P: Pusher>(list: Expressions<P>, field: &Field, value: &[u8]) -> Expressions<P> {
    let register = Registers::Reg3200 as u32;
    let immediate = list.nested_elem().nested_data_immediate().push_dreg(register);
    let list = immediate.nested_data().push_value(value).end_nested().end_nested().end_nested();
    store_register(list, field)
}

/// Writes the first register into a TCP header field and updates the checksum.
fn store_register<P: Pusher>(list: Expressions<P>, field: &Field) -> Expressions<P> {
    let register = Registers::Reg3200 as u32;
    let payload = list.nested_elem().nested_data_payload().push_sreg(register).push_base(field.base as u32);
    let payload = payload.push_offset(field.offset).push_len(field.length);
    payload.push_csum_type(CHECKSUM).push_csum_offset(CHECKSUM_OFFSET).end_nested().end_nested()
}
