//! The checks that `barque init` and `barque join` run before they change anything.

use super::finding::{self, Finding, Severity};
use super::host::Host;
use super::{instance, master, peer, port};
use barque_daemon::agent::AgentFile;
use barque_daemon::error::Error;
use barque_daemon::server::ServerConfig;
use barque_identity::Security;
use std::io::Write;
use std::net::{IpAddr, UdpSocket};
use std::time::Duration;
use tokio::net::TcpStream;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Collects the warnings and failures of preflight checks.
#[derive(Debug, Default)]
pub struct Preflight {
    problems: Vec<Finding>,
}

impl Preflight {
    fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            if finding.severity != Severity::Ok && !self.problems.contains(&finding) {
                self.problems.push(finding);
            }
        }
    }

    /// Checks this host's address, ports, disk and clock for a master.
    pub fn master_host(&mut self, config: &ServerConfig) {
        let [raft, ..] = config.bound_addresses();
        match raft.parse().ok().and_then(|address: std::net::SocketAddr| foreign_address(address.ip())) {
            Some(finding) => self.add([finding]),
            None => self.add(master::check_host(&Host::local(), config)),
        }
    }

    /// Checks this host's kernel, container runtime, ports, disk and clock for an agent.
    pub async fn agent_host(&mut self, config: &AgentFile) {
        let host = Host::local();
        self.add(instance::check_host(&host, config).await);
        self.add(instance::check_origin(config));
        let introspection = Some(&config.introspection_addr).filter(|address| !address.is_empty());
        self.add(introspection.map(|address| port::tcp(&host, "introspection_addr", address, "agent")));
        self.add([host.time_sync()]);
        // Behind NAT, an agent's address is not one of its own.
        let foreign = config.address.and_then(|address| foreign_address(address.into()));
        self.add(foreign.map(|finding| Finding { severity: Severity::Warning, ..finding }));
    }

    /// Checks that at least one of the masters responds, and that the clocks agree.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::finish`] if any check has failed so far, because later checks need the masters.
    pub async fn masters(&mut self, addresses: &[String], security: &Security) -> Result<(), Error> {
        let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
        self.add(peer::check(&addresses, security, "the join token", 1).await.0);
        if finding::has_failure(&self.problems) { self.finish() } else { Ok(()) }
    }

    /// Checks that no firewall blocks the Raft ports at `addresses`.
    pub async fn raft_ports(&mut self, addresses: impl Iterator<Item = &str>) {
        for address in addresses {
            let cause = match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
                Ok(Ok(_)) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the connection timed out".to_owned(),
            };
            let advice =
                "allow the Raft port through the firewalls between the masters, in both directions".into();
            self.add([Finding::failure("master", format!("{address}: {cause}"), advice)]);
        }
    }

    /// Prints the warnings and failures.
    ///
    /// # Errors
    ///
    /// Returns an error if any check has failed.
    pub fn finish(&self) -> Result<(), Error> {
        let _ = write!(std::io::stderr(), "{}", finding::to_text(&self.problems));
        if finding::has_failure(&self.problems) { Err("the preflight checks failed".into()) } else { Ok(()) }
    }
}

/// Returns a failure if `address` does not belong to this host.
fn foreign_address(address: IpAddr) -> Option<Finding> {
    UdpSocket::bind((address, 0)).err()?;
    let advice = "set --address to an address that `ip address` shows".into();
    Some(Finding::failure("address", format!("{address} is not an address of this host"), advice))
}
