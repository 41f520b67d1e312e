//! Measures how evenly the tasks of a service are distributed.

use crate::message;
use crate::service_tasks::Member;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{InstanceId, ServiceKey};
use barque_model::placement::SpreadField;
use barque_model::{ContainerInstance, PlacementStrategy, Service};
use barque_state::State;

/// The task counts of a service by zone and instance.
#[derive(Debug, Clone)]
pub(super) struct Spread<'a> {
    /// All zones in which the service may run tasks or currently does.
    zones: BTreeMap<&'a str, Zone>,
    /// Whether the placement strategy spreads tasks across the instances of a zone.
    over_instances: bool,
}

#[derive(Debug, Clone, Default)]
struct Zone {
    /// Number of instances that accept tasks.
    open_instances: u32,
    tasks: u32,
    /// Task count of each instance that has any. Empty unless the service spreads across instances.
    tasks_by_instance: BTreeMap<InstanceId, u32>,
}

impl Zone {
    /// Returns whether an instance has at least two more tasks than another that accepts tasks.
    fn is_uneven(&self) -> bool {
        let max = self.tasks_by_instance.values().copied().max().unwrap_or_default();
        let near_max = self.tasks_by_instance.values().filter(|tasks| **tasks + 1 >= max);
        max > 1 && crate::service_tasks::count(near_max) < self.open_instances
    }
}

impl<'a> Spread<'a> {
    pub(super) fn of<'m>(
        state: &'a State,
        service: &Service,
        members: impl Iterator<Item = &'m Member<'a>>,
    ) -> Self
    where
        'a: 'm,
    {
        let zones = state
            .available_zones_of(service)
            .map(|(name, open_instances)| (name, Zone { open_instances, ..Zone::default() }))
            .collect();
        let second = service.placement_strategy.get(1);
        let over_instances = service.placement_strategy.is_empty()
            || second == Some(&PlacementStrategy::Spread(SpreadField::Instance));
        let mut spread = Self { zones, over_instances };
        for instance in members.filter_map(|member| member.instance) {
            spread.add(instance);
        }
        spread
    }

    /// Counts a task on an instance.
    pub(super) fn add(&mut self, instance: &'a ContainerInstance) {
        let zone = self.zones.entry(instance.zone()).or_default();
        zone.tasks += 1;
        if self.over_instances {
            *zone.tasks_by_instance.entry(instance.id).or_default() += 1;
        }
    }

    /// Removes a task from the count of an instance that has one.
    pub(super) fn remove(&mut self, instance: &'a ContainerInstance) {
        let zone = self.zones.entry(instance.zone()).or_default();
        zone.tasks = zone.tasks.saturating_sub(1);
        if let Some(tasks) = zone.tasks_by_instance.get_mut(&instance.id) {
            *tasks = tasks.saturating_sub(1);
        }
    }

    /// Returns whether a move could improve the balance.
    pub(super) fn is_uneven(&self) -> bool {
        self.are_zones_uneven() || self.zones.values().any(Zone::is_uneven)
    }

    fn are_zones_uneven(&self) -> bool {
        let tasks = || self.zones.values().map(|zone| zone.tasks);
        let min = tasks().min().unwrap_or_default();
        let max = tasks().max().unwrap_or_default();
        max > min + 1
    }

    /// Returns where a new task may help: in any zone (`None`), then in each zone that is internally
    /// unbalanced.
    pub(super) fn uneven_scopes(&self) -> Vec<Option<&'a str>> {
        let anywhere = self.are_zones_uneven().then_some(None);
        let zones = self.zones.iter().filter(|(_, zone)| zone.is_uneven()).map(|(name, _)| Some(*name));
        anywhere.into_iter().chain(zones).collect()
    }

    /// Returns the sums of squared task counts, by zone and then by instance. Smaller is more balanced.
    /// Moving a task to a place with at least two fewer tasks reduces the value.
    pub(super) fn imbalance(&self) -> (u64, u64) {
        let square = |tasks: u32| u64::from(tasks) * u64::from(tasks);
        let hosts = self.zones.values().flat_map(|zone| zone.tasks_by_instance.values());
        (self.zones.values().map(|zone| square(zone.tasks)).sum(), hosts.map(|tasks| square(*tasks)).sum())
    }

    /// Returns each zone with its task count, ordered by name.
    pub(super) fn tasks_by_zone(&self) -> impl Iterator<Item = (&'a str, u32)> {
        self.zones.iter().map(|(name, zone)| (*name, zone.tasks))
    }

    /// Returns the zone with the fewest tasks, if the zones are unbalanced.
    pub(super) fn emptiest_zone(&self) -> Option<&'a str> {
        let zones = self.zones.iter().min_by_key(|(_, zone)| zone.tasks);
        zones.filter(|_| self.are_zones_uneven()).map(|(name, _)| *name)
    }

    /// Returns the service event that announces rebalancing.
    pub(super) fn event_message(&self, key: &ServiceKey) -> String {
        if self.are_zones_uneven() {
            return message::unbalanced(key, self.tasks_by_zone());
        }
        let zone = self.zones.iter().find(|(_, zone)| zone.is_uneven());
        message::unbalanced_within(key, zone.map_or("", |(name, _)| *name))
    }
}
