//! Divides the process's open file limit between a master's ports and its internal use.

use crate::acceptor::Clients;
use rustix::process::{Resource, getrlimit};

/// Cap applied when the limit is higher or unlimited.
const OPEN_FILES_MAX: usize = 1 << 20;

/// Maximum number of open connections of each kind on a master. Each port has its own share, so a flood on
/// one does not affect the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionBudget {
    /// Inbound connections on the Raft port.
    pub raft: usize,
    /// Inbound connections on the AWS port.
    pub web: usize,
    /// Inbound connections on the gRPC port.
    pub grpc: usize,
    /// Outbound connections that relay streams to other masters.
    pub relays: usize,
}

impl ConnectionBudget {
    /// Returns the budget for the current soft `RLIMIT_NOFILE`.
    #[must_use]
    pub fn for_process() -> Self {
        let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
        Self::from_limit(limit.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX))
    }

    fn from_limit(open_files: usize) -> Self {
        // Reserved for the log, snapshots, the archive, backups and connections to other masters.
        let reserve = (open_files / 8).max(256).min(open_files / 2);
        let usable = open_files - reserve;
        let raft = (usable / 8).min(512);
        let web = (usable / 4).min(4096);
        let relays = (usable / 8).min(2048);
        Self { raft, web, grpc: usable - raft - web - relays, relays }
    }

    pub(crate) const fn for_port(self, clients: Clients) -> usize {
        match clients {
            Clients::Only(_) => self.raft,
            Clients::Web => self.web,
            Clients::Any => self.grpc,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_a_reserve_for_files() {
        assert_eq!(
            ConnectionBudget::from_limit(1024),
            ConnectionBudget { raft: 96, web: 192, grpc: 384, relays: 96 }
        );
        let large = ConnectionBudget { raft: 512, web: 4096, grpc: 50_688, relays: 2048 };
        assert_eq!(ConnectionBudget::from_limit(65_536), large);
    }
}
