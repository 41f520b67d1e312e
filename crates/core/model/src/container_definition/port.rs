use alloc::string::String;
use core::fmt;

use crate::resource::Protocol;
use crate::status::wire_enum;

/// A port to publish, or a range of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PortMapping {
    /// Port inside the container; 0 where a range is given.
    pub container_port: u16,
    /// Range of container ports, published on the same number of consecutive dynamic host ports.
    pub container_port_range: Option<PortRange>,
    /// Port on the host; 0 requests a dynamic port.
    pub host_port: u16,
    /// Transport protocol.
    pub protocol: Protocol,
    /// Name of the mapping; may be empty.
    pub name: String,
    /// Application protocol.
    pub application_protocol: Option<ApplicationProtocol>,
}

impl PortMapping {
    /// Returns the first container port and the number of consecutive ports.
    #[must_use]
    pub fn container_span(&self) -> (u16, u16) {
        match self.container_port_range {
            Some(range) => (range.first, range.count()),
            None => (self.container_port, 1),
        }
    }
}

/// An inclusive range of ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortRange {
    /// First port.
    pub first: u16,
    /// Last port; greater than `first`.
    pub last: u16,
}

impl PortRange {
    /// Returns the number of ports.
    #[must_use]
    pub const fn count(self) -> u16 {
        self.last.saturating_sub(self.first).saturating_add(1)
    }

    /// Parses `first-last`, returning `None` for anything else.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (first, last) = text.split_once('-')?;
        let number = |text: &str| text.parse::<u16>().ok().filter(|number| *number > 0);
        let range = Self { first: number(first)?, last: number(last)? };
        (range.first < range.last).then_some(range)
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

wire_enum!(
    /// The application protocol of a port.
    ApplicationProtocol {
        /// HTTP/1.
        Http = "http",
        /// HTTP/2.
        Http2 = "http2",
        /// gRPC.
        Grpc = "grpc",
    }
);
