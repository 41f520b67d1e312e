use alloc::string::String;
use core::fmt;

use crate::resource::Protocol;
use crate::status::wire_enum;

/// A port to publish, or a range of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PortMapping {
    /// Port inside the container; 0 where a range is given.
    pub container_port: u16,
    /// Ports inside the container, published on as many dynamic ones in a row.
    pub container_port_range: Option<PortRange>,
    /// Port on the host; 0 asks for a dynamic one.
    pub host_port: u16,
    /// Transport protocol.
    pub protocol: Protocol,
    /// Name of the mapping; may be empty.
    pub name: String,
    /// What is spoken on it.
    pub application_protocol: Option<ApplicationProtocol>,
}

impl PortMapping {
    /// The first port inside the container, and how many there are in a row.
    #[must_use]
    pub fn row(&self) -> (u16, u16) {
        match self.container_port_range {
            Some(range) => (range.first, range.count()),
            None => (self.container_port, 1),
        }
    }
}

/// Ports in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortRange {
    /// The first.
    pub first: u16,
    /// The last, which is above the first.
    pub last: u16,
}

impl PortRange {
    /// How many there are.
    #[must_use]
    pub const fn count(self) -> u16 {
        self.last.saturating_sub(self.first).saturating_add(1)
    }

    /// Reads `first-last`. `None` for anything else.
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
    /// What is spoken on a port.
    ApplicationProtocol {
        /// HTTP/1.
        Http = "http",
        /// HTTP/2.
        Http2 = "http2",
        /// gRPC.
        Grpc = "grpc",
    }
);
