//! `/etc/resolv.conf`: whom programs ask for names.

use std::fs;
use std::net::IpAddr;

use crate::NAMES;

/// Servers that programs ask at most; what comes after them is not read.
const SERVERS_MAX: usize = 3;

/// The machine's own file, as far as it means something in the network of a container.
#[must_use]
pub fn of_containers() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    // systemd-resolved shows programs an address of the host's loopback; here is what is behind it.
    let (resolv, behind) = (read("/etc/resolv.conf"), read("/run/systemd/resolve/resolv.conf"));
    reachable(if has_reachable(&resolv) || behind.is_empty() { &resolv } else { &behind })
}

/// Lets programs ask the agent of their container first, and the others when it does not answer.
#[must_use]
pub fn ask_agent(resolv: &str) -> String {
    let mut lines = vec![format!("nameserver {}", NAMES.ip())];
    for line in resolv.lines() {
        let servers = lines.iter().filter(|line| line.starts_with("nameserver")).count();
        if server(line).is_some_and(|server| server == *NAMES.ip() || servers == SERVERS_MAX) {
            continue;
        }
        let mut words = line.split_whitespace();
        if words.next() == Some("options") {
            // The others do not know what the agent knows: asked in turns they would deny it.
            let kept: Vec<&str> = words.filter(|word| *word != "rotate").collect();
            lines.extend((!kept.is_empty()).then(|| format!("options {}", kept.join(" "))));
        } else {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n") + "\n"
}

/// The servers that a file names.
#[must_use]
pub fn servers(resolv: &str) -> Vec<IpAddr> {
    resolv.lines().filter_map(server).take(SERVERS_MAX).collect()
}

/// The domains that short names are looked up in.
#[must_use]
pub fn search_domains(resolv: &str) -> Vec<&str> {
    let lines = resolv.lines().map(str::split_whitespace);
    let mut domains = lines.filter_map(|mut words| (words.next() == Some("search")).then(|| words.collect()));
    // The last line counts.
    domains.next_back().unwrap_or_default()
}

/// Without the name servers that only the host itself can reach.
fn reachable(resolv: &str) -> String {
    resolv.lines().filter(|line| !is_loopback_server(line)).map(|line| format!("{line}\n")).collect()
}

fn has_reachable(resolv: &str) -> bool {
    resolv.lines().any(|line| line.trim_start().starts_with("nameserver") && !is_loopback_server(line))
}

fn is_loopback_server(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next() == Some("nameserver")
        && words.next().and_then(|ip| ip.parse::<IpAddr>().ok()).is_some_and(|ip| ip.is_loopback())
}

fn server(line: &str) -> Option<IpAddr> {
    let mut words = line.split_whitespace();
    // An interface may follow an address that counts only there.
    (words.next()? == "nameserver").then_some(words.next()?.split('%').next()?.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agent_is_asked_first_and_alone() {
        let machine = "# made by hand\nsearch example.com\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n\
                       nameserver 192.0.2.3\noptions rotate ndots:2\n";
        let asks = "nameserver 169.254.170.2\n# made by hand\nsearch example.com\nnameserver 192.0.2.1\n\
                    nameserver 192.0.2.2\noptions ndots:2\n";
        assert_eq!(ask_agent(machine), asks);
        assert_eq!(ask_agent(asks), asks, "once is enough");
        assert_eq!(ask_agent("options rotate\n"), "nameserver 169.254.170.2\n");
    }

    #[test]
    fn name_servers_of_the_hosts_loopback_are_left_out() {
        let resolv = "search example.com\nnameserver 127.0.0.53\nnameserver 192.0.2.1\nnameserver ::1\n";
        assert_eq!(reachable(resolv), "search example.com\nnameserver 192.0.2.1\n");
        assert!(has_reachable(resolv));
        assert!(!has_reachable("nameserver 127.0.0.53\n"));
    }

    #[test]
    fn servers_are_read_as_resolvers_read_them() {
        let resolv = "nameserver 192.0.2.1\n nameserver\tfe80::1%eth0\n#nameserver 192.0.2.9\nnameserver x\n";
        assert_eq!(servers(resolv), ["192.0.2.1".parse::<IpAddr>().unwrap(), "fe80::1".parse().unwrap()]);
        assert_eq!(search_domains("search a\nsearch b.test  c.test\n"), ["b.test", "c.test"]);
    }
}
