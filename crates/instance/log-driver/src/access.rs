//! The destinations that a task definition may choose for its logs.

use crate::error::LogDriverError;
use crate::options::invalid_value;
use crate::{fluentd, syslog};
use barque_outbound::AddressPolicy;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The destinations that a container's log driver may connect to.
#[derive(Debug, Clone, Default)]
pub struct Access {
    /// The addresses of log servers.
    pub addresses: AddressPolicy,
    /// The exact paths of Unix sockets.
    pub sockets: Vec<PathBuf>,
}

impl Access {
    /// Checks the destination in a driver's options without contacting it, so that a container can be refused before
    /// it starts. It also covers the drivers of the Docker Engine. This crate's own drivers check each connection again.
    ///
    /// # Errors
    ///
    /// Returns [`LogDriverError::Options`] with the setting that would allow the destination.
    pub async fn check(
        &self,
        driver: &str,
        options: &BTreeMap<String, String>,
    ) -> Result<(), LogDriverError> {
        let (name, default) = match driver {
            "awslogs" => ("awslogs-endpoint", None),
            "fluentd" => ("fluentd-address", Some(fluentd::DEFAULT_ADDRESS)),
            "gelf" => ("gelf-address", None),
            "splunk" => ("splunk-url", None),
            "syslog" => ("syslog-address", Some(syslog::DEFAULT_ADDRESS)),
            _ => return Ok(()),
        };
        let given = options.get(name).map(String::as_str).filter(|value| !value.is_empty());
        let Some(value) = given.or(default) else { return Ok(()) };

        let without_scheme = (driver == "fluentd").then_some(("tcp", value));
        let host = match value.split_once("://").or(without_scheme) {
            Some(("unix" | "unixgram", path)) => return self.check_socket(name, path),
            Some(("tcp" | "udp" | "tcp+tls" | "tls" | "http" | "https", location)) => host(location),
            _ => return Err(invalid_value(name, value)),
        };

        let policy = if driver == "awslogs" { self.for_signed_requests() } else { self.addresses.clone() };
        policy.check_host(host).await.map_err(|error| LogDriverError::Options(format!("{name}: {error}")))
    }

    pub(crate) fn check_socket(&self, name: &str, path: &str) -> Result<(), LogDriverError> {
        if self.sockets.iter().any(|allowed| allowed == Path::new(path)) {
            return Ok(());
        }
        Err(LogDriverError::Options(format!(
            "{name}: the socket is not allowed: use another address, or ask an operator to add its path to the \
             setting outbound_sockets"
        )))
    }

    /// Returns the servers to which a task may direct requests with the host's credentials. Anyone can have a public
    /// address, so a host that distrusts its tasks sends them only to the operator's networks.
    pub(crate) fn for_signed_requests(&self) -> AddressPolicy {
        let AddressPolicy::PublicOr(networks) = &self.addresses else { return self.addresses.clone() };
        AddressPolicy::Only(networks.clone())
    }
}

/// Returns the host in `[USER@]HOST[:PORT][/PATH]`. The Docker Engine takes an empty host to be this one.
fn host(location: &str) -> &str {
    let authority = location.split(['/', '?', '#']).next().unwrap_or_default();
    let address = authority.rsplit('@').next().unwrap_or_default();
    let host = address.rsplit_once(':').filter(|_| !address.ends_with(']')).map_or(address, |(host, _)| host);
    if host.is_empty() { "localhost" } else { host }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn checks_the_address_forms_of_the_docker_engine() {
        let addresses = AddressPolicy::PublicOr(vec!["10.1.0.0/16".parse().unwrap()]);
        let access = Access { addresses, sockets: vec!["/run/log.sock".into()] };

        for (name, value, is_allowed) in [
            ("syslog-address", "unix:///run/log.sock", true),
            ("syslog-address", "unix:///run/log.sock/../docker.sock", false),
            ("syslog-address", "UNIX:///run/docker.sock", false),
            ("syslog-address", "unix:/run/docker.sock", false),
            ("syslog-address", "tcp+tls://10.1.0.1:6514", true),
            ("syslog-address", "tcp+tls://10.2.0.1:6514", false),
            ("fluentd-address", ":24224", false),
            ("gelf-address", "udp://[::1]", false),
            ("splunk-url", "https://203.0.113.77:8088", true),
            ("splunk-url", "https://203.0.113.77@169.254.169.254/", false),
            ("awslogs-endpoint", "https://203.0.113.77", false),
            ("awslogs-endpoint", "http://10.1.0.1:4566", true),
        ] {
            let (driver, _) = name.split_once('-').unwrap();
            let result = access.check(driver, &[(name.to_owned(), value.to_owned())].into()).await;
            assert_eq!(result.is_ok(), is_allowed, "{value}: {result:?}");
        }
    }
}
