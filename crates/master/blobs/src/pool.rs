//! Idle connections to the other masters. Without them, TLS handshakes dominate the cost of small writes.
//!
//! A connection carries one write at a time, so a slow write cannot block another.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::Channel;

/// Age at which a connection is no longer reused. Renewed certificates and changed DNS records therefore take
/// effect soon. The limit is below the gRPC server's keepalive timeout, so a network partition cannot leave a
/// connection here that the server has abandoned.
const AGE_MAX: Duration = Duration::from_secs(15);
/// Maximum number of idle connections to all masters together.
const IDLE_MAX: usize = 32;

/// The node ID and gRPC address of a master.
pub(crate) type Target = (u64, String);

#[derive(Debug)]
pub(crate) struct Connection {
    target: Target,
    opened_at: Instant,
    pub(crate) channel: Channel,
}

impl Connection {
    pub(crate) fn new(target: Target, channel: Channel) -> Self {
        Self { target, opened_at: Instant::now(), channel }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Pool {
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    /// Removes and returns an idle connection to `target`.
    pub(crate) fn take(&self, target: &Target) -> Option<Connection> {
        let mut idle = self.idle.lock();
        let position =
            idle.iter().rposition(|it| it.target == *target && it.opened_at.elapsed() < AGE_MAX)?;
        Some(idle.remove(position))
    }

    /// Adds a connection whose write has succeeded, or closes it if the pool is full.
    pub(crate) fn put(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_MAX {
            idle.push(connection);
        }
    }

    /// Closes the connections that are too old, or whose target is not a member.
    pub(crate) fn prune(&self, is_member: impl Fn(&Target) -> bool) {
        self.idle.lock().retain(|it| it.opened_at.elapsed() < AGE_MAX && is_member(&it.target));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::transport::Endpoint;

    fn target(id: u64, address: &str) -> Target {
        (id, address.to_owned())
    }

    fn pool_of(targets: &[Target]) -> Pool {
        let pool = Pool::default();
        for target in targets {
            pool.put(Connection::new(target.clone(), Endpoint::from_static("http://unused").connect_lazy()));
        }
        pool
    }

    #[tokio::test]
    async fn connection_is_exclusive_and_bound_to_node_and_address() {
        let pool = pool_of(&[target(1, "a")]);
        assert!(pool.take(&target(1, "b")).is_none() && pool.take(&target(2, "a")).is_none());
        assert!(pool.take(&target(1, "a")).is_some());
        assert!(pool.take(&target(1, "a")).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn reuse_does_not_extend_age_limit() {
        let pool = pool_of(&[target(1, "a")]);
        tokio::time::advance(AGE_MAX / 2).await;
        pool.put(pool.take(&target(1, "a")).unwrap());
        tokio::time::advance(AGE_MAX / 2).await;
        assert!(pool.take(&target(1, "a")).is_none());
        pool.prune(|_| true);
        assert!(pool.idle.lock().is_empty());
    }

    #[tokio::test]
    async fn is_bounded_and_closes_connections_to_removed_masters() {
        let pool = pool_of(&(0..100).map(|id| target(id, "a")).collect::<Vec<_>>());
        assert_eq!(pool.idle.lock().len(), IDLE_MAX);
        pool.prune(|(id, _)| *id < 2);
        assert_eq!(pool.idle.lock().len(), 2);
    }
}
