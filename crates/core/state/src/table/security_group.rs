//! Security groups by ID. The default group always exists.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::security_group::Direction;
use barque_model::{SecurityGroup, SecurityGroupId, SecurityGroupRule};

/// All security groups. Clones share the map until one of them changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SecurityGroups(Arc<BTreeMap<SecurityGroupId, Arc<SecurityGroup>>>);

impl Default for SecurityGroups {
    fn default() -> Self {
        let initial = SecurityGroup::initial();
        Self(Arc::new(BTreeMap::from([(initial.id, Arc::new(initial))])))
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
        Arc::make_mut(&mut self.0).insert(group.id, group);
    }

    pub(crate) fn remove(&mut self, id: SecurityGroupId) {
        Arc::make_mut(&mut self.0).remove(&id);
    }

    /// Returns all groups except an unmodified default group.
    pub(crate) fn non_initial(&self) -> Vec<Arc<SecurityGroup>> {
        let initial = SecurityGroup::initial();
        self.iter().filter(|group| ***group != initial).cloned().collect()
    }

    /// Returns whether these groups together restrict any traffic.
    pub(crate) fn restrict_traffic(&self, groups: &[SecurityGroupId]) -> bool {
        let is_open = |direction| {
            let allow_all = SecurityGroupRule::allow_all(direction);
            groups.iter().filter_map(|id| self.get(*id)).any(|group| group.rules.contains(&allow_all))
        };
        !(is_open(Direction::Ingress) && is_open(Direction::Egress))
    }
}
