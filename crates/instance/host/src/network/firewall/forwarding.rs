//! Enables IP forwarding for containers without making the host a router.
//!
//! Barque enables forwarding on each interface, and drops the traffic that belongs to no container. It leaves
//! `net.ipv4.ip_forward` off, so that this setting shows whether another program needs forwarding, even one that starts
//! later, such as a VPN. Barque then stops dropping.

use std::path::{Path, PathBuf};
use std::{fs, io};

use ipnet::Ipv4Net;

use super::{RuleGroup, change, expected};
use crate::NetworkError;
use crate::network::BridgeConfig;
use crate::network::filter::{Transaction, remove_tables};

pub(in crate::network) const TABLE: &str = "barque-forward";
const IP_FORWARD: &str = "/proc/sys/net/ipv4/ip_forward";
const INTERFACE_SETTINGS: &str = "/proc/sys/net/ipv4/conf";
/// Exists while Barque has enabled forwarding, and lists the interfaces that had it before. Like the settings, the file
/// ends with a reboot.
const MARKER_FILE: &str = "enabled-forwarding";
/// Lists [`BridgeConfig::routed_sources`], so that all agents of a host and `barque doctor` expect the same rules.
/// Its first line names the agent that has configured them.
const SOURCES_FILE: &str = "routed-sources";

fn is_enabled(setting: impl AsRef<Path>) -> bool {
    fs::read_to_string(setting).is_ok_and(|value| value.trim() != "0")
}

fn setting_of(interface: &str) -> PathBuf {
    Path::new(INTERFACE_SETTINGS).join(interface).join("forwarding")
}

/// Returns the names of the interfaces, and `default`, from which new interfaces inherit.
fn interfaces() -> io::Result<impl Iterator<Item = String>> {
    let names = fs::read_dir(INTERFACE_SETTINGS)?.flatten().flat_map(|entry| entry.file_name().into_string());
    Ok(names.filter(|name| name != "all"))
}

/// Sets forwarding on all interfaces but `except`.
fn set_interfaces(value: &str, except: &[String]) -> io::Result<()> {
    // The default comes first, so that an interface that appears meanwhile is not missed.
    for name in
        std::iter::once("default".to_owned()).chain(interfaces()?).filter(|name| !except.contains(name))
    {
        match fs::write(setting_of(&name), value) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            written => written?,
        }
    }
    Ok(())
}

/// Returns the interfaces that forwarded before Barque enabled the others, or `None` if it has not.
fn routing_interfaces(state: &Path) -> Option<Vec<String>> {
    Some(fs::read_to_string(state.join(MARKER_FILE)).ok()?.lines().map(str::to_owned).collect())
}

fn host_rules(routing: &[String]) -> Transaction {
    let interfaces = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    let bridges = interfaces.filter(|interface| interface.path().join("bridge").exists());
    let bridges: Vec<String> = bridges.flat_map(|bridge| bridge.file_name().into_string()).collect();

    let mut rules = Transaction::new(TABLE);
    rules.close_host(&bridges, routing);
    rules
}

pub(super) fn bridge_rules(bridge: &str, sources: &[Ipv4Net]) -> Transaction {
    let mut rules = Transaction::new(&format!("{bridge}-inbound"));
    rules.close_bridge(bridge, sources);
    rules
}

pub(super) fn is_installed(state: Option<&Path>) -> io::Result<bool> {
    let Some(routing) = state.and_then(routing_interfaces) else { return Ok(is_enabled(IP_FORWARD)) };

    // The interfaces of tasks come and go while the list is read.
    let forwards = |name: String| is_enabled(setting_of(&name)) || !setting_of(&name).exists();
    Ok(!is_enabled(IP_FORWARD) && interfaces()?.all(forwards) && host_rules(&routing).is_applied()?)
}

pub(super) fn install(state: Option<&Path>) -> io::Result<()> {
    // The router of a VPC has its network namespace to itself.
    let Some(state) = state else { return fs::write(IP_FORWARD, "1") };
    let marker = state.join(MARKER_FILE);

    if is_enabled(IP_FORWARD) {
        if marker.exists() {
            remove_tables(|table| table == TABLE)?;
            // Another agent of the host may have been faster. After any other failure, the monitor tries again.
            let _ = fs::remove_file(marker);
        }
        return Ok(());
    }

    // The settings are read first, because another agent changes them as soon as it has written the file.
    let enabled: Vec<String> = interfaces()?.filter(|name| is_enabled(setting_of(name))).collect();
    if !marker.exists() {
        // If the table exists, the settings are Barque's own, made with a state directory that is gone.
        let routing = if host_rules(&[]).is_applied()? { Vec::new() } else { enabled };
        fs::create_dir_all(state)?;
        fs::write(marker, routing.join("\n"))?;
    }

    host_rules(&routing_interfaces(state).unwrap_or_default()).commit()?;
    set_interfaces("1", &[])
}

/// Disables forwarding where Barque has enabled it, unless another program needs it by now.
pub(in crate::network) fn restore(state: &Path) -> io::Result<()> {
    match routing_interfaces(state) {
        Some(routing) if !is_enabled(IP_FORWARD) => set_interfaces("0", &routing),
        _ => Ok(()),
    }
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
