//! Whether task traffic between hosts must be encrypted. The presence of one row of the resource store decides it.

use crate::state::State;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::{ContainerInstance, attribute};
use barque_store::{BASE_LEVEL, Commit, Key, Row, Write};

/// The capability of a host that takes part in the task network.
const TASK_ENI: &str = "ecs.capability.task-eni";

pub(crate) fn key() -> Key {
    Key::new("barque:network-encryption", "enabled")
}

impl State {
    /// Returns whether hosts exchange the traffic of tasks only through WireGuard.
    #[must_use]
    pub fn is_network_encrypted(&self) -> bool {
        self.store().get(&key()).is_some()
    }

    /// Returns the instances that encryption cuts off from the task network.
    pub fn instances_without_wireguard(&self) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.instances().filter(|instance| {
            let has = |name| instance.attributes.iter().any(|attribute| attribute.name == name);
            has(TASK_ENI) && !has(attribute::WIREGUARD_KEY)
        })
    }

    /// Returns the commit that turns encryption on or off.
    #[must_use]
    pub fn set_network_encryption(is_enabled: bool) -> Commit {
        let write = if is_enabled {
            Write::Put { row: Arc::new(Row::new(key(), Vec::new())), quota: 1 }
        } else {
            Write::Delete(key())
        };
        Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] }
    }
}
