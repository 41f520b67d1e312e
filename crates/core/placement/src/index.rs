//! Indexes of a view that let a decision examine only a few instances.
//!
//! A [`Partition`] divides the instances into buckets by the value of one attribute (usually the zone), or
//! puts them all in one. For each bucket it keeps the open instances ordered by free resources and, for each
//! task group, the number of tasks and their distribution over instances. A partition is built on first use
//! and updated incrementally afterwards.

use crate::candidate::{Candidate, amount};
use crate::membership::Memberships;
use crate::order::{Item, Order};
use crate::workload::Ranks;
use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::Resources;
use barque_model::placement::BinpackField;

/// Maximum number of partitions kept. Each adds to the cost of every change; a fleet typically spreads over
/// zones, and perhaps racks or hosts.
const PARTITIONS_MAX: usize = 4;

/// The indexes of a view. Partitions are in most-recently-used order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    partitions: Vec<Partition>,
    pub(crate) ranks: Ranks,
    pub(crate) memberships: Memberships,
}

impl Index {
    /// Makes the partition by `attribute` the current one, building it if necessary.
    pub(crate) fn partition(&mut self, attribute: Option<&str>, candidates: &[Candidate]) {
        let existing = self.partitions.iter().position(|existing| existing.attribute.as_deref() == attribute);
        match existing {
            Some(position) => self.partitions[..=position].rotate_right(1),
            None => {
                let mut partition =
                    Partition { attribute: attribute.map(ToOwned::to_owned), ..Partition::default() };
                for (position, candidate) in candidates.iter().enumerate() {
                    partition.add(position, candidate);
                }
                self.partitions.insert(0, partition);
                self.partitions.truncate(PARTITIONS_MAX);
            }
        }
    }

    /// Returns the most recently requested partition.
    pub(crate) fn current(&self) -> Option<&Partition> {
        self.partitions.first()
    }

    /// Adds the instance at this position.
    pub(crate) fn add(&mut self, position: usize, candidate: &Candidate) {
        self.ranks.invalidate(position);
        self.memberships.put(position, candidate);
        for partition in &mut self.partitions {
            partition.add(position, candidate);
        }
    }

    /// Removes the instance at this position.
    pub(crate) fn remove(&mut self, position: usize, candidate: &Candidate) {
        for partition in &mut self.partitions {
            partition.remove(position, candidate);
        }
    }

    /// Updates the instance at this position from `before` to `after`.
    pub(crate) fn change(&mut self, position: usize, before: &Candidate, after: &Candidate) {
        self.ranks.invalidate(position);
        if !alloc::sync::Arc::ptr_eq(&before.instance, &after.instance) {
            self.remove(position, before);
            self.add(position, after);
            return;
        }
        if before.free != after.free {
            self.update_free(position, after, before.free);
        }
        if before.groups == after.groups {
            return;
        }
        for (group, count) in &before.groups {
            self.update_group_count(position, after, group, (count.staying, after.group(group).staying));
        }
        for (group, count) in after.groups.iter().filter(|(group, _)| !before.groups.contains_key(*group)) {
            self.update_group_count(position, after, group, (0, count.staying));
        }
    }

    /// Records one more task of a group on the instance at this position. `staying` is the group's new count.
    pub(crate) fn charge(
        &mut self,
        position: usize,
        candidate: &Candidate,
        previous_free: Resources,
        (group, staying): (&str, u32),
    ) {
        self.ranks.invalidate(position);
        self.update_free(position, candidate, previous_free);
        self.update_group_count(position, candidate, group, (staying - 1, staying));
    }

    /// Updates the free resources of an instance.
    fn update_free(&mut self, position: usize, candidate: &Candidate, previous_free: Resources) {
        if candidate.is_open() {
            for partition in &mut self.partitions {
                partition.remove_from_orders(position, previous_free);
                partition.insert_into_orders(position, candidate.free);
            }
        }
    }

    /// Updates the number of a group's non-stopping tasks on an instance, given the old and the new count.
    fn update_group_count(
        &mut self,
        position: usize,
        candidate: &Candidate,
        group: &str,
        (before_count, after_count): (u32, u32),
    ) {
        if before_count != after_count {
            for partition in &mut self.partitions {
                partition.update_group_count(
                    position,
                    group,
                    candidate.is_open(),
                    (before_count, after_count),
                );
            }
        }
    }
}

/// The instances, partitioned by an attribute.
#[derive(Debug, Clone, Default)]
pub(crate) struct Partition {
    attribute: Option<String>,
    /// The bucket for each value; an absent attribute counts as a separate value.
    bucket_by_value: BTreeMap<Option<String>, usize>,
    buckets: Vec<Bucket>,
    /// The bucket for each position in the view.
    bucket_of: Vec<usize>,
    /// Each group's tasks per bucket. Groups without tasks are removed.
    groups: BTreeMap<String, Vec<GroupCounts>>,
}

#[derive(Debug, Clone, Default)]
struct Bucket {
    by_cpu: Order,
    by_memory: Order,
    open: u32,
}

/// A group's non-stopping tasks in one bucket.
#[derive(Debug, Clone, Default)]
struct GroupCounts {
    tasks: u64,
    /// Histogram: the number of open instances with one such task, with two, and so on.
    hosts: Vec<u32>,
}

impl Partition {
    /// Returns the number of buckets, including empty ones.
    pub(crate) fn len(&self) -> usize {
        self.buckets.len()
    }

    /// Returns whether the buckets are so small that scanning all `instances` is cheaper than visiting each.
    pub(crate) fn is_fine_grained(&self, instances: usize) -> bool {
        self.len() > 1 && self.len() * 8 > instances
    }

    /// Returns the bucket of a position.
    pub(crate) fn bucket_of(&self, position: usize) -> usize {
        self.bucket_of[position]
    }

    /// Returns a bucket's open instances, ordered by the free amount of a resource.
    pub(crate) fn order(&self, bucket: usize, field: BinpackField) -> &Order {
        match field {
            BinpackField::Cpu | BinpackField::Gpu => &self.buckets[bucket].by_cpu,
            BinpackField::Memory => &self.buckets[bucket].by_memory,
        }
    }

    /// Returns `(tasks, bucket)` with a group's task count for each bucket that has open instances.
    pub(crate) fn tasks(&self, group: &str) -> Vec<(u64, usize)> {
        let tallies = self.groups.get(group);
        let tasks = |bucket: usize| {
            tallies.and_then(|tallies| tallies.get(bucket)).map_or(0, |group_counts| group_counts.tasks)
        };
        let open = self.buckets.iter().enumerate().filter(|(_, bucket)| bucket.open > 0);
        open.map(|(number, _)| (tasks(number), number)).collect()
    }

    /// Returns a group's task count in the bucket of this position.
    pub(crate) fn tasks_in_bucket_of(&self, position: usize, group: &str) -> u64 {
        let tallies = self.groups.get(group);
        tallies
            .and_then(|tallies| tallies.get(self.bucket_of(position)))
            .map_or(0, |group_counts| group_counts.tasks)
    }

    /// Returns the lowest number of a group's tasks on any open instance of the bucket.
    pub(crate) fn fewest(&self, bucket: usize, group: &str) -> u32 {
        let Some(group_counts) = self.groups.get(group).and_then(|tallies| tallies.get(bucket)) else {
            return 0;
        };
        if group_counts.hosts.iter().sum::<u32>() < self.buckets[bucket].open {
            return 0;
        }
        let fewest = group_counts.hosts.iter().position(|hosts| *hosts > 0).unwrap_or_default();
        u32::try_from(fewest + 1).unwrap_or(u32::MAX)
    }

    fn add(&mut self, position: usize, candidate: &Candidate) {
        let value = self.attribute.as_ref().and_then(|name| candidate.instance.attribute(name));
        let next = self.buckets.len();
        let bucket = *self.bucket_by_value.entry(value.map(ToOwned::to_owned)).or_insert(next);
        if bucket == next {
            self.buckets.push(Bucket::default());
        }
        if self.bucket_of.len() <= position {
            self.bucket_of.resize(position + 1, 0);
        }
        self.bucket_of[position] = bucket;
        if candidate.is_open() {
            self.buckets[bucket].open += 1;
            self.insert_into_orders(position, candidate.free);
        }
        for (group, count) in &candidate.groups {
            self.update_group_count(position, group, candidate.is_open(), (0, count.staying));
        }
    }

    fn remove(&mut self, position: usize, candidate: &Candidate) {
        for (group, count) in &candidate.groups {
            self.update_group_count(position, group, candidate.is_open(), (count.staying, 0));
        }
        if candidate.is_open() {
            let bucket = self.bucket_of(position);
            self.buckets[bucket].open -= 1;
            self.remove_from_orders(position, candidate.free);
        }
    }

    fn insert_into_orders(&mut self, position: usize, free: Resources) {
        let item_position = u32::try_from(position).unwrap_or(u32::MAX);
        let item = |field| Item { amount: amount(field, free), position: item_position, free };
        let bucket = &mut self.buckets[self.bucket_of[position]];
        bucket.by_cpu.insert(item(BinpackField::Cpu));
        bucket.by_memory.insert(item(BinpackField::Memory));
    }

    fn remove_from_orders(&mut self, position: usize, free: Resources) {
        let item_position = u32::try_from(position).unwrap_or(u32::MAX);
        let bucket = &mut self.buckets[self.bucket_of[position]];
        bucket.by_cpu.remove(amount(BinpackField::Cpu, free), item_position);
        bucket.by_memory.remove(amount(BinpackField::Memory, free), item_position);
    }

    fn update_group_count(
        &mut self,
        position: usize,
        group: &str,
        is_open: bool,
        (before_count, after_count): (u32, u32),
    ) {
        if before_count == after_count {
            return;
        }
        if !self.groups.contains_key(group) {
            self.groups.insert(group.to_owned(), Vec::new());
        }
        let Some(tallies) = self.groups.get_mut(group) else { return };
        let bucket = self.bucket_of[position];
        if tallies.len() <= bucket {
            tallies.resize(bucket + 1, GroupCounts::default());
        }
        let group_counts = &mut tallies[bucket];
        group_counts.tasks =
            (group_counts.tasks + u64::from(after_count)).saturating_sub(u64::from(before_count));
        if is_open {
            if let Some(hosts) =
                (before_count as usize).checked_sub(1).and_then(|slot| group_counts.hosts.get_mut(slot))
            {
                *hosts = hosts.saturating_sub(1);
            }
            if let Some(slot) = (after_count as usize).checked_sub(1) {
                if group_counts.hosts.len() <= slot {
                    group_counts.hosts.resize(slot + 1, 0);
                }
                group_counts.hosts[slot] += 1;
            }
        }
        if after_count == 0 && tallies.iter().all(|group_counts| group_counts.tasks == 0) {
            self.groups.remove(group);
        }
    }
}
