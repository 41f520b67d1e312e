//! Checks the ports that an agent or a master needs.

use super::finding::Finding;
use super::host::Host;
use barque_host::network::{BridgeConfig, OverlayStatus, PeerReachability, WIREGUARD_PORT, check_overlay};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, ToSocketAddrs};

/// VXLAN port for traffic between tasks on different hosts.
const VXLAN_PORT: u16 = 4789;

/// Checks that `address`, the value of setting `key`, can be bound or is already bound by `barque` running as
/// `role`.
pub(super) fn tcp(host: &Host, key: &str, address: &str, role: &str) -> Finding {
    let check_name = "port";
    let Err(error) = TcpListener::bind(address) else {
        return Finding::ok(check_name, format!("{address} is free for {key}"));
    };
    let port = address
        .to_socket_addrs()
        .ok()
        .and_then(|mut addresses| addresses.next())
        .map(|address| address.port());
    match (error.kind(), port.and_then(|port| host.port_owner(port))) {
        (ErrorKind::AddrInUse, Some(owner)) if owner.is_barque(role) => Finding::ok(
            check_name,
            format!("{address} is bound by the running barque {role} (process {})", owner.pid),
        ),
        (ErrorKind::AddrInUse, Some(owner)) => {
            let found = format!("{address} is in use by process {}: {}", owner.pid, owner.command.join(" "));
            Finding::failure(check_name, found, format!("stop that process, or set {key} to another port"))
        }
        (ErrorKind::AddrInUse, None) => {
            let advice = format!(
                "run the check as root to identify the process, then stop it or set {key} to another port"
            );
            Finding::failure(check_name, format!("{address} is in use"), advice)
        }
        (ErrorKind::AddrNotAvailable, _) => {
            let listen_hint = if role == "server" {
                ", or set `listen` to one if this is the advertised address"
            } else {
                ""
            };
            let advice = format!("set {key} to an address that `ip address` shows{listen_hint}");
            Finding::failure(check_name, format!("{address} is not an address of this host"), advice)
        }
        (_, _) => {
            let advice = format!("set {key} to a host and port, such as 10.0.1.10:7010");
            Finding::failure(check_name, format!("failed to listen on {address}: {error}"), advice)
        }
    }
}

/// Checks that the VXLAN port is available to `awsvpc` tasks, and that the other hosts are reachable on it.
pub(super) async fn task_network() -> Finding {
    match check_overlay(&BridgeConfig::default()).await {
        Ok(OverlayStatus::Available(peers)) => overlay_peers(&peers),
        Ok(OverlayStatus::PortTaken) => Finding::warning(
            "port",
            format!("UDP {VXLAN_PORT} is in use: awsvpc tasks cannot reach tasks on other hosts"),
            "remove the other overlay network, such as Docker Swarm (docker swarm leave) or flannel".into(),
        ),
        Err(error) => Finding::warning(
            "port",
            format!("failed to check UDP {VXLAN_PORT}: {error}"),
            "run the check as root on the host".into(),
        ),
    }
}

fn overlay_peers(peers: &BTreeMap<Ipv4Addr, PeerReachability>) -> Finding {
    let hosts = |result: PeerReachability| -> Vec<String> {
        peers.iter().filter(|(_, found)| **found == result).map(|(peer, _)| peer.to_string()).collect()
    };
    let unreachable = hosts(PeerReachability::Unreachable);
    let closed = hosts(PeerReachability::PortClosed);
    if !unreachable.is_empty() {
        return Finding::warning(
            "port",
            format!(
                "no reply over UDP {VXLAN_PORT} from {}: awsvpc tasks cannot reach tasks there",
                unreachable.join(", ")
            ),
            format!(
                "check that those hosts are up, and allow UDP {VXLAN_PORT} and, for WireGuard, UDP {WIREGUARD_PORT} in both directions"
            ),
        );
    }
    let mut message = format!("UDP {VXLAN_PORT} is available for awsvpc tasks");
    if !peers.is_empty() {
        message += &format!("; {} of {} other hosts replied", peers.len() - closed.len(), peers.len());
    }
    if !closed.is_empty() {
        message += &format!(
            ", and {} reported the port as closed, as before a first awsvpc task",
            closed.join(", ")
        );
    }
    Finding::ok("port", message)
}

#[cfg(test)]
mod tests {
    use super::super::finding::Severity;
    use super::*;

    #[test]
    fn reports_free_port_or_its_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let taken = tcp(&Host::local(), "control_addr", &address, "server");
        assert_eq!(taken.severity, Severity::Failure);
        let expected = format!("{address} is in use by process {}: ", std::process::id());
        assert!(taken.message.starts_with(&expected), "{taken:?}");
        drop(listener);
        assert_eq!(tcp(&Host::local(), "control_addr", &address, "server").severity, Severity::Ok);
        // An address from a documentation range (TEST-NET-1), which no host has.
        let foreign = tcp(&Host::local(), "aws_addr", "192.0.2.1:7030", "server");
        assert!(foreign.advice.contains("set aws_addr to an address"), "{foreign:?}");
        assert_eq!(tcp(&Host::local(), "aws_addr", "nonsense", "server").severity, Severity::Failure);
    }
}
