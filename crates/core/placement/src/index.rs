//! What a kept view knows beside its instances, so that a decision looks at few of them.
//!
//! A [`Partition`] divides the instances into buckets by the value of one attribute (their zone, as a rule), or leaves
//! them all in one. It knows for each bucket the open instances in the order of what is free, and for each group of
//! tasks how many are in the bucket and how they are spread over its instances. A partition is made when a request asks
//! for it first, and follows each change from then on.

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

/// Most partitions that are kept. Each costs something at every change; a fleet spreads over its zones, and perhaps over
/// its racks or hosts.
const PARTITIONS_MAX: usize = 4;

/// All partitions of a view, the one used last in front.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    partitions: Vec<Partition>,
    pub(crate) ranks: Ranks,
    pub(crate) memberships: Memberships,
}

impl Index {
    /// The partition by an attribute, made if it is not there.
    pub(crate) fn partition(&mut self, attribute: Option<&str>, candidates: &[Candidate]) {
        let known = self.partitions.iter().position(|known| known.attribute.as_deref() == attribute);
        match known {
            Some(at) => self.partitions[..=at].rotate_right(1),
            None => {
                let mut partition =
                    Partition { attribute: attribute.map(ToOwned::to_owned), ..Partition::default() };
                for (at, candidate) in candidates.iter().enumerate() {
                    partition.add(at, candidate);
                }
                self.partitions.insert(0, partition);
                self.partitions.truncate(PARTITIONS_MAX);
            }
        }
    }

    /// The partition asked for last.
    pub(crate) fn current(&self) -> Option<&Partition> {
        self.partitions.first()
    }

    /// An instance has come to this place.
    pub(crate) fn add(&mut self, at: usize, candidate: &Candidate) {
        self.ranks.forget(at);
        self.memberships.put(at, candidate);
        for partition in &mut self.partitions {
            partition.add(at, candidate);
        }
    }

    /// The instance at this place goes.
    pub(crate) fn remove(&mut self, at: usize, candidate: &Candidate) {
        for partition in &mut self.partitions {
            partition.remove(at, candidate);
        }
    }

    /// The instance at this place was `before` and is `after`.
    pub(crate) fn change(&mut self, at: usize, before: &Candidate, after: &Candidate) {
        self.ranks.forget(at);
        if !alloc::sync::Arc::ptr_eq(&before.instance, &after.instance) {
            self.remove(at, before);
            self.add(at, after);
            return;
        }
        if before.free != after.free {
            self.refill(at, after, before.free);
        }
        if before.groups == after.groups {
            return;
        }
        for (group, count) in &before.groups {
            self.regroup(at, after, group, (count.staying, after.group(group).staying));
        }
        for (group, count) in after.groups.iter().filter(|(group, _)| !before.groups.contains_key(*group)) {
            self.regroup(at, after, group, (0, count.staying));
        }
    }

    /// The instance at this place has taken one more task of a group, of which `staying` are there now.
    pub(crate) fn charge(
        &mut self,
        at: usize,
        candidate: &Candidate,
        was_free: Resources,
        (group, staying): (&str, u32),
    ) {
        self.ranks.forget(at);
        self.refill(at, candidate, was_free);
        self.regroup(at, candidate, group, (staying - 1, staying));
    }

    /// What is free on the instance has changed.
    fn refill(&mut self, at: usize, candidate: &Candidate, was_free: Resources) {
        if candidate.is_open() {
            for partition in &mut self.partitions {
                partition.withdraw(at, was_free);
                partition.offer(at, candidate.free);
            }
        }
    }

    /// Tasks of a group on the instance that stay: how many they were, and how many they are.
    fn regroup(&mut self, at: usize, candidate: &Candidate, group: &str, (was, is): (u32, u32)) {
        if was != is {
            for partition in &mut self.partitions {
                partition.regroup(at, group, candidate.is_open(), (was, is));
            }
        }
    }
}

/// The instances divided by an attribute.
#[derive(Debug, Clone, Default)]
pub(crate) struct Partition {
    attribute: Option<String>,
    /// The bucket of each value; an absent attribute is a value of its own.
    numbers: BTreeMap<Option<String>, usize>,
    buckets: Vec<Bucket>,
    /// The bucket of each place of the view.
    bucket_of: Vec<usize>,
    /// Per group, its tasks in each bucket. Groups without tasks are not kept.
    groups: BTreeMap<String, Vec<Tally>>,
}

#[derive(Debug, Clone, Default)]
struct Bucket {
    by_cpu: Order,
    by_memory: Order,
    open: u32,
}

/// The tasks of a group in a bucket that stay.
#[derive(Debug, Clone, Default)]
struct Tally {
    tasks: u64,
    /// How many open instances have one of them, two of them and so on.
    hosts: Vec<u32>,
}

impl Partition {
    /// How many buckets there are, empty ones too.
    pub(crate) fn len(&self) -> usize {
        self.buckets.len()
    }

    /// The bucket of a place.
    pub(crate) fn bucket_of(&self, at: usize) -> usize {
        self.bucket_of[at]
    }

    /// Open instances in the order of what is free of a resource.
    pub(crate) fn order(&self, bucket: usize, field: BinpackField) -> &Order {
        match field {
            BinpackField::Cpu | BinpackField::Gpu => &self.buckets[bucket].by_cpu,
            BinpackField::Memory => &self.buckets[bucket].by_memory,
        }
    }

    /// How many tasks of a group are in each bucket with open instances: `(tasks, bucket)`.
    pub(crate) fn tasks(&self, group: &str) -> Vec<(u64, usize)> {
        let tallies = self.groups.get(group);
        let tasks =
            |bucket: usize| tallies.and_then(|tallies| tallies.get(bucket)).map_or(0, |tally| tally.tasks);
        let open = self.buckets.iter().enumerate().filter(|(_, bucket)| bucket.open > 0);
        open.map(|(number, _)| (tasks(number), number)).collect()
    }

    /// How many tasks of a group are in the bucket of this place.
    pub(crate) fn tasks_beside(&self, at: usize, group: &str) -> u64 {
        let tallies = self.groups.get(group);
        tallies.and_then(|tallies| tallies.get(self.bucket_of(at))).map_or(0, |tally| tally.tasks)
    }

    /// The least number of tasks of a group on an open instance of the bucket.
    pub(crate) fn fewest(&self, bucket: usize, group: &str) -> u32 {
        let Some(tally) = self.groups.get(group).and_then(|tallies| tallies.get(bucket)) else { return 0 };
        if tally.hosts.iter().sum::<u32>() < self.buckets[bucket].open {
            return 0;
        }
        let fewest = tally.hosts.iter().position(|hosts| *hosts > 0).unwrap_or_default();
        u32::try_from(fewest + 1).unwrap_or(u32::MAX)
    }

    fn add(&mut self, at: usize, candidate: &Candidate) {
        let value = self.attribute.as_ref().and_then(|name| candidate.instance.attribute(name));
        let next = self.buckets.len();
        let bucket = *self.numbers.entry(value.map(ToOwned::to_owned)).or_insert(next);
        if bucket == next {
            self.buckets.push(Bucket::default());
        }
        if self.bucket_of.len() <= at {
            self.bucket_of.resize(at + 1, 0);
        }
        self.bucket_of[at] = bucket;
        if candidate.is_open() {
            self.buckets[bucket].open += 1;
            self.offer(at, candidate.free);
        }
        for (group, count) in &candidate.groups {
            self.regroup(at, group, candidate.is_open(), (0, count.staying));
        }
    }

    fn remove(&mut self, at: usize, candidate: &Candidate) {
        for (group, count) in &candidate.groups {
            self.regroup(at, group, candidate.is_open(), (count.staying, 0));
        }
        if candidate.is_open() {
            let bucket = self.bucket_of(at);
            self.buckets[bucket].open -= 1;
            self.withdraw(at, candidate.free);
        }
    }

    fn offer(&mut self, at: usize, free: Resources) {
        let place = u32::try_from(at).unwrap_or(u32::MAX);
        let item = |field| Item { amount: amount(field, free), at: place, free };
        let bucket = &mut self.buckets[self.bucket_of[at]];
        bucket.by_cpu.insert(item(BinpackField::Cpu));
        bucket.by_memory.insert(item(BinpackField::Memory));
    }

    fn withdraw(&mut self, at: usize, free: Resources) {
        let place = u32::try_from(at).unwrap_or(u32::MAX);
        let bucket = &mut self.buckets[self.bucket_of[at]];
        bucket.by_cpu.remove(amount(BinpackField::Cpu, free), place);
        bucket.by_memory.remove(amount(BinpackField::Memory, free), place);
    }

    fn regroup(&mut self, at: usize, group: &str, is_open: bool, (was, is): (u32, u32)) {
        if was == is {
            return;
        }
        if !self.groups.contains_key(group) {
            self.groups.insert(group.to_owned(), Vec::new());
        }
        let Some(tallies) = self.groups.get_mut(group) else { return };
        let bucket = self.bucket_of[at];
        if tallies.len() <= bucket {
            tallies.resize(bucket + 1, Tally::default());
        }
        let tally = &mut tallies[bucket];
        tally.tasks = (tally.tasks + u64::from(is)).saturating_sub(u64::from(was));
        if is_open {
            if let Some(hosts) = (was as usize).checked_sub(1).and_then(|most| tally.hosts.get_mut(most)) {
                *hosts = hosts.saturating_sub(1);
            }
            if let Some(most) = (is as usize).checked_sub(1) {
                if tally.hosts.len() <= most {
                    tally.hosts.resize(most + 1, 0);
                }
                tally.hosts[most] += 1;
            }
        }
        if is == 0 && tallies.iter().all(|tally| tally.tasks == 0) {
            self.groups.remove(group);
        }
    }
}
