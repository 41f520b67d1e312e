//! Generates a container's `/etc/hosts`, `/etc/hostname` and `/etc/resolv.conf`.

use std::fs;
use std::io;
use std::net::Ipv4Addr;

use barque_runtime::resolv_conf;

use crate::layout::{ContainerDir, Network};

/// Writes the three files. `ip` is the container's bridge address.
pub(crate) fn write_etc(
    dir: &ContainerDir,
    network: Network,
    hostname: &str,
    ip: Option<Ipv4Addr>,
) -> io::Result<()> {
    fs::create_dir_all(dir.etc(""))?;
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let hosts = if network == Network::Host { read("/etc/hosts") } else { hosts(hostname, ip) };
    fs::write(dir.etc("hosts"), hosts)?;
    fs::write(dir.etc("hostname"), format!("{hostname}\n"))?;
    let resolv = match network {
        Network::Host => read("/etc/resolv.conf"),
        Network::Bridge | Network::Task => resolv_conf::for_containers(),
        Network::None => String::new(),
    };
    fs::write(dir.etc("resolv.conf"), resolv)
}

fn hosts(hostname: &str, ip: Option<Ipv4Addr>) -> String {
    let address = ip.unwrap_or(Ipv4Addr::LOCALHOST);
    format!("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n{address}\t{hostname}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_file_contains_own_hostname() {
        assert!(hosts("web", Some(Ipv4Addr::new(10, 1, 2, 3))).contains("\n10.1.2.3\tweb\n"));
        assert!(hosts("web", None).contains("\n127.0.0.1\tweb\n"));
    }
}
