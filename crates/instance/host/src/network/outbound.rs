//! The way from a bridge to the world beyond this machine: whoever takes it bears the machine's address, and is answered.
//!
//! Where a firewall passes nothing on by itself, as Docker leaves it, it is told of the bridge. That works without any program, but for
//! the tables of old kernels, which only `iptables` sees.

use std::fs;
use std::io;
use std::process::{Command, Output, Stdio};

use ipnet::Ipv4Net;

use super::filter::{Position, Transaction, has_chain, mentions};
use crate::NetworkError;
use crate::netns::in_new;

/// The table of `iptables`, and its chains that decide what is forwarded.
const FILTER: &str = "filter";
const FORWARD: &str = "FORWARD";
const DOCKER_USER: &str = "DOCKER-USER";

/// Whether the kernel can do it, found out by trying in a network that nobody is in.
///
/// # Errors
/// For people: why not.
pub fn masquerades() -> Result<(), NetworkError> {
    let subnet = Ipv4Net::new_assert([10, 0, 0, 0].into(), 8);
    in_new(move || masquerade("barque-probe", subnet).commit())
        .map_err(NetworkError::install_rules("a masquerade test rule"))
}

/// The transaction that replaces the NAT table of a bridge.
pub(super) fn masquerade(bridge: &str, subnet: Ipv4Net) -> Transaction {
    let mut rules = Transaction::new(bridge);
    rules.masquerade(subnet, bridge);
    rules
}

/// Whether the `filter` table needs no further rules for a bridge. Any rule that names the bridge counts, so that an operator can
/// replace Barque's rules with stricter ones.
pub(super) fn is_accepted(bridge: &str) -> io::Result<bool> {
    match deciding_chain()? {
        Some((chain, _)) => mentions(FILTER, chain, bridge),
        None => Ok(missing_legacy_rules(bridge).is_empty()),
    }
}

/// Adds the rules for a bridge to the `filter` table, if it needs them.
pub(super) fn accept(bridge: &str) -> io::Result<()> {
    let Some((chain, position)) = deciding_chain()? else { return accept_legacy(bridge) };
    if mentions(FILTER, chain, bridge)? {
        return Ok(());
    }
    let mut rules = Transaction::new(FILTER);
    rules.pass(chain, position, bridge);
    rules.commit()
}

/// Where the rules belong. Docker reserves `DOCKER-USER` for such rules and jumps to it before it drops unknown traffic. In `FORWARD`
/// they come last, so that the operator's rules take precedence.
fn deciding_chain() -> io::Result<Option<(&'static str, Position)>> {
    if mentions(FILTER, FORWARD, DOCKER_USER)? {
        return Ok(Some((DOCKER_USER, Position::First)));
    }
    Ok(has_chain(FILTER, FORWARD)?.then_some((FORWARD, Position::Last)))
}

/// The directions (`-i`, `-o`) for which `DOCKER-USER` lacks a rule, where Docker uses `iptables-legacy`.
fn missing_legacy_rules(bridge: &str) -> Vec<&'static str> {
    let tables = fs::read_to_string("/proc/thread-self/net/ip_tables_names").unwrap_or_default();
    if !tables.lines().any(|table| table == FILTER) {
        return Vec::new();
    }
    // Without the program or the chain there is no Docker to get past.
    let Some(listed) = iptables(&["-S", DOCKER_USER]).ok().filter(|listed| listed.status.success()) else {
        return Vec::new();
    };
    let rules = String::from_utf8_lossy(&listed.stdout);
    ["-i", "-o"].into_iter().filter(|direction| !rules.contains(&format!("{direction} {bridge} "))).collect()
}

fn accept_legacy(bridge: &str) -> io::Result<()> {
    for direction in missing_legacy_rules(bridge) {
        let inserted = iptables(&["-I", DOCKER_USER, direction, bridge, "-j", "ACCEPT"])?;
        if !inserted.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&inserted.stderr).trim()));
        }
    }
    Ok(())
}

fn iptables(args: &[&str]) -> io::Result<Output> {
    Command::new("iptables").args(["-w", "2"]).args(args).stdin(Stdio::null()).output()
}

#[cfg(test)]
mod tests;
