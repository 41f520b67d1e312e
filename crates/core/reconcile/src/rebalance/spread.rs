//! How evenly the tasks of a service stand.

use crate::census::Member;
use crate::message;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{InstanceId, ServiceKey};
use barque_model::placement::SpreadField;
use barque_model::{ContainerInstance, PlacementStrategy, Service};
use barque_state::State;

/// The tasks of a service by zone and instance.
#[derive(Debug, Clone)]
pub(super) struct Spread<'a> {
    /// All zones in which its tasks may be, and those where they are.
    zones: BTreeMap<&'a str, Zone>,
    /// Its strategy spreads it over the instances of a zone.
    over_instances: bool,
}

#[derive(Debug, Clone, Default)]
struct Zone {
    /// Instances that take tasks.
    open: u32,
    tasks: u32,
    /// Tasks on each instance that has any; left empty if instances do not count.
    hosts: BTreeMap<InstanceId, u32>,
}

impl Zone {
    /// Whether an instance has two tasks more than another that could take one.
    fn is_uneven(&self) -> bool {
        let most = self.hosts.values().copied().max().unwrap_or_default();
        let about_full = self.hosts.values().filter(|tasks| **tasks + 1 >= most);
        most > 1 && crate::census::count(about_full) < self.open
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
            .open_zones_of(service)
            .map(|(name, open)| (name, Zone { open, ..Zone::default() }))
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

    /// One task more on an instance.
    pub(super) fn add(&mut self, instance: &'a ContainerInstance) {
        let zone = self.zones.entry(instance.zone()).or_default();
        zone.tasks += 1;
        if self.over_instances {
            *zone.hosts.entry(instance.id).or_default() += 1;
        }
    }

    /// One task less on an instance that has one.
    pub(super) fn remove(&mut self, instance: &'a ContainerInstance) {
        let zone = self.zones.entry(instance.zone()).or_default();
        zone.tasks = zone.tasks.saturating_sub(1);
        if let Some(tasks) = zone.hosts.get_mut(&instance.id) {
            *tasks = tasks.saturating_sub(1);
        }
    }

    /// Whether a move could make it more even.
    pub(super) fn is_uneven(&self) -> bool {
        self.are_zones_uneven() || self.zones.values().any(Zone::is_uneven)
    }

    fn are_zones_uneven(&self) -> bool {
        let tasks = || self.zones.values().map(|zone| zone.tasks);
        let (least, most) = (tasks().min().unwrap_or_default(), tasks().max().unwrap_or_default());
        most > least + 1
    }

    /// Where a new task may help: anywhere (`None`), then in the zones that are uneven in themselves.
    pub(super) fn uneven_parts(&self) -> Vec<Option<&'a str>> {
        let anywhere = self.are_zones_uneven().then_some(None);
        let zones = self.zones.iter().filter(|(_, zone)| zone.is_uneven()).map(|(name, _)| Some(*name));
        anywhere.into_iter().chain(zones).collect()
    }

    /// Sums of squares, over zones before instances: the smaller the more even. A task that goes to where there are two
    /// less makes it smaller.
    pub(super) fn roughness(&self) -> (u64, u64) {
        let square = |tasks: u32| u64::from(tasks) * u64::from(tasks);
        let hosts = self.zones.values().flat_map(|zone| zone.hosts.values());
        (self.zones.values().map(|zone| square(zone.tasks)).sum(), hosts.map(|tasks| square(*tasks)).sum())
    }

    /// Zones with their tasks, in order of their names.
    pub(super) fn tasks_of_zones(&self) -> impl Iterator<Item = (&'a str, u32)> {
        self.zones.iter().map(|(name, zone)| (*name, zone.tasks))
    }

    /// The zone that lacks tasks, if zones are uneven.
    pub(super) fn emptiest(&self) -> Option<&'a str> {
        let zones = self.zones.iter().min_by_key(|(_, zone)| zone.tasks);
        zones.filter(|_| self.are_zones_uneven()).map(|(name, _)| *name)
    }

    /// What users read when moves begin.
    pub(super) fn in_words(&self, key: &ServiceKey) -> String {
        if self.are_zones_uneven() {
            return message::unbalanced(key, self.tasks_of_zones());
        }
        let zone = self.zones.iter().find(|(_, zone)| zone.is_uneven());
        message::unbalanced_within(key, zone.map_or("", |(name, _)| *name))
    }
}
