//! Whether `FARGATE` tasks run on the [pool](barque_model::fargate). The presence of one row of the resource store
//! decides it.

use crate::event::Event;
use crate::state::State;
use alloc::borrow::Cow;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::{ClusterName, ContainerInstance, LaunchType, fargate};
use barque_store::{BASE_LEVEL, Commit, Key, Row, Write};

const KIND: &str = "ecs:fargate-pool";

fn key() -> Key {
    Key::new(KIND, "enabled")
}

impl State {
    /// Returns whether tasks of this launch type are placed on the Fargate pool.
    #[must_use]
    pub fn uses_pool(&self, launch_type: LaunchType) -> bool {
        launch_type == LaunchType::Fargate && self.store().get(&key()).is_some()
    }

    /// Like [`State::uses_pool`], for tasks that may have persistent volumes. Those always use the pool, because a
    /// dedicated machine is deleted with its task.
    #[must_use]
    pub fn uses_pool_with(&self, launch_type: LaunchType, has_volumes: bool) -> bool {
        self.uses_pool(launch_type) || (has_volumes && launch_type == LaunchType::Fargate)
    }

    /// Returns the name under which the instances for a cluster's tasks are indexed: that of the cluster, or
    /// [`fargate::pool`].
    #[must_use]
    pub fn hosts_for<'a>(&self, cluster: &'a ClusterName, launch_type: LaunchType) -> Cow<'a, ClusterName> {
        if self.uses_pool(launch_type) { Cow::Owned(fargate::pool()) } else { Cow::Borrowed(cluster) }
    }

    /// Returns the commit that places new `FARGATE` tasks on the pool, or else on machines of their own.
    #[must_use]
    pub fn set_fargate_pool(is_enabled: bool) -> Commit {
        let write = if is_enabled {
            Write::Put { row: Arc::new(Row::new(key(), Vec::new())), quota: 1 }
        } else {
            Write::Delete(key())
        };
        Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] }
    }
}

impl Event {
    /// Returns whether the event enabled or disabled the Fargate pool.
    #[must_use]
    pub fn is_fargate_pool_change(&self) -> bool {
        matches!(self, Self::ResourceChanged(key) if key.kind == KIND)
    }
}

/// Returns the names under which an instance is indexed: its cluster, and the pool if it belongs to that.
pub fn host_sets(instance: &ContainerInstance) -> impl Iterator<Item = Cow<'_, ClusterName>> {
    let pool = instance.is_in_fargate_pool().then(|| Cow::Owned(fargate::pool()));
    [Cow::Borrowed(&instance.cluster)].into_iter().chain(pool)
}
