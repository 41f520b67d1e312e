//! Tasks by ID, with indexes by cluster, service and instance, and STOPPED tasks by stop time.

use super::routing::RoutingIndex;
use super::sharded_map::ShardedMap;
use super::summary::TaskSummary;
use super::usage::{PreviousUsage, Usage};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use barque_model::id::{ClusterName, DeploymentId, InstanceId, ServiceKey, ServiceName, TaskId};
use barque_model::network::AddressRange;
use barque_model::{DesiredStatus, Task, TaskStatus, Timestamp, VpcId};
use core::net::Ipv4Addr;
use core::ops::Bound;

/// All tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tasks {
    by_id: ShardedMap<TaskId, Arc<Task>>,
    by_cluster: BTreeMap<ClusterName, ClusterTasks>,
    by_instance: BTreeMap<InstanceId, BTreeSet<TaskId>>,
    /// The tasks of each instance that are not STOPPED, with their generations. This stays small even after
    /// an instance has run thousands.
    assigned: BTreeMap<InstanceId, BTreeMap<TaskId, u64>>,
    stopped: BTreeSet<(Timestamp, TaskId)>,
    usage: BTreeMap<InstanceId, Usage>,
    /// Tasks waiting for capacity, by creation time.
    waiting: BTreeSet<(Timestamp, TaskId)>,
    /// Addresses that tasks hold.
    addresses: BTreeSet<(VpcId, Ipv4Addr)>,
    pub(crate) routing: RoutingIndex,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ClusterTasks {
    ids: BTreeSet<TaskId>,
    services: BTreeMap<ServiceName, ServiceTasks>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ServiceTasks {
    summaries: BTreeMap<TaskId, TaskSummary>,
    counts: ServiceCounts,
    /// Number of tasks per deployment whose desired status is RUNNING. Zero counts are omitted.
    desired_running: BTreeMap<DeploymentId, u32>,
}

impl ServiceTasks {
    fn add(&mut self, deployment: DeploymentId, last: TaskStatus, desired: DesiredStatus) {
        self.counts.add(last, desired);
        if desired == DesiredStatus::Running {
            *self.desired_running.entry(deployment).or_default() += 1;
        }
    }

    fn remove(&mut self, deployment: DeploymentId, last: TaskStatus, desired: DesiredStatus) {
        self.counts.remove(last, desired);
        if desired == DesiredStatus::Running
            && let Some(desired_running) = self.desired_running.get_mut(&deployment)
        {
            *desired_running = desired_running.saturating_sub(1);
            if *desired_running == 0 {
                self.desired_running.remove(&deployment);
            }
        }
    }
}

/// Task counts of a service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ServiceCounts {
    /// Tasks that are not STOPPED.
    pub(crate) live: u32,
    /// Tasks whose desired status is RUNNING.
    pub(crate) desired_running: u32,
}

impl ServiceCounts {
    fn add(&mut self, last: TaskStatus, desired: DesiredStatus) {
        self.live += u32::from(last != TaskStatus::Stopped);
        self.desired_running += u32::from(desired == DesiredStatus::Running);
    }

    fn remove(&mut self, last: TaskStatus, desired: DesiredStatus) {
        self.live = self.live.saturating_sub(u32::from(last != TaskStatus::Stopped));
        self.desired_running =
            self.desired_running.saturating_sub(u32::from(desired == DesiredStatus::Running));
    }
}

impl Tasks {
    pub(crate) fn get(&self, id: TaskId) -> Option<&Arc<Task>> {
        self.by_id.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.by_id.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns the underlying map, for sharing with a snapshot.
    pub(crate) const fn all(&self) -> &ShardedMap<TaskId, Arc<Task>> {
        &self.by_id
    }

    pub(crate) fn of_cluster(&self, cluster: &ClusterName) -> impl Iterator<Item = &Arc<Task>> {
        self.resolve(self.by_cluster.get(cluster).map(|tasks| &tasks.ids))
    }

    pub(crate) fn of_cluster_after(
        &self,
        cluster: &ClusterName,
        after: Option<TaskId>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        let ids = self.by_cluster.get(cluster).map(|tasks| &tasks.ids);
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let rest = ids.into_iter().flat_map(move |ids| ids.range((start, Bound::Unbounded)));
        rest.filter_map(|id| self.by_id.get(id))
    }

    pub(crate) fn on_instance(&self, instance: InstanceId) -> impl Iterator<Item = &Arc<Task>> {
        self.resolve(self.by_instance.get(&instance))
    }

    /// Returns the tasks on an instance that are not STOPPED, with their generations.
    pub(crate) fn assigned_to(&self, instance: InstanceId) -> impl Iterator<Item = (TaskId, u64)> {
        self.assigned.get(&instance).into_iter().flatten().map(|(id, generation)| (*id, *generation))
    }

    /// Returns a service's tasks with IDs greater than `after` whose summaries match the predicate. Other
    /// tasks are not loaded.
    pub(crate) fn of_service(
        &self,
        key: &ServiceKey,
        after: Option<TaskId>,
        predicate: impl Fn(&TaskSummary) -> bool,
    ) -> impl Iterator<Item = &Arc<Task>> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let summaries = self
            .service_tasks(key)
            .into_iter()
            .flat_map(move |tasks| tasks.summaries.range((start, Bound::Unbounded)));
        summaries.filter(move |(_, summary)| predicate(summary)).filter_map(|(id, _)| self.by_id.get(id))
    }

    pub(crate) fn summaries_of_service(
        &self,
        key: &ServiceKey,
    ) -> impl Iterator<Item = (&TaskId, &TaskSummary)> {
        self.service_tasks(key).into_iter().flat_map(|tasks| &tasks.summaries)
    }

    pub(crate) fn counts_of_service(&self, key: &ServiceKey) -> ServiceCounts {
        self.service_tasks(key).map(|tasks| tasks.counts).unwrap_or_default()
    }

    /// Returns the number of a deployment's tasks whose desired status is RUNNING.
    pub(crate) fn desired_running_count(&self, key: &ServiceKey, deployment: DeploymentId) -> u32 {
        let of_service = self.service_tasks(key);
        of_service.and_then(|tasks| tasks.desired_running.get(&deployment)).copied().unwrap_or_default()
    }

    /// Returns the STOPPED tasks, oldest first.
    pub(crate) fn stopped(&self) -> impl Iterator<Item = &(Timestamp, TaskId)> {
        self.stopped.iter()
    }

    /// Returns the STOPPED tasks, newest first, starting after the optional cursor `before`.
    pub(crate) fn stopped_before(
        &self,
        before: Option<(Timestamp, TaskId)>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        let end = before.map_or(Bound::Unbounded, Bound::Excluded);
        self.stopped.range((Bound::Unbounded, end)).rev().filter_map(|(_, id)| self.by_id.get(id))
    }

    pub(crate) fn stopped_len(&self) -> usize {
        self.stopped.len()
    }

    pub(crate) fn usage(&self, instance: InstanceId) -> Option<&Usage> {
        self.usage.get(&instance)
    }

    /// Returns the usage of every instance that has reservations.
    pub(crate) fn usages(&self) -> impl Iterator<Item = (InstanceId, &Usage)> {
        self.usage.iter().map(|(id, usage)| (*id, usage))
    }

    /// Returns whether a task holds the address.
    pub(crate) fn holds_address(&self, vpc: VpcId, address: Ipv4Addr) -> bool {
        self.addresses.contains(&(vpc, address))
    }

    /// Returns the number of addresses in `range` that tasks hold.
    pub(crate) fn addresses_in(&self, vpc: VpcId, range: AddressRange) -> u32 {
        self.addresses.range((vpc, range.first())..=(vpc, range.last())).map(|_| 1).sum()
    }

    /// Adds a task whose ID is not in use.
    pub(crate) fn insert(&mut self, task: Arc<Task>) {
        let id = task.id;
        if !self.by_cluster.contains_key(&task.cluster) {
            self.by_cluster.insert(task.cluster.clone(), ClusterTasks::default());
        }
        if let Some(of_cluster) = self.by_cluster.get_mut(&task.cluster) {
            of_cluster.ids.insert(id);
            if let Some((name, deployment)) = &task.service {
                if !of_cluster.services.contains_key(name) {
                    of_cluster.services.insert(name.clone(), ServiceTasks::default());
                }
                if let Some(of_service) = of_cluster.services.get_mut(name) {
                    of_service.summaries.extend(TaskSummary::of(&task).map(|summary| (id, summary)));
                    of_service.add(*deployment, task.last_status, task.desired_status);
                }
            }
        }
        if let Some(instance) = task.instance {
            self.by_instance.entry(instance).or_default().insert(id);
        }
        match task.instance {
            _ if task.is_stopped() => {
                self.stopped.insert((task.times.stopped_at.unwrap_or_default(), id));
            }
            Some(instance) => {
                self.usage.entry(instance).or_default().add(&task);
                self.assigned.entry(instance).or_default().insert(id, task.generation);
            }
            None => {
                self.waiting.insert((task.times.created_at, id));
            }
        }
        self.addresses.extend(address_key(&task));
        self.routing.insert(&task);
        self.by_id.insert(id, task);
    }

    /// Returns the tasks that are waiting for capacity, oldest first.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.waiting.iter().filter_map(|(_, id)| self.by_id.get(id))
    }

    /// Assigns a waiting task to an instance and applies `change` to it.
    pub(crate) fn place(
        &mut self,
        id: TaskId,
        instance: InstanceId,
        change: impl FnOnce(&mut Task),
    ) -> Option<Arc<Task>> {
        let mut task = self.remove(id)?;
        let placed = Arc::make_mut(&mut task);
        placed.instance = Some(instance);
        change(placed);
        self.insert(Arc::clone(&task));
        Some(task)
    }

    /// Mutates a task in place.
    ///
    /// Its status, times, reasons and dynamic ports may change, and its address may be released when it is
    /// STOPPED. Its ID, cluster, service, instance, group and other reservations must not, so only the
    /// counts, dynamic ports and stopped index need updating.
    pub(crate) fn change<R>(&mut self, id: TaskId, change: impl FnOnce(&mut Task) -> R) -> Option<R> {
        let slot = self.by_id.get_mut(&id)?;
        let last = slot.last_status;
        let desired = slot.desired_status;
        let generation = slot.generation;
        let before = PreviousUsage::of(slot);
        let summary = TaskSummary::of(slot);
        let result = change(Arc::make_mut(slot));
        let task: &Task = slot;
        self.routing.update(task);
        let new_summary = TaskSummary::of(task);
        if new_summary != summary
            && let Some((name, deployment)) = &task.service
            && let Some(of_cluster) = self.by_cluster.get_mut(&task.cluster)
            && let Some(of_service) = of_cluster.services.get_mut(name)
        {
            of_service.summaries.extend(new_summary.map(|summary| (id, summary)));
            of_service.remove(*deployment, last, desired);
            of_service.add(*deployment, task.last_status, task.desired_status);
        }
        if !task.is_stopped()
            && let Some(usage) = task.instance.and_then(|instance| self.usage.get_mut(&instance))
        {
            usage.rebind(task, &before);
        }
        if task.generation != generation
            && let Some(stored_generation) =
                task.instance.and_then(|instance| self.assigned.get_mut(&instance)?.get_mut(&id))
        {
            *stored_generation = task.generation;
        }
        if (last, desired) == (task.last_status, task.desired_status) {
            return Some(result);
        }
        if !task.is_stopped() {
            if let Some(usage) = task.instance.and_then(|instance| self.usage.get_mut(&instance)) {
                usage.recount(task, &before);
            }
        } else if last != TaskStatus::Stopped {
            self.stopped.insert((task.times.stopped_at.unwrap_or_default(), id));
            self.waiting.remove(&(task.times.created_at, id));
            if let Some(interface) = task.interface.filter(|interface| interface.is_released) {
                self.addresses.remove(&(interface.vpc, interface.address));
            }
            release(&mut self.usage, task, &before);
            unassign(&mut self.assigned, task);
        }
        Some(result)
    }

    pub(crate) fn remove(&mut self, id: TaskId) -> Option<Arc<Task>> {
        let task = self.by_id.remove(&id)?;
        self.routing.remove(&task);
        if let Some(address) = address_key(&task) {
            self.addresses.remove(&address);
        }
        if let Some(of_cluster) = self.by_cluster.get_mut(&task.cluster) {
            of_cluster.ids.remove(&id);
            if let Some((name, deployment)) = &task.service
                && let Some(of_service) = of_cluster.services.get_mut(name)
            {
                of_service.summaries.remove(&id);
                of_service.remove(*deployment, task.last_status, task.desired_status);
                if of_service.summaries.is_empty() {
                    of_cluster.services.remove(name);
                }
            }
            if of_cluster.ids.is_empty() {
                self.by_cluster.remove(&task.cluster);
            }
        }
        if let Some(instance) = task.instance
            && let Some(ids) = self.by_instance.get_mut(&instance)
        {
            ids.remove(&id);
            if ids.is_empty() {
                self.by_instance.remove(&instance);
            }
        }
        if task.is_stopped() {
            self.stopped.remove(&(task.times.stopped_at.unwrap_or_default(), id));
        } else {
            self.waiting.remove(&(task.times.created_at, id));
            release(&mut self.usage, &task, &PreviousUsage::of(&task));
            unassign(&mut self.assigned, &task);
        }
        Some(task)
    }

    fn service_tasks(&self, key: &ServiceKey) -> Option<&ServiceTasks> {
        self.by_cluster.get(&key.cluster)?.services.get(&key.name)
    }

    pub(crate) fn resolve<'a>(
        &'a self,
        ids: Option<&'a BTreeSet<TaskId>>,
    ) -> impl Iterator<Item = &'a Arc<Task>> {
        ids.into_iter().flatten().filter_map(|id| self.by_id.get(id))
    }
}

fn address_key(task: &Task) -> Option<(VpcId, Ipv4Addr)> {
    Some((task.interface?.vpc, task.held_address()?))
}

fn release(usages: &mut BTreeMap<InstanceId, Usage>, task: &Task, before: &PreviousUsage) {
    if let Some(instance) = task.instance
        && let Some(usage) = usages.get_mut(&instance)
    {
        usage.remove(task, before);
        if usage.is_empty() {
            usages.remove(&instance);
        }
    }
}

/// Returns the key of the task's service, if any.
pub(crate) fn service_key(task: &Task) -> Option<ServiceKey> {
    task.service.as_ref().map(|(name, _)| ServiceKey { cluster: task.cluster.clone(), name: name.clone() })
}

fn unassign(assigned: &mut BTreeMap<InstanceId, BTreeMap<TaskId, u64>>, task: &Task) {
    if let Some(instance) = task.instance
        && let Some(tasks) = assigned.get_mut(&instance)
    {
        tasks.remove(&task.id);
        if tasks.is_empty() {
            assigned.remove(&instance);
        }
    }
}
