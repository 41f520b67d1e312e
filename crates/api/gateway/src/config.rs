//! The configuration of an endpoint.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use barque_context::MasterContext;

use crate::clock::Clock;
use crate::credentials::Credentials;
use crate::limits::Limits;

/// What an endpoint shares with its services.
pub struct Config {
    /// The master, which determines the region and the account.
    pub master: MasterContext,
    /// The source of access keys.
    pub credentials: Arc<dyn Credentials>,
    /// The resource limits.
    pub limits: Limits,
    /// The time at which signatures and tickets are checked.
    pub clock: Clock,
}

impl Config {
    /// Creates a configuration with the default limits and the wall clock of `master`.
    #[must_use]
    pub fn new(master: MasterContext, credentials: Arc<dyn Credentials>) -> Self {
        let replica = master.replica().clone();
        let clock = move || SystemTime::UNIX_EPOCH + Duration::from_millis(replica.wall_clock().0);

        Self { master, credentials, limits: Limits::default(), clock: Arc::new(clock) }
    }
}
