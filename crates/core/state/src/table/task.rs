//! Tasks by id, with indexes by cluster, service and instance, and those that are STOPPED by time.

use super::brief::TaskBrief;
use super::piece_map::PieceMap;
use super::usage::{Usage, Was};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use barque_model::id::{ClusterName, DeploymentId, InstanceId, ServiceKey, ServiceName, TaskId};
use barque_model::network::AddressRange;
use barque_model::{DesiredStatus, Task, TaskStatus, Timestamp};
use core::net::Ipv4Addr;
use core::ops::Bound;

/// All tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tasks {
    by_id: PieceMap<TaskId, Arc<Task>>,
    by_cluster: BTreeMap<ClusterName, ClusterTasks>,
    by_instance: BTreeMap<InstanceId, BTreeSet<TaskId>>,
    /// Those of each instance that are not STOPPED, with their generations. An instance that has run thousands has few of them.
    assigned: BTreeMap<InstanceId, BTreeMap<TaskId, u64>>,
    stopped: BTreeSet<(Timestamp, TaskId)>,
    usage: BTreeMap<InstanceId, Usage>,
    /// Those that wait for capacity, by the time they came to be.
    waiting: BTreeSet<(Timestamp, TaskId)>,
    /// Addresses in the task network that no other task may get.
    addresses: BTreeSet<Ipv4Addr>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ClusterTasks {
    ids: BTreeSet<TaskId>,
    services: BTreeMap<ServiceName, ServiceTasks>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ServiceTasks {
    briefs: BTreeMap<TaskId, TaskBrief>,
    counts: ServiceCounts,
    /// How many of each deployment are desired to be RUNNING; none are left out.
    wanted: BTreeMap<DeploymentId, u32>,
}

impl ServiceTasks {
    fn add(&mut self, deployment: DeploymentId, last: TaskStatus, desired: DesiredStatus) {
        self.counts.add(last, desired);
        if desired == DesiredStatus::Running {
            *self.wanted.entry(deployment).or_default() += 1;
        }
    }

    fn remove(&mut self, deployment: DeploymentId, last: TaskStatus, desired: DesiredStatus) {
        self.counts.remove(last, desired);
        if desired == DesiredStatus::Running
            && let Some(wanted) = self.wanted.get_mut(&deployment)
        {
            *wanted = wanted.saturating_sub(1);
            if *wanted == 0 {
                self.wanted.remove(&deployment);
            }
        }
    }
}

/// How many tasks a service has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ServiceCounts {
    /// Not STOPPED.
    pub(crate) live: u32,
    /// Desired to be RUNNING.
    pub(crate) wanted: u32,
}

impl ServiceCounts {
    fn add(&mut self, last: TaskStatus, desired: DesiredStatus) {
        self.live += u32::from(last != TaskStatus::Stopped);
        self.wanted += u32::from(desired == DesiredStatus::Running);
    }

    fn remove(&mut self, last: TaskStatus, desired: DesiredStatus) {
        self.live = self.live.saturating_sub(u32::from(last != TaskStatus::Stopped));
        self.wanted = self.wanted.saturating_sub(u32::from(desired == DesiredStatus::Running));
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

    /// The map itself, to be shared.
    pub(crate) const fn all(&self) -> &PieceMap<TaskId, Arc<Task>> {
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

    /// Those on an instance that are not STOPPED, with their generations.
    pub(crate) fn assigned_to(&self, instance: InstanceId) -> impl Iterator<Item = (TaskId, u64)> {
        self.assigned.get(&instance).into_iter().flatten().map(|(id, generation)| (*id, *generation))
    }

    /// Those of a service after an id that are `wanted`. The others are not read.
    pub(crate) fn of_service(
        &self,
        key: &ServiceKey,
        after: Option<TaskId>,
        wanted: impl Fn(&TaskBrief) -> bool,
    ) -> impl Iterator<Item = &Arc<Task>> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let briefs = self
            .service_tasks(key)
            .into_iter()
            .flat_map(move |tasks| tasks.briefs.range((start, Bound::Unbounded)));
        briefs.filter(move |(_, brief)| wanted(brief)).filter_map(|(id, _)| self.by_id.get(id))
    }

    pub(crate) fn briefs_of_service(&self, key: &ServiceKey) -> impl Iterator<Item = (&TaskId, &TaskBrief)> {
        self.service_tasks(key).into_iter().flat_map(|tasks| &tasks.briefs)
    }

    pub(crate) fn counts_of_service(&self, key: &ServiceKey) -> ServiceCounts {
        self.service_tasks(key).map(|tasks| tasks.counts).unwrap_or_default()
    }

    /// How many tasks of a deployment are desired to be RUNNING.
    pub(crate) fn wanted_of(&self, key: &ServiceKey, deployment: DeploymentId) -> u32 {
        let of_service = self.service_tasks(key);
        of_service.and_then(|tasks| tasks.wanted.get(&deployment)).copied().unwrap_or_default()
    }

    /// STOPPED tasks, those that stopped first before the others.
    pub(crate) fn stopped(&self) -> impl Iterator<Item = &(Timestamp, TaskId)> {
        self.stopped.iter()
    }

    /// STOPPED tasks, those that stopped last before the others, from below a time and an id on.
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

    /// Instances on which something is taken.
    pub(crate) fn usages(&self) -> impl Iterator<Item = (InstanceId, &Usage)> {
        self.usage.iter().map(|(id, usage)| (*id, usage))
    }

    /// Whether a task has the address.
    pub(crate) fn holds_address(&self, address: Ipv4Addr) -> bool {
        self.addresses.contains(&address)
    }

    /// How many addresses of a range belong to tasks.
    pub(crate) fn addresses_in(&self, range: AddressRange) -> u32 {
        self.addresses.range(range.first()..=range.last()).map(|_| 1).sum()
    }

    /// Whether any task has an address.
    pub(crate) fn has_addresses(&self) -> bool {
        !self.addresses.is_empty()
    }

    /// Adds a task whose id is not in use.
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
                    of_service.briefs.extend(TaskBrief::of(&task).map(|brief| (id, brief)));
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
        self.addresses.extend(task.held_address());
        self.by_id.insert(id, task);
    }

    /// Those that wait for capacity, the longest waiting first.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.waiting.iter().filter_map(|(_, id)| self.by_id.get(id))
    }

    /// Puts a task that waits on an instance, and changes it with that.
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

    /// Changes a task in place. Its status, times and words may change, and the ports that its machine chose for it, and its
    /// address be released when it is STOPPED; its id, cluster, service, instance, group and what else it reserves may not, so
    /// that only the counts, those ports and the order of STOPPED tasks can need a change with it.
    pub(crate) fn change<R>(&mut self, id: TaskId, change: impl FnOnce(&mut Task) -> R) -> Option<R> {
        let slot = self.by_id.get_mut(&id)?;
        let (last, desired, generation) = (slot.last_status, slot.desired_status, slot.generation);
        let (was, brief) = (Was::of(slot), TaskBrief::of(slot));
        let result = change(Arc::make_mut(slot));
        let task: &Task = slot;
        let now = TaskBrief::of(task);
        if now != brief
            && let Some((name, deployment)) = &task.service
            && let Some(of_cluster) = self.by_cluster.get_mut(&task.cluster)
            && let Some(of_service) = of_cluster.services.get_mut(name)
        {
            of_service.briefs.extend(now.map(|brief| (id, brief)));
            of_service.remove(*deployment, last, desired);
            of_service.add(*deployment, task.last_status, task.desired_status);
        }
        if !task.is_stopped()
            && let Some(usage) = task.instance.and_then(|instance| self.usage.get_mut(&instance))
        {
            usage.rebind(task, &was);
        }
        if task.generation != generation
            && let Some(known) =
                task.instance.and_then(|instance| self.assigned.get_mut(&instance)?.get_mut(&id))
        {
            *known = task.generation;
        }
        if (last, desired) == (task.last_status, task.desired_status) {
            return Some(result);
        }
        if !task.is_stopped() {
            if let Some(usage) = task.instance.and_then(|instance| self.usage.get_mut(&instance)) {
                usage.recount(task, &was);
            }
        } else if last != TaskStatus::Stopped {
            self.stopped.insert((task.times.stopped_at.unwrap_or_default(), id));
            self.waiting.remove(&(task.times.created_at, id));
            if let Some(interface) = task.interface.filter(|interface| interface.is_released) {
                self.addresses.remove(&interface.address);
            }
            release(&mut self.usage, task, &was);
            withdraw(&mut self.assigned, task);
        }
        Some(result)
    }

    pub(crate) fn remove(&mut self, id: TaskId) -> Option<Arc<Task>> {
        let task = self.by_id.remove(&id)?;
        if let Some(address) = task.held_address() {
            self.addresses.remove(&address);
        }
        if let Some(of_cluster) = self.by_cluster.get_mut(&task.cluster) {
            of_cluster.ids.remove(&id);
            if let Some((name, deployment)) = &task.service
                && let Some(of_service) = of_cluster.services.get_mut(name)
            {
                of_service.briefs.remove(&id);
                of_service.remove(*deployment, task.last_status, task.desired_status);
                if of_service.briefs.is_empty() {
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
            release(&mut self.usage, &task, &Was::of(&task));
            withdraw(&mut self.assigned, &task);
        }
        Some(task)
    }

    fn service_tasks(&self, key: &ServiceKey) -> Option<&ServiceTasks> {
        self.by_cluster.get(&key.cluster)?.services.get(&key.name)
    }

    fn resolve<'a>(&'a self, ids: Option<&'a BTreeSet<TaskId>>) -> impl Iterator<Item = &'a Arc<Task>> {
        ids.into_iter().flatten().filter_map(|id| self.by_id.get(id))
    }
}

fn release(usages: &mut BTreeMap<InstanceId, Usage>, task: &Task, was: &Was) {
    if let Some(instance) = task.instance
        && let Some(usage) = usages.get_mut(&instance)
    {
        usage.remove(task, was);
        if usage.is_empty() {
            usages.remove(&instance);
        }
    }
}

/// The service that a task belongs to.
pub(crate) fn service_key(task: &Task) -> Option<ServiceKey> {
    task.service.as_ref().map(|(name, _)| ServiceKey { cluster: task.cluster.clone(), name: name.clone() })
}

fn withdraw(assigned: &mut BTreeMap<InstanceId, BTreeMap<TaskId, u64>>, task: &Task) {
    if let Some(instance) = task.instance
        && let Some(tasks) = assigned.get_mut(&instance)
    {
        tasks.remove(&task.id);
        if tasks.is_empty() {
            assigned.remove(&instance);
        }
    }
}
