//! Computes and applies the differences between configurations.

use crate::{ProxyConfig, ProxyUpdate, TargetChanges};
use std::collections::BTreeMap;

impl ProxyConfig {
    /// Returns the update that replaces any configuration with this one.
    #[must_use]
    pub fn snapshot(&self) -> ProxyUpdate {
        ProxyUpdate { is_snapshot: true, changed: Some(self.clone()), ..ProxyUpdate::default() }
    }

    /// Returns the update that turns this configuration into `next`.
    #[must_use]
    pub fn diff(&self, next: &Self) -> ProxyUpdate {
        let mut target_groups = BTreeMap::new();
        let mut target_changes = BTreeMap::new();
        for (id, group) in &next.target_groups {
            match self.target_groups.get(id).filter(|old| old.settings == group.settings) {
                Some(old) if old.targets == group.targets => {}
                Some(old) => {
                    let changed = changed(&old.targets, &group.targets);
                    let removed = removed(&old.targets, &group.targets);
                    target_changes.insert(id.clone(), TargetChanges { changed, removed });
                }
                None => {
                    target_groups.insert(id.clone(), group.clone());
                }
            }
        }
        ProxyUpdate {
            is_snapshot: false,
            changed: Some(Self {
                index: next.index,
                nodes: changed(&self.nodes, &next.nodes),
                target_groups,
                certificates: changed(&self.certificates, &next.certificates),
            }),
            removed_nodes: removed(&self.nodes, &next.nodes),
            removed_target_groups: removed(&self.target_groups, &next.target_groups),
            removed_certificates: removed(&self.certificates, &next.certificates),
            target_changes,
        }
    }

    /// Applies an update that was computed from this configuration, or a snapshot.
    pub fn apply(&mut self, update: ProxyUpdate) {
        if update.is_snapshot {
            *self = Self::default();
        }
        remove(&mut self.nodes, &update.removed_nodes);
        remove(&mut self.target_groups, &update.removed_target_groups);
        remove(&mut self.certificates, &update.removed_certificates);
        if let Some(changed) = update.changed {
            self.index = changed.index;
            self.nodes.extend(changed.nodes);
            self.target_groups.extend(changed.target_groups);
            self.certificates.extend(changed.certificates);
        }
        for (id, changes) in update.target_changes {
            if let Some(group) = self.target_groups.get_mut(&id) {
                remove(&mut group.targets, &changes.removed);
                group.targets.extend(changes.changed);
            }
        }
    }
}

impl ProxyUpdate {
    /// Returns the index of the configuration that the update produces.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.changed.as_ref().map_or(0, |changed| changed.index)
    }

    /// Returns whether the update changes nothing but the index.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let is_empty = |changed: &ProxyConfig| {
            changed.nodes.is_empty() && changed.target_groups.is_empty() && changed.certificates.is_empty()
        };
        !self.is_snapshot
            && self.changed.as_ref().is_none_or(is_empty)
            && self.removed_nodes.is_empty()
            && self.removed_target_groups.is_empty()
            && self.removed_certificates.is_empty()
            && self.target_changes.is_empty()
    }
}

fn changed<T: Clone + PartialEq>(
    old: &BTreeMap<String, T>,
    new: &BTreeMap<String, T>,
) -> BTreeMap<String, T> {
    new.iter()
        .filter(|(id, value)| old.get(*id) != Some(value))
        .map(|(id, value)| (id.clone(), value.clone()))
        .collect()
}

fn removed<T>(old: &BTreeMap<String, T>, new: &BTreeMap<String, T>) -> Vec<String> {
    old.keys().filter(|id| !new.contains_key(*id)).cloned().collect()
}

fn remove<T>(map: &mut BTreeMap<String, T>, ids: &[String]) {
    for id in ids {
        map.remove(id);
    }
}

#[cfg(test)]
mod tests {
    use crate::{Certificate, GroupSettings, Node, ProxyConfig, Target, TargetGroup};
    use prost::Message as _;

    fn config(index: u64, id: &str, ports: std::ops::Range<u32>, slow_start_s: u32) -> ProxyConfig {
        let targets = ports.map(|port| (port.to_string(), Target { port, ..Target::default() })).collect();
        let settings = Some(GroupSettings { slow_start_s, ..GroupSettings::default() });
        ProxyConfig {
            index,
            nodes: [(id.to_owned(), Node::default())].into(),
            target_groups: [(id.to_owned(), TargetGroup { settings, targets })].into(),
            certificates: [(id.to_owned(), Certificate::default())].into(),
        }
    }

    #[test]
    fn a_diff_turns_any_configuration_into_any_other() {
        let all = [
            config(1, "a", 0..3, 0),
            config(2, "a", 1..5, 0),
            config(3, "a", 1..2, 30),
            config(4, "b", 0..3, 0),
        ];
        for (old, new) in all.iter().flat_map(|old| all.iter().map(move |new| (old, new))) {
            assert_eq!(old.diff(new).is_empty(), old == new);
            for update in [old.diff(new), new.snapshot()] {
                let mut patched = old.clone();
                patched.apply(update);
                assert_eq!(&patched, new);
            }
        }
    }

    #[test]
    fn replacing_one_of_a_thousand_targets_is_a_small_update() {
        assert!(config(1, "a", 0..1000, 0).diff(&config(2, "a", 1..1001, 0)).encoded_len() < 50);
    }
}
