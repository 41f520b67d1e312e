//! Parses and rewrites `/etc/resolv.conf`.

use std::fs;
use std::net::IpAddr;

use crate::DNS_ADDR;

/// Maximum number of name servers that resolvers use. Any further entries are ignored.
const SERVERS_MAX: usize = 3;

/// Returns the host's `resolv.conf` without the name servers that are unreachable from a container.
#[must_use]
pub fn for_containers() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    // systemd-resolved advertises a loopback stub, and lists its upstream servers in the second file.
    let resolv = read("/etc/resolv.conf");
    let upstream = read("/run/systemd/resolve/resolv.conf");
    remove_loopback_servers(if has_reachable(&resolv) || upstream.is_empty() { &resolv } else { &upstream })
}

/// Makes the agent the first name server, with the existing ones as fallbacks.
#[must_use]
pub fn prepend_agent(resolv: &str) -> String {
    let mut lines = vec![format!("nameserver {}", DNS_ADDR.ip())];
    for line in resolv.lines() {
        let servers = lines.iter().filter(|line| line.starts_with("nameserver")).count();
        if server(line).is_some_and(|server| server == *DNS_ADDR.ip() || servers == SERVERS_MAX) {
            continue;
        }
        let mut words = line.split_whitespace();
        if words.next() == Some("options") {
            // Drop `rotate`, because the fallback servers would return NXDOMAIN for names that only the agent
            // resolves.
            let kept: Vec<&str> = words.filter(|word| *word != "rotate").collect();
            lines.extend((!kept.is_empty()).then(|| format!("options {}", kept.join(" "))));
        } else {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n") + "\n"
}

/// Returns the name servers in a `resolv.conf`.
#[must_use]
pub fn servers(resolv: &str) -> Vec<IpAddr> {
    resolv.lines().filter_map(server).take(SERVERS_MAX).collect()
}

/// Returns the search domains in a `resolv.conf`.
#[must_use]
pub fn search_domains(resolv: &str) -> Vec<&str> {
    let lines = resolv.lines().map(str::split_whitespace);
    let mut domains = lines.filter_map(|mut words| (words.next() == Some("search")).then(|| words.collect()));
    // The last `search` line wins.
    domains.next_back().unwrap_or_default()
}

/// Overrides the search domains, unless `domains` is empty. As in Docker, a single dot means none.
#[must_use]
pub fn with_search_domains(resolv: &str, domains: &[String]) -> String {
    let is_kept = |line: &&str| {
        domains.is_empty() || !matches!(line.split_whitespace().next(), Some("search" | "domain"))
    };
    let mut lines: Vec<String> = resolv.lines().filter(is_kept).map(str::to_owned).collect();
    let domains: Vec<&str> = domains.iter().map(String::as_str).filter(|domain| *domain != ".").collect();
    lines.extend((!domains.is_empty()).then(|| format!("search {}", domains.join(" "))));
    lines.into_iter().map(|line| line + "\n").collect()
}

/// Removes loopback name servers, which only the host can reach.
fn remove_loopback_servers(resolv: &str) -> String {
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
    // A link-local address may be followed by `%interface`.
    (words.next()? == "nameserver").then_some(words.next()?.split('%').next()?.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prepends_agent_and_removes_rotate() {
        let original = "# made by hand\nsearch example.com\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n\
                       nameserver 192.0.2.3\noptions rotate ndots:2\n";
        let rewritten = "nameserver 169.254.170.2\n# made by hand\nsearch example.com\nnameserver 192.0.2.1\n\
                    nameserver 192.0.2.2\noptions ndots:2\n";
        assert_eq!(prepend_agent(original), rewritten);
        assert_eq!(prepend_agent(rewritten), rewritten, "the rewrite is idempotent");
        assert_eq!(prepend_agent("options rotate\n"), "nameserver 169.254.170.2\n");
    }

    #[test]
    fn removes_loopback_name_servers() {
        let resolv = "search example.com\nnameserver 127.0.0.53\nnameserver 192.0.2.1\nnameserver ::1\n";
        assert_eq!(remove_loopback_servers(resolv), "search example.com\nnameserver 192.0.2.1\n");
        assert!(has_reachable(resolv));
        assert!(!has_reachable("nameserver 127.0.0.53\n"));
    }

    #[test]
    fn parses_servers_and_search_domains() {
        let resolv = "nameserver 192.0.2.1\n nameserver\tfe80::1%eth0\n#nameserver 192.0.2.9\nnameserver x\n";
        assert_eq!(servers(resolv), ["192.0.2.1".parse::<IpAddr>().unwrap(), "fe80::1".parse().unwrap()]);
        assert_eq!(search_domains("search a\nsearch b.test  c.test\n"), ["b.test", "c.test"]);
    }
}
