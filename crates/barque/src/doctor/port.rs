//! Checks the ports that an agent or a master needs.

use super::finding::Finding;
use super::host::Host;
use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, ToSocketAddrs, UdpSocket};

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

/// Checks that the VXLAN port is available to `awsvpc` tasks.
pub(super) fn task_network() -> Finding {
    let check_name = "port";
    let interfaces = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    // The `oci` runtime's VXLAN interfaces have this prefix.
    let is_ours =
        interfaces.into_iter().any(|entry| entry.file_name().as_encoded_bytes().starts_with(b"bqx"));
    if is_ours || UdpSocket::bind(("0.0.0.0", VXLAN_PORT)).is_ok() {
        return Finding::ok(check_name, format!("UDP {VXLAN_PORT} is available for awsvpc tasks"));
    }
    Finding::warning(
        check_name,
        format!("UDP {VXLAN_PORT} is in use: awsvpc tasks cannot reach tasks on other hosts"),
        "remove the other overlay network, such as Docker Swarm (docker swarm leave) or flannel".into(),
    )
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
