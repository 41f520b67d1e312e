//! Security groups by id. The one of tasks that name none is always there.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::security_group::{Direction, groups_of};
use barque_model::{NetworkConfiguration, SecurityGroup, SecurityGroupId, SecurityGroupRule};

/// All security groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SecurityGroups(BTreeMap<SecurityGroupId, Arc<SecurityGroup>>);

impl Default for SecurityGroups {
    fn default() -> Self {
        let initial = SecurityGroup::initial();
        Self(BTreeMap::from([(initial.id, Arc::new(initial))]))
    }
}

impl SecurityGroups {
    pub(crate) fn get(&self, id: SecurityGroupId) -> Option<&Arc<SecurityGroup>> {
        self.0.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<SecurityGroup>> {
        self.0.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn put(&mut self, group: Arc<SecurityGroup>) {
        self.0.insert(group.id, group);
    }

    pub(crate) fn remove(&mut self, id: SecurityGroupId) {
        self.0.remove(&id);
    }

    /// Those that are not as every state begins with them.
    pub(crate) fn changed(&self) -> Vec<Arc<SecurityGroup>> {
        let initial = SecurityGroup::initial();
        self.iter().filter(|group| ***group != initial).cloned().collect()
    }

    /// Whether there is anything that tasks with this configuration may not do.
    pub(crate) fn are_closed(&self, network: Option<&NetworkConfiguration>) -> bool {
        let groups = groups_of(network);
        let is_open = |direction| {
            let everything = SecurityGroupRule::everything(direction);
            groups.iter().filter_map(|id| self.get(*id)).any(|group| group.rules.contains(&everything))
        };
        !(is_open(Direction::Ingress) && is_open(Direction::Egress))
    }
}
