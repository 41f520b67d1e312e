//! The firewall rules that redirect port 80 of the metadata address to the agent.

use std::io::{self, ErrorKind};

use barque_runtime::DOOR;

use super::filter::Transaction;

pub(crate) const PORT: u16 = 80;
/// Where the agent listens for it. Always there, so that the rules stay true when another agent comes.
pub(crate) const LED: u16 = DOOR.port() + 1;
/// Name of the table with the rules.
const TABLE: &str = "barque-door";

/// Whether an agent listens for redirected connections in the network namespace of this thread.
pub(super) fn is_served() -> bool {
    // The local address, the remote address and the state `TCP_LISTEN`, as the kernel prints them.
    let listening = format!(" {:08X}:{LED:04X} 00000000:0000 0A ", u32::from_ne_bytes(DOOR.ip().octets()));
    std::fs::read_to_string("/proc/thread-self/net/tcp").is_ok_and(|sockets| sockets.contains(&listening))
}

/// The transaction that installs the redirect, whatever is left of an earlier one.
pub(super) fn replacement() -> Transaction {
    let mut rules = Transaction::new(TABLE);
    rules.replace_port_redirect(*DOOR.ip(), PORT, LED);
    rules
}

/// Installs the redirect in the network namespace of this thread, unless it exists.
pub(crate) fn lead() -> io::Result<()> {
    let mut rules = Transaction::new(TABLE);
    rules.lead_port(*DOOR.ip(), PORT, LED);
    match rules.commit() {
        // An agent before this one has done it.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        done => done,
    }
}
