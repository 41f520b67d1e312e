//! Generates a container's `/etc/hosts`, `/etc/hostname` and `/etc/resolv.conf`.

use std::fs;
use std::io;
use std::net::Ipv4Addr;

use barque_runtime::resolv_conf;

use crate::layout::{ContainerDir, Network};

/// The entries with which Docker starts `/etc/hosts`.
pub(crate) const STANDARD_HOSTS: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n\
    fe00::0\tip6-localnet\nff00::0\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n";

/// Writes the three files. `ip` is the container's bridge address.
pub(crate) fn write_etc(
    dir: &ContainerDir,
    network: Network,
    hostname: &str,
    ip: Option<Ipv4Addr>,
) -> io::Result<()> {
    fs::create_dir_all(dir.etc(""))?;
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let hosts = match (network, hostname.split_once('.')) {
        (Network::Host, _) => read("/etc/hosts"),
        (Network::Bridge, Some((short, _))) => hosts(&format!("{hostname} {short}"), ip),
        (Network::Bridge | Network::Task | Network::None, _) => hosts(hostname, ip),
    };
    fs::write(dir.etc("hosts"), hosts)?;
    fs::write(dir.etc("hostname"), format!("{hostname}\n"))?;
    let resolv = match network {
        Network::Host => read("/etc/resolv.conf"),
        Network::Bridge if barque_host::privileges::is_rootless() => {
            format!("nameserver {}\n{}", crate::shim::RESOLVER, resolv_conf::for_containers())
        }
        Network::Bridge | Network::Task | Network::None => resolv_conf::for_containers(),
    };
    fs::write(dir.etc("resolv.conf"), resolv)
}

fn hosts(hostname: &str, ip: Option<Ipv4Addr>) -> String {
    let own_entry = ip.map(|ip| format!("{ip}\t{hostname}\n"));
    format!("{STANDARD_HOSTS}{}", own_entry.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_file_contains_own_hostname() {
        assert!(hosts("web", Some(Ipv4Addr::new(10, 1, 2, 3))).contains("\n10.1.2.3\tweb\n"));
        assert_eq!(hosts("web", None), STANDARD_HOSTS);
    }
}
