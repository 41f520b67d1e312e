//! Removes tables and rules from the `ip` family, in the network namespace of the calling thread.

use std::ffi::CStr;
use std::io;

use netlink_bindings::utils::find_attr;

use super::inspect::{NFTA_RULE_CHAIN, query};
use super::{INET4, Transaction, c_string, header};

const NFTA_TABLE_NAME: u16 = 1;
const NFTA_RULE_HANDLE: u16 = 3;

/// Removes the tables whose names satisfy `is_ours`.
pub(crate) fn remove_tables(is_ours: impl Fn(&str) -> bool) -> io::Result<()> {
    let tables = query(|request| {
        request.op_gettable_dump(&header(INET4));
    })?;
    let names = tables.iter().filter_map(|table| text(table, NFTA_TABLE_NAME)?.to_str().ok());
    for name in names.filter(|name| is_ours(name)) {
        let mut transaction = Transaction::new(name);
        transaction.remove_table(INET4);
        transaction.commit()?;
    }
    Ok(())
}

/// Removes the rules of `table` that refer to any of `names`, each an interface or a comment.
pub(crate) fn remove_rules(table: &str, names: &[String]) -> io::Result<()> {
    let table_name = c_string(table);
    let rules = query(|request| {
        request.op_getrule_dump(&header(INET4)).encode().push_table(&table_name);
    })?;
    let names: Vec<Vec<u8>> = names.iter().map(|name| c_string(name).into_bytes_with_nul()).collect();
    let mut transaction = Transaction::new(table);
    for rule in &rules {
        let is_ours = names.iter().any(|name| rule.windows(name.len()).any(|bytes| bytes == name));
        let handle = find_attr(rule, NFTA_RULE_HANDLE).and_then(<[u8]>::first_chunk);
        if let (true, Some(chain), Some(handle)) = (is_ours, text(rule, NFTA_RULE_CHAIN), handle) {
            let mut request = transaction.request().op_delrule_do(&header(INET4));
            request
                .encode()
                .push_table(&table_name)
                .push_chain(chain)
                .push_handle(u64::from_be_bytes(*handle));
        }
    }
    transaction.commit()
}

fn text(attributes: &[u8], kind: u16) -> Option<&CStr> {
    CStr::from_bytes_until_nul(find_attr(attributes, kind)?).ok()
}
