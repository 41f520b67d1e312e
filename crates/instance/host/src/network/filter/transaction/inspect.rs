//! Reads the `ip` family of the kernel's ruleset, in the network namespace of the calling thread.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use netlink_bindings::nftables::{Chained, Request};
use netlink_bindings::utils::{chop_header, find_attr};

use super::{INET4, Transaction, c_string, header, send_messages};
use crate::network::raw_netlink::receive;

const NFTA_TABLE_FLAGS: u16 = 2;
const NFT_TABLE_F_DORMANT: u32 = 1;
pub(super) const NFTA_RULE_CHAIN: u16 = 2;
const NFTA_SET_ELEM_LIST_ELEMENTS: u16 = 3;
const NFTA_SET_ELEM_KEY: u16 = 1;
const NFTA_SET_ELEM_DATA: u16 = 2;
const NFTA_DATA_VALUE: u16 = 1;

impl Transaction {
    /// Returns whether the table that this transaction creates is active, with the same number of rules in
    /// each chain and the same elements in each set. Rule expressions are not compared, because their
    /// encoding depends on the kernel version and on whether the ruleset was saved and loaded with `nft`.
    pub(crate) fn is_applied(&self) -> io::Result<bool> {
        let table = query(|request| {
            request.op_gettable_do(&header(INET4)).encode().push_name(&self.table);
        })?;
        let Some(table) = table.first() else { return Ok(false) };
        let flags = find_attr(table, NFTA_TABLE_FLAGS).and_then(<[u8]>::first_chunk);
        if flags.is_some_and(|flags| u32::from_be_bytes(*flags) & NFT_TABLE_F_DORMANT != 0) {
            return Ok(false);
        }
        let rules = query(|request| {
            request.op_getrule_dump(&header(INET4)).encode().push_table(&self.table);
        })?;
        let mut rule_counts = BTreeMap::new();
        for chain in rules.iter().filter_map(|rule| find_attr(rule, NFTA_RULE_CHAIN)) {
            *rule_counts.entry(chain.to_vec()).or_default() += 1;
        }
        if rule_counts != self.contents.rule_counts {
            return Ok(false);
        }
        for (set, keys) in &self.contents.elements {
            let lists = query(|request| {
                request.op_getsetelem_dump(&header(INET4)).encode().push_table(&self.table).push_set(set);
            })?;
            if lists.iter().flat_map(|list| elements(list)).collect::<BTreeSet<_>>() != *keys {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns whether a table has the given chain.
pub(crate) fn has_chain(table: &str, chain: &str) -> io::Result<bool> {
    let chains = query(|request| {
        request
            .op_getchain_do(&header(INET4))
            .encode()
            .push_table(&c_string(table))
            .push_name(&c_string(chain));
    })?;
    Ok(!chains.is_empty())
}

/// Returns whether any rule in a chain refers to `name`, an interface, another chain or a comment. Returns
/// `false` if the chain does not exist.
pub(crate) fn mentions(table: &str, chain: &str, name: &str) -> io::Result<bool> {
    let rules = query(|request| {
        request
            .op_getrule_dump(&header(INET4))
            .encode()
            .push_table(&c_string(table))
            .push_chain(&c_string(chain));
    })?;
    let name = c_string(name).into_bytes_with_nul();
    Ok(rules.iter().any(|rule| rule.windows(name.len()).any(|bytes| bytes == name)))
}

/// Returns each element's key, followed by its value if it has one.
pub(super) fn elements(message: &[u8]) -> Vec<Vec<u8>> {
    let list = find_attr(message, NFTA_SET_ELEM_LIST_ELEMENTS).unwrap_or_default();
    let mut position = 0;
    std::iter::from_fn(|| chop_header(list, &mut position))
        .filter_map(|(_, element)| {
            let part = |kind| find_attr(find_attr(element, kind)?, NFTA_DATA_VALUE);
            Some([part(NFTA_SET_ELEM_KEY)?, part(NFTA_SET_ELEM_DATA).unwrap_or_default()].concat())
        })
        .collect()
}

/// Sends one request and returns the attributes of each reply. An object that does not exist yields no
/// replies.
pub(super) fn query(encode: impl FnOnce(Request<'_>)) -> io::Result<Vec<Vec<u8>>> {
    let mut request = Chained::new(0);
    encode(request.request());
    let socket = send_messages(request.finalize().buf())?;
    let mut replies = Vec::new();
    match receive(&socket, |reply| replies.push(reply.to_vec())) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        received => received.map(|()| replies),
    }
}
