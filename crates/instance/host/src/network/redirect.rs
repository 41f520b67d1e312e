//! The firewall rules that redirect port 80 of the metadata address to the agent.

use std::io::{self, ErrorKind};

use barque_runtime::METADATA_ADDR;

use super::filter::Transaction;

pub(crate) const PORT: u16 = 80;
/// The port that port 80 is redirected to. It is fixed so that the rules remain valid across agent restarts.
pub(crate) const REDIRECT_PORT: u16 = METADATA_ADDR.port() + 1;
/// Name of the nftables table that holds the rules.
pub(super) const TABLE: &str = "barque-door"; // vocabulary: the table name on existing hosts

/// Returns whether an agent listens for redirected connections in the network namespace of this thread.
pub(super) fn is_served() -> bool {
    // The local address, the remote address and the state `TCP_LISTEN`, as the kernel prints them.
    let listening = format!(
        " {:08X}:{REDIRECT_PORT:04X} 00000000:0000 0A ",
        u32::from_ne_bytes(METADATA_ADDR.ip().octets())
    );
    std::fs::read_to_string("/proc/thread-self/net/tcp").is_ok_and(|sockets| sockets.contains(&listening))
}

/// Returns the transaction that installs the redirect, replacing any remains of an earlier one.
pub(super) fn replacement() -> Transaction {
    let mut rules = Transaction::new(TABLE);
    rules.replace_port_redirect(*METADATA_ADDR.ip(), PORT, REDIRECT_PORT);
    rules
}

/// Installs the redirect in the network namespace of this thread, unless it exists.
pub(crate) fn install_redirect() -> io::Result<()> {
    let mut rules = Transaction::new(TABLE);
    rules.redirect_port(*METADATA_ADDR.ip(), PORT, REDIRECT_PORT);
    match rules.commit() {
        // A previous agent installed the rules.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        result => result,
    }
}
