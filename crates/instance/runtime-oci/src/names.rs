//! Names that a container finds beside those of its network: written into the files that the network has left it.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::Ipv4Addr;

use barque_runtime::{ContainerId, ContainerSpec, NameSettings, resolv_conf};

use super::error::CreateError;
use super::layout::{ContainerDir, ContainerRecord};

/// Another container that is found by name.
#[derive(Debug, Clone)]
pub(super) struct Linked {
    alias: String,
    record: ContainerRecord,
    ip: Ipv4Addr,
}

/// The containers that one is linked to.
///
/// # Errors
/// In words: which one has no address.
pub(super) fn linked(
    spec: &ContainerSpec,
    record_of: impl Fn(&ContainerId) -> Option<ContainerRecord>,
) -> Result<Vec<Linked>, CreateError> {
    let find = |link: &barque_runtime::Link| {
        let other = ContainerId { task: spec.id.task.clone(), name: link.container.clone() };
        let record = record_of(&other);
        let ip = record.as_ref().and_then(|record| record.ip);
        let (record, ip) =
            record.zip(ip).ok_or_else(|| CreateError::LinkWithoutAddress(link.container.clone()))?;
        Ok(Linked { alias: link.alias.clone(), record, ip })
    };
    spec.names.links.iter().map(find).collect()
}

/// Puts names and servers into a container's `/etc/hosts` and `/etc/resolv.conf`. One that `asks_agent` asks there first, unless
/// it names servers of its own.
pub(super) fn write(
    dir: &ContainerDir,
    names: &NameSettings,
    linked: &[Linked],
    asks_agent: bool,
) -> io::Result<()> {
    let mut hosts = fs::read_to_string(dir.etc("hosts"))?;
    for link in linked {
        let own = [link.alias.as_str(), &link.record.name, &link.record.runtime_id[..12]];
        let distinct: BTreeSet<&str> = own.into_iter().collect();
        let names: Vec<&str> = distinct.into_iter().collect();
        hosts.push_str(&format!("{}\t{}\n", link.ip, names.join(" ")));
    }
    for (name, address) in &names.extra_hosts {
        hosts.push_str(&format!("{address}\t{name}\n"));
    }
    fs::write(dir.etc("hosts"), hosts)?;
    let resolv = fs::read_to_string(dir.etc("resolv.conf"))?;
    let resolv = resolver(&resolv, names);
    let is_changed = asks_agent && names.dns_servers.is_empty();
    fs::write(dir.etc("resolv.conf"), if is_changed { resolv_conf::ask_agent(&resolv) } else { resolv })
}

/// The machine's resolver with servers and domains replaced where others are given.
fn resolver(machine: &str, names: &NameSettings) -> String {
    let is_replaced = |line: &&str| match line.split_whitespace().next() {
        Some("nameserver") => !names.dns_servers.is_empty(),
        Some("search" | "domain") => !names.dns_search_domains.is_empty(),
        _ => false,
    };
    let mut lines: Vec<String> =
        machine.lines().filter(|line| !is_replaced(line)).map(str::to_owned).collect();
    lines.extend(names.dns_servers.iter().map(|server| format!("nameserver {server}")));
    // A dot alone asks for none, as with Docker.
    let domains: Vec<&str> =
        names.dns_search_domains.iter().map(String::as_str).filter(|domain| *domain != ".").collect();
    if !domains.is_empty() {
        lines.push(format!("search {}", domains.join(" ")));
    }
    lines.into_iter().map(|line| line + "\n").collect()
}

/// Variables that tell of linked containers as Docker does: `DB_PORT_5432_TCP_ADDR` and its like.
pub(super) fn variables(own_name: &str, linked: &[Linked]) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    for link in linked {
        let prefix = link.alias.to_ascii_uppercase().replace('-', "_");
        variables.push((format!("{prefix}_NAME"), format!("/{own_name}/{}", link.alias)));
        let protocol = |udp: bool| if udp { "udp" } else { "tcp" };
        let mut ports: Vec<(u16, &str)> =
            link.record.ports.iter().map(|port| (port.container_port, protocol(port.udp))).collect();
        ports.sort_unstable();
        ports.dedup();
        for (at, (port, protocol)) in ports.into_iter().enumerate() {
            let address = format!("{protocol}://{}:{port}", link.ip);
            if at == 0 {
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
        expect.assert_eq(&resolver("search example.com\nnameserver 192.0.2.1\noptions ndots:1\n", &names));
    }

    #[test]
    fn what_is_given_replaces_what_the_machine_has() {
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
