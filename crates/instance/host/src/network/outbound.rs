//! Outbound connectivity for a bridge: its traffic is masqueraded as the host, and replies are let back in.
//!
//! If the firewall drops forwarded traffic by default, as Docker configures it, rules are added to accept the
//! bridge's traffic. This uses netlink directly, except for legacy tables, which only the `iptables` binary
//! can access.

use std::fs;
use std::io;
use std::process::{Command, Output, Stdio};

use ipnet::Ipv4Net;

use super::filter::{Position, Transaction, has_chain, mentions, remove_rules};
use super::interface::BRIDGE_PREFIX;
use super::router::TRANSIT;
use crate::NetworkError;
use crate::netns::run_in_new_netns;

/// The `iptables` table and chains that control forwarding.
const FILTER: &str = "filter";
const FORWARD: &str = "FORWARD";
const DOCKER_USER: &str = "DOCKER-USER";

/// Checks whether the kernel supports masquerading, by installing the rules in a temporary namespace.
///
/// # Errors
///
/// Returns a human-readable reason if the kernel rejects the rules.
pub fn probe_masquerade() -> Result<(), NetworkError> {
    let subnet = Ipv4Net::new_assert([10, 0, 0, 0].into(), 8);
    run_in_new_netns(move || masquerade("barque-probe", subnet).commit())
        .map_err(NetworkError::install_rules("a masquerade test rule"))
}

/// Returns the transaction that replaces the NAT table of a bridge.
pub(super) fn masquerade(bridge: &str, subnet: Ipv4Net) -> Transaction {
    let mut rules = Transaction::new(bridge);
    rules.masquerade(subnet, bridge);
    if subnet == TRANSIT {
        // To the default VPC, this traffic would look like the host's own.
        rules.drop_forwarding(bridge, BRIDGE_PREFIX);
    }
    rules
}

/// Returns whether the `filter` table needs no further rules for a bridge. Any rule that names the bridge
/// counts, so that an operator can replace Barque's rules with stricter ones.
pub(super) fn is_accepted(bridge: &str) -> io::Result<bool> {
    match target_chain()? {
        Some((chain, _)) => mentions(FILTER, chain, bridge),
        None => Ok(missing_legacy_rules(bridge).is_empty()),
    }
}

/// Adds the rules for a bridge to the `filter` table, if it needs them.
pub(super) fn accept(bridge: &str) -> io::Result<()> {
    let Some((chain, position)) = target_chain()? else { return accept_legacy(bridge) };
    if mentions(FILTER, chain, bridge)? {
        return Ok(());
    }
    let mut rules = Transaction::new(FILTER);
    rules.accept_forwarding(chain, position, bridge);
    rules.commit()
}

/// Returns whether the `filter` table needs no further rule for the published ports of `subnet`.
pub(super) fn accepts_published(subnet: Ipv4Net) -> io::Result<bool> {
    Ok(!has_chain(FILTER, FORWARD)? || mentions(FILTER, FORWARD, &published_comment(subnet))?)
}

/// Accepts connections to the published ports of `subnet`, if the `filter` table needs a rule for them. The
/// rule comes last, so that restrictions in `DOCKER-USER` apply as they do to Docker's ports. With
/// `iptables-legacy`, the rules of [`accept`] already cover these connections.
pub(super) fn accept_published(subnet: Ipv4Net) -> io::Result<()> {
    if accepts_published(subnet)? {
        return Ok(());
    }
    let mut rules = Transaction::new(FILTER);
    rules.accept_translated(FORWARD, subnet, &published_comment(subnet));
    rules.commit()
}

/// Removes the rules for `bridges` and for the published ports of `subnet` from the `filter` table.
pub(super) fn remove_accept_rules(bridges: &[String], subnet: Ipv4Net) -> io::Result<()> {
    let tables = fs::read_to_string("/proc/thread-self/net/ip_tables_names").unwrap_or_default();
    if tables.lines().any(|table| table == FILTER) {
        for (bridge, direction) in bridges.iter().flat_map(|bridge| [(bridge, "-i"), (bridge, "-o")]) {
            // The binary, the chain or the rule may not exist.
            let _ = iptables(&["-D", DOCKER_USER, direction, bridge, "-j", "ACCEPT"]);
        }
    }
    remove_rules(FILTER, &[bridges, &[published_comment(subnet)]].concat())
}

/// Returns the comment that identifies the rule. A rule that named the bridge would satisfy [`is_accepted`].
fn published_comment(subnet: Ipv4Net) -> String {
    format!("barque-ports-{subnet}")
}

/// Returns the chain and position for the rules. Docker reserves `DOCKER-USER` for such rules and jumps to it
/// before it drops unknown traffic. In `FORWARD` they come last, so that the operator's rules take
/// precedence.
fn target_chain() -> io::Result<Option<(&'static str, Position)>> {
    if mentions(FILTER, FORWARD, DOCKER_USER)? {
        return Ok(Some((DOCKER_USER, Position::First)));
    }
    Ok(has_chain(FILTER, FORWARD)?.then_some((FORWARD, Position::Last)))
}

/// Returns the directions (`-i`, `-o`) for which `DOCKER-USER` lacks a rule, on hosts where Docker uses
/// `iptables-legacy`.
fn missing_legacy_rules(bridge: &str) -> Vec<&'static str> {
    let tables = fs::read_to_string("/proc/thread-self/net/ip_tables_names").unwrap_or_default();
    if !tables.lines().any(|table| table == FILTER) {
        return Vec::new();
    }
    // If the binary or the chain is missing, Docker is not blocking the traffic.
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
