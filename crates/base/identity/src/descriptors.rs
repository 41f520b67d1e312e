//! Divides the process's limit on open files between a master's ports and its own needs.

use crate::acceptor::Clients;
use rustix::process::{Resource, getrlimit};

/// Stands in for an unlimited or larger limit.
const OPEN_FILES_MAX: usize = 1 << 20;

/// How many connections of each kind a master may have open. Each port has its own share, so a flood on one leaves the others alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionBudget {
    /// Accepted on the Raft port.
    pub raft: usize,
    /// Accepted on the AWS port.
    pub web: usize,
    /// Accepted on the gRPC port.
    pub grpc: usize,
    /// Opened to other masters to relay streams.
    pub relays: usize,
}

impl ConnectionBudget {
    /// The budget under the current soft `RLIMIT_NOFILE`.
    #[must_use]
    pub fn of_process() -> Self {
        let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
        Self::of(limit.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX))
    }

    fn of(open_files: usize) -> Self {
        // For the log, snapshots, the archive, backups and connections to other masters.
        let reserve = (open_files / 8).max(256).min(open_files / 2);
        let usable = open_files - reserve;
        let (raft, web, relays) = ((usable / 8).min(512), (usable / 4).min(4096), (usable / 8).min(2048));
        Self { raft, web, grpc: usable - raft - web - relays, relays }
    }

    pub(crate) const fn of_port(self, clients: Clients) -> usize {
        match clients {
            Clients::Only(_) => self.raft,
            Clients::Web => self.web,
            Clients::Everybody => self.grpc,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_a_reserve_for_files() {
        assert_eq!(
            ConnectionBudget::of(1024),
            ConnectionBudget { raft: 96, web: 192, grpc: 384, relays: 96 }
        );
        let large = ConnectionBudget { raft: 512, web: 4096, grpc: 50_688, relays: 2048 };
        assert_eq!(ConnectionBudget::of(65_536), large);
    }
}
