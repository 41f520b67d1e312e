//! Enables IP forwarding for containers without making the host a router.
//!
//! A file in the state directory records that Barque has enabled forwarding. Only then is other forwarded traffic
//! dropped, and only then is forwarding disabled again. Like the setting itself, the file ends with a reboot.

use std::path::Path;
use std::{fs, io};

use ipnet::Ipv4Net;

use super::{RuleGroup, change, expected};
use crate::NetworkError;
use crate::network::BridgeConfig;
use crate::network::filter::Transaction;

pub(in crate::network) const TABLE: &str = "barque-forward";
const IP_FORWARD: &str = "/proc/sys/net/ipv4/ip_forward";
const MARKER_FILE: &str = "enabled-forwarding";
/// Lists [`BridgeConfig::routed_sources`], so that all agents of a host and `barque doctor` expect the same rules.
/// Its first line names the agent that has configured them.
const SOURCES_FILE: &str = "routed-sources";

fn is_enabled() -> io::Result<bool> {
    Ok(fs::read_to_string(IP_FORWARD)?.trim() != "0")
}

/// Returns whether Barque has enabled forwarding.
pub(in crate::network) fn is_owned(state: &Path) -> bool {
    state.join(MARKER_FILE).exists()
}

fn host_rules() -> Transaction {
    let interfaces = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    let bridges = interfaces.filter(|interface| interface.path().join("bridge").exists());
    let bridges: Vec<String> = bridges.flat_map(|bridge| bridge.file_name().into_string()).collect();

    let mut rules = Transaction::new(TABLE);
    rules.close_host(&bridges);
    rules
}

pub(super) fn bridge_rules(bridge: &str, sources: &[Ipv4Net]) -> Transaction {
    let mut rules = Transaction::new(&format!("{bridge}-inbound"));
    rules.close_bridge(bridge, sources);
    rules
}

pub(super) fn is_installed(state: Option<&Path>) -> io::Result<bool> {
    Ok(is_enabled()? && (!state.is_some_and(is_owned) || host_rules().is_applied()?))
}

pub(super) fn install(state: Option<&Path>) -> io::Result<()> {
    if let Some(state) = state {
        if !is_enabled()? {
            fs::create_dir_all(state)?;
            fs::write(state.join(MARKER_FILE), "")?;
        }
        if is_owned(state) {
            host_rules().commit()?;
        }
    }

    fs::write(IP_FORWARD, "1")
}

/// Disables forwarding if Barque has enabled it.
pub(in crate::network) fn restore(state: &Path) -> io::Result<()> {
    if is_owned(state) { fs::write(IP_FORWARD, "0") } else { Ok(()) }
}

pub(super) fn load_sources(state: &Path) -> Vec<Ipv4Net> {
    let text = fs::read_to_string(state.join(SOURCES_FILE)).unwrap_or_default();
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

/// Stores the sources that `owner` has configured, and applies them to the existing bridges.
pub(in crate::network) async fn update_sources(
    config: BridgeConfig,
    owner: &Path,
) -> Result<(), NetworkError> {
    let header = format!("# {}\n", owner.display());

    change(move || {
        if load_sources(&config.state) == config.routed_sources {
            return Ok(());
        }

        // An agent without sources, such as one of `barque dev`, does not close the paths of another.
        let path = config.state.join(SOURCES_FILE);
        let is_own = fs::read_to_string(&path).is_ok_and(|text| text.starts_with(&header));
        if config.routed_sources.is_empty() && !is_own {
            return Ok(());
        }

        let lines: Vec<String> = config.routed_sources.iter().map(ToString::to_string).collect();
        let stored =
            fs::create_dir_all(&config.state).and_then(|()| fs::write(&path, header + &lines.join("\n")));
        stored.map_err(NetworkError::write_state(&path))?;

        // The monitor only counts rules, so it would miss a source that has replaced another.
        let is_inbound = |group: &&RuleGroup| matches!(group, RuleGroup::Inbound { .. });
        expected(&config).iter().filter(is_inbound).try_for_each(RuleGroup::install)
    })
    .await
}
