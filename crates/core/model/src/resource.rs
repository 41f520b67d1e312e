//! What instances have and tasks take.

use core::fmt;

/// Amounts of CPU and memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Resources {
    /// CPU units; 1024 is one core.
    pub cpu_units: u32,
    /// MiB.
    pub memory_mib: u32,
}

impl Resources {
    /// What is left after taking `taken`; `None` if it does not fit.
    #[must_use]
    pub fn minus(self, taken: Self) -> Option<Self> {
        Some(Self {
            cpu_units: self.cpu_units.checked_sub(taken.cpu_units)?,
            memory_mib: self.memory_mib.checked_sub(taken.memory_mib)?,
        })
    }

    /// Whether `wanted` fits into this.
    #[must_use]
    pub const fn covers(self, wanted: Self) -> bool {
        self.cpu_units >= wanted.cpu_units && self.memory_mib >= wanted.memory_mib
    }

    /// Of each amount the larger one.
    #[must_use]
    pub fn most(self, other: Self) -> Self {
        Self {
            cpu_units: self.cpu_units.max(other.cpu_units),
            memory_mib: self.memory_mib.max(other.memory_mib),
        }
    }

    /// The sum, stopping at the largest number.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            cpu_units: self.cpu_units.saturating_add(other.cpu_units),
            memory_mib: self.memory_mib.saturating_add(other.memory_mib),
        }
    }
}

/// Transport protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Protocol {
    /// `tcp`.
    #[default]
    Tcp,
    /// `udp`.
    Udp,
}

impl Protocol {
    /// As on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

/// A port on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Port {
    /// Transport protocol.
    pub protocol: Protocol,
    /// 1 to 65535.
    pub number: u16,
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.protocol.as_str())
    }
}
