//! The grants of hosts. Each is a row of the resource store, whose ID is that of the instance.

use crate::state::State;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::{Grant, InstanceId, Timestamp};
use barque_store::{BASE_LEVEL, Commit, IndexEntry, Key, Row, Selector, Write};

const KIND: &str = "ecs:instance-grant";
const CLUSTER_INDEX: &str = "cluster";

/// Maximum number of a cluster's grants whose hosts have not registered. A join token can be used any number of
/// times, so a further grant replaces the oldest of these.
const UNREGISTERED_MAX: usize = 1000;

/// How long a host has to register. Otherwise a token's holder could keep spare identities for after a deregistration.
const UNREGISTERED_LIFETIME_MS: u64 = 60 * 60 * 1000;

pub(crate) fn key(instance: InstanceId) -> Key {
    Key::new(KIND, instance.to_string())
}

impl State {
    /// Returns the grant of an instance. There is none once the instance has been deregistered, or if it has not
    /// registered in time.
    #[must_use]
    pub fn grant(&self, instance: InstanceId) -> Option<Grant> {
        let body = &self.store().get(&key(instance))?.row.body;
        let (granted_at_ms, grant) = core::str::from_utf8(body).ok()?.split_once(' ')?;

        let age_ms = self.now().0.saturating_sub(granted_at_ms.parse().ok()?);
        grant.parse().ok().filter(|_| age_ms < UNREGISTERED_LIFETIME_MS || self.is_registered(instance))
    }

    fn is_registered(&self, instance: InstanceId) -> bool {
        self.instance(instance).is_some()
    }

    /// Returns a commit that changes nothing, and that is rejected if the grant of `instance` has changed.
    #[must_use]
    pub fn require_grant(&self, instance: InstanceId) -> Commit {
        let conditions = vec![self.store().condition(Selector::Key(key(instance)))];
        Commit { level: BASE_LEVEL, conditions, writes: Vec::new() }
    }

    /// Returns the commit that sets the grant of `instance` at the time `now`.
    #[must_use]
    pub fn put_grant(&self, instance: InstanceId, grant: &Grant, now: Timestamp) -> Commit {
        let cluster = grant.cluster.to_string();
        let indexes = vec![IndexEntry::new(CLUSTER_INDEX, &cluster)];
        let row = Row { indexes, ..Row::new(key(instance), format!("{} {grant}", now.0).into_bytes()) };

        let selector = Selector::Index { kind: KIND.into(), name: CLUSTER_INDEX.into(), value: cluster };
        let is_registered = |key: &Key| key.id.parse().is_ok_and(|id| self.is_registered(id));
        let mut unregistered: Vec<_> =
            self.store().select(&selector, None).filter(|found| !is_registered(&found.row.key)).collect();
        unregistered.sort_by_key(|found| found.version);

        let excess = unregistered.len().saturating_sub(UNREGISTERED_MAX - 1);
        let deletes = unregistered.iter().take(excess).map(|found| Write::Delete(found.row.key.clone()));
        let writes = deletes.chain([Write::Put { row: Arc::new(row), quota: u32::MAX }]).collect();
        Commit { writes, ..self.require_grant(instance) }
    }
}
