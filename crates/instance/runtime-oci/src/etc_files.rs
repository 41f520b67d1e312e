//! `/etc/hosts`, `/etc/hostname` and `/etc/resolv.conf` of a container.

use std::fs;
use std::io;
use std::net::Ipv4Addr;

use barque_runtime::resolv_conf;

use crate::layout::{ContainerDir, Network};

/// Writes the three files. `ip` is the container's address behind the bridge.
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
        Network::Bridge | Network::Task => resolv_conf::of_containers(),
        Network::None => String::new(),
    };
    fs::write(dir.etc("resolv.conf"), resolv)
}

fn hosts(hostname: &str, ip: Option<Ipv4Addr>) -> String {
    let own = ip.unwrap_or(Ipv4Addr::LOCALHOST);
    format!("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n{own}\t{hostname}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_finds_itself_by_name() {
        assert!(hosts("web", Some(Ipv4Addr::new(10, 1, 2, 3))).contains("\n10.1.2.3\tweb\n"));
        assert!(hosts("web", None).contains("\n127.0.0.1\tweb\n"));
    }
}
