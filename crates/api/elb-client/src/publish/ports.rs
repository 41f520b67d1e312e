//! The ports of a published service.

use std::str::FromStr;

/// `PORT[:CONTAINER_PORT][/tcp]`. Without a container port, both ports are the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ports {
    /// The port to which clients connect.
    pub listener: u16,
    /// The port to which the load balancer forwards.
    pub container: u16,
    /// Whether the load balancer forwards any TCP connection rather than HTTP.
    pub is_tcp: bool,
}

/// A text does not have the form of [`Ports`].
#[derive(Debug, thiserror::Error)]
#[error("expected two ports, such as 80:8080 or 5432:5432/tcp")]
pub struct InvalidPorts;

impl FromStr for Ports {
    type Err = InvalidPorts;

    fn from_str(value: &str) -> Result<Self, InvalidPorts> {
        let (ports, is_tcp) = value.strip_suffix("/tcp").map_or((value, false), |ports| (ports, true));
        let (listener, container) = ports.split_once(':').unwrap_or((ports, ports));
        match (listener.parse(), container.parse()) {
            (Ok(listener @ 1..), Ok(container @ 1..)) => Ok(Self { listener, container, is_tcp }),
            _ => Err(InvalidPorts),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ports() {
        assert_eq!(
            Ports::from_str("80:8080").unwrap(),
            Ports { listener: 80, container: 8080, is_tcp: false }
        );
        assert_eq!(
            Ports::from_str("5432/tcp").unwrap(),
            Ports { listener: 5432, container: 5432, is_tcp: true }
        );
        for invalid in ["", "0:80", "80:", "80:65536", "53:53/udp", "1:2:3"] {
            assert!(Ports::from_str(invalid).is_err(), "{invalid}");
        }
    }
}
