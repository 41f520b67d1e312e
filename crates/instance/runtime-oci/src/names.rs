//! Applies links, extra hosts and DNS settings to a container's `/etc/hosts` and `/etc/resolv.conf`.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::Ipv4Addr;

use barque_runtime::{ContainerId, ContainerSpec, NameSettings, resolv_conf};

use super::error::CreateError;
use super::etc_files::STANDARD_HOSTS;
use super::layout::{ContainerDir, ContainerRecord};

/// A linked container.
#[derive(Debug, Clone)]
pub(super) struct LinkedContainer {
    alias: String,
    record: ContainerRecord,
    ip: Ipv4Addr,
}

/// Resolves the containers that `spec` links to.
///
/// # Errors
///
/// Returns an error if a linked container has no address.
pub(super) fn linked(
    spec: &ContainerSpec,
    record_of: impl Fn(&ContainerId) -> Option<ContainerRecord>,
) -> Result<Vec<LinkedContainer>, CreateError> {
    let find = |link: &barque_runtime::Link| {
        let other = ContainerId { task: spec.id.task.clone(), name: link.container.clone() };
        let record = record_of(&other);
        let ip = record.as_ref().and_then(|record| record.ip);
        let (record, ip) =
            record.zip(ip).ok_or_else(|| CreateError::LinkWithoutAddress(link.container.clone()))?;
        Ok(LinkedContainer { alias: link.alias.clone(), record, ip })
    };
    spec.names.links.iter().map(find).collect()
}

/// Adds hosts and DNS settings to a container's `/etc/hosts` and `/etc/resolv.conf`. With `uses_agent_dns`,
/// the agent becomes the first DNS server unless the container specifies its own servers.
pub(super) fn write(
    dir: &ContainerDir,
    names: &NameSettings,
    links: &[LinkedContainer],
    uses_agent_dns: bool,
) -> io::Result<()> {
    let mut entries = String::new();
    for link in links {
        let aliases = [link.alias.as_str(), &link.record.name, &link.record.runtime_id[..12]];
        let distinct: BTreeSet<&str> = aliases.into_iter().collect();
        let names: Vec<&str> = distinct.into_iter().collect();
        entries.push_str(&format!("{}\t{}\n", link.ip, names.join(" ")));
    }
    for (name, address) in &names.extra_hosts {
        entries.push_str(&format!("{address}\t{name}\n"));
    }
    let mut hosts = fs::read_to_string(dir.etc("hosts"))?;
    // As in Docker, these entries take precedence over the container's own.
    hosts.insert_str(
        if hosts.starts_with(STANDARD_HOSTS) { STANDARD_HOSTS.len() } else { hosts.len() },
        &entries,
    );
    fs::write(dir.etc("hosts"), hosts)?;
    let resolv = fs::read_to_string(dir.etc("resolv.conf"))?;
    let resolv = override_resolv_conf(&resolv, names);
    let prepends_agent = uses_agent_dns && names.dns_servers.is_empty();
    fs::write(
        dir.etc("resolv.conf"),
        if prepends_agent { resolv_conf::prepend_agent(&resolv) } else { resolv },
    )
}

/// Returns the host's `resolv.conf` with the servers and search domains replaced by any that `names`
/// specifies.
fn override_resolv_conf(host_resolv_conf: &str, names: &NameSettings) -> String {
    let resolv = resolv_conf::with_search_domains(host_resolv_conf, &names.dns_search_domains);
    let is_kept =
        |line: &&str| names.dns_servers.is_empty() || line.split_whitespace().next() != Some("nameserver");
    let mut lines: Vec<String> = resolv.lines().filter(is_kept).map(str::to_owned).collect();
    lines.extend(names.dns_servers.iter().map(|server| format!("nameserver {server}")));
    lines.into_iter().map(|line| line + "\n").collect()
}

/// Returns Docker's legacy link variables, such as `DB_PORT_5432_TCP_ADDR`.
pub(super) fn link_variables(own_name: &str, links: &[LinkedContainer]) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    for link in links {
        let prefix = link.alias.to_ascii_uppercase().replace('-', "_");
        variables.push((format!("{prefix}_NAME"), format!("/{own_name}/{}", link.alias)));
        let protocol = |udp: bool| if udp { "udp" } else { "tcp" };
        let mut ports: Vec<(u16, &str)> =
            link.record.ports.iter().map(|port| (port.container_port, protocol(port.udp))).collect();
        ports.sort_unstable();
        ports.dedup();
        for (index, (port, protocol)) in ports.into_iter().enumerate() {
            let address = format!("{protocol}://{}:{port}", link.ip);
            if index == 0 {
                variables.push((format!("{prefix}_PORT"), address.clone()));
            }
            let name = format!("{prefix}_PORT_{port}_{}", protocol.to_ascii_uppercase());
            variables.extend([
                (format!("{name}_ADDR"), link.ip.to_string()),
                (format!("{name}_PORT"), port.to_string()),
                (format!("{name}_PROTO"), protocol.to_owned()),
                (name, address),
            ]);
        }
    }
    variables
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn check(servers: &[&str], domains: &[&str], expect: Expect) {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let names = NameSettings {
            dns_servers: words(servers),
            dns_search_domains: words(domains),
            ..NameSettings::default()
        };
        expect.assert_eq(&override_resolv_conf(
            "search example.com\nnameserver 192.0.2.1\noptions ndots:1\n",
            &names,
        ));
    }

    #[test]
    fn dns_settings_override_host_resolv_conf() {
        check(
            &["192.0.2.7"],
            &[],
            expect![[r#"
            search example.com
            options ndots:1
            nameserver 192.0.2.7
        "#]],
        );
        check(
            &[],
            &["a.test", "b.test"],
            expect![[r#"
            nameserver 192.0.2.1
            options ndots:1
            search a.test b.test
        "#]],
        );
        check(
            &[],
            &["."],
            expect![[r#"
            nameserver 192.0.2.1
            options ndots:1
        "#]],
        );
    }
}
