//! The replicated state and its read accessors.

use crate::entry::RequestId;
use crate::request::{RequestRecord, TokenRecord};
use crate::table::{
    InstanceSummary, Instances, Requests, SecurityGroups, Services, TaskSummary, Tasks, Tokens, Usage,
    service_key,
};
use crate::volume::Volumes;
use alloc::borrow::{Cow, ToOwned};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceKey, TaskDefinitionId, TaskId,
};
use barque_model::security_group::groups_of;
use barque_model::{
    AccountSetting, AccountSettingName, Alarm, AuditHead, CapacityProvider, Cluster, ContainerInstance,
    LaunchType, Network, NetworkConfiguration, PersistentVolume, Revocation, SchedulingStrategy,
    SecurityGroup, SecurityGroupId, Service, ServiceStatus, Subnet, Task, TaskDefinition,
    TaskDefinitionStatus, TaskStatus, Timestamp,
};
use barque_store::{Store, VersionedRow};

/// The replicated state. Cloning shares all values and copies only the maps.
#[derive(Debug, Clone, Default)]
pub struct State {
    pub(crate) now: Timestamp,
    pub(crate) last_applied: u64,
    pub(crate) feature_level: u32,
    pub(crate) digest: u64,
    pub(crate) clusters: BTreeMap<ClusterName, Arc<Cluster>>,
    pub(crate) capacity_providers: BTreeMap<CapacityProviderName, Arc<CapacityProvider>>,
    /// The most recently deleted capacity providers whose names have not been reused, oldest first.
    pub(crate) deleted_capacity_providers: Vec<Arc<CapacityProvider>>,
    pub(crate) task_definitions: BTreeMap<Family, BTreeMap<u32, Arc<TaskDefinition>>>,
    /// The highest deleted revision of each family, so that revision numbers are never reused.
    pub(crate) last_revisions: BTreeMap<Family, u32>,
    pub(crate) instances: Instances,
    pub(crate) tasks: Tasks,
    pub(crate) services: Services,
    pub(crate) tokens: Tokens,
    pub(crate) requests: Requests,
    /// Values of account settings by name and principal.
    pub(crate) account_settings: BTreeMap<(AccountSettingName, String), String>,
    /// Alarms by name.
    pub(crate) alarms: BTreeMap<String, Arc<Alarm>>,
    /// Instances that re-registered with less than their tasks reserve: the only ones that may be
    /// oversubscribed.
    pub(crate) shrunk: BTreeSet<InstanceId>,
    pub(crate) network: Arc<Network>,
    pub(crate) security_groups: SecurityGroups,
    pub(crate) revocations: Arc<BTreeMap<String, Revocation>>,
    pub(crate) volumes: Arc<Volumes>,
    pub(crate) audit: AuditHead,
    pub(crate) store: Store,
}

/// The state's values, for snapshots. Indexes are omitted and rebuilt from the values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateParts {
    /// The state's clock.
    pub now: Timestamp,
    /// Index of the last entry applied.
    pub last_applied: u64,
    /// The feature level.
    pub feature_level: u32,
    /// The state digest.
    pub digest: u64,
    /// Clusters, sorted by name.
    pub clusters: Vec<Arc<Cluster>>,
    /// Capacity providers, sorted by name.
    pub capacity_providers: Vec<Arc<CapacityProvider>>,
    /// Recently deleted capacity providers, oldest first.
    pub deleted_capacity_providers: Vec<Arc<CapacityProvider>>,
    /// Task definitions, sorted by family and revision.
    pub task_definitions: Vec<Arc<TaskDefinition>>,
    /// The highest deleted revision of each family, sorted by family.
    pub last_revisions: Vec<TaskDefinitionId>,
    /// Registered instances sorted by ID, followed by recently deregistered ones.
    pub instances: Vec<Arc<ContainerInstance>>,
    /// Tasks, sorted by ID.
    pub tasks: Vec<Arc<Task>>,
    /// Services, sorted by key.
    pub services: Vec<Arc<Service>>,
    /// INACTIVE services with their closing times, oldest first.
    pub closed_services: Vec<(Timestamp, ServiceKey)>,
    /// Client tokens, sorted.
    pub tokens: Vec<(String, TokenRecord)>,
    /// Recently applied requests, oldest first.
    pub requests: Vec<(RequestId, RequestRecord)>,
    /// Account settings, sorted.
    pub account_settings: Vec<AccountSetting>,
    /// The task network.
    pub network: Network,
    /// Alarms, sorted by name.
    pub alarms: Vec<Arc<Alarm>>,
    /// Security groups, sorted by ID. The default group is omitted while it is unmodified.
    pub security_groups: Vec<Arc<SecurityGroup>>,
    /// Revocations, sorted by identity.
    pub revocations: Vec<Revocation>,
    /// Persistent volumes, sorted by key.
    pub volumes: Vec<Arc<PersistentVolume>>,
    /// The head of the audit trail.
    pub audit: AuditHead,
    /// The rows of the resource store, sorted by key.
    pub rows: Vec<VersionedRow>,
}

impl State {
    /// Returns the state's clock: the highest `proposed_at` applied.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Returns the index of the last entry applied; 0 before the first.
    #[must_use]
    pub fn last_applied(&self) -> u64 {
        self.last_applied
    }

    /// Returns the highest feature level whose commands may be proposed.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// Returns the digest of all applied entries, which is equal on all masters at the same index.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns a cluster, even if it is INACTIVE.
    #[must_use]
    pub fn cluster(&self, name: &ClusterName) -> Option<&Arc<Cluster>> {
        self.clusters.get(name)
    }

    /// Returns all clusters, including INACTIVE ones, sorted by name.
    pub fn clusters(&self) -> impl Iterator<Item = &Arc<Cluster>> {
        self.clusters.values()
    }

    /// Returns a capacity provider.
    #[must_use]
    pub fn capacity_provider(&self, name: &CapacityProviderName) -> Option<&Arc<CapacityProvider>> {
        self.capacity_providers.get(name)
    }

    /// Returns a recently deleted capacity provider, unless its name has been reused.
    #[must_use]
    pub fn deleted_capacity_provider(&self, name: &CapacityProviderName) -> Option<&Arc<CapacityProvider>> {
        self.deleted_capacity_providers.iter().find(|provider| provider.name == *name)
    }

    /// Returns all capacity providers, sorted by name.
    pub fn capacity_providers(&self) -> impl Iterator<Item = &Arc<CapacityProvider>> {
        self.capacity_providers.values()
    }

    /// Returns the capacity provider of an instance's group.
    #[must_use]
    pub fn provider_of(&self, instance: &ContainerInstance) -> Option<&Arc<CapacityProvider>> {
        let group = instance.group();
        let mut providers = self.capacity_providers.values();
        providers.find(|provider| !group.is_empty() && provider.group_name() == group)
    }

    /// Returns whether an instance runs only daemon tasks, which exist on every instance and do not prevent
    /// scale-in.
    #[must_use]
    pub fn is_idle(&self, instance: InstanceId) -> bool {
        let is_daemon = |task: &Arc<Task>| {
            let service = service_key(task).and_then(|key| self.services.get(&key));
            service.is_some_and(|service| service.scheduling_strategy == SchedulingStrategy::Daemon)
        };
        !self.has_volumes(instance)
            && self.tasks.on_instance(instance).all(|task| task.is_stopped() || is_daemon(task))
    }

    /// Returns a task definition revision.
    #[must_use]
    pub fn task_definition(&self, id: &TaskDefinitionId) -> Option<&Arc<TaskDefinition>> {
        self.task_definitions.get(&id.family)?.get(&id.revision)
    }

    /// Returns the newest ACTIVE revision of a family.
    #[must_use]
    pub fn latest_task_definition(&self, family: &Family) -> Option<&Arc<TaskDefinition>> {
        let revisions = self.task_definitions.get(family)?;
        revisions.values().rev().find(|definition| definition.status == TaskDefinitionStatus::Active)
    }

    /// Returns the highest revision that a family has ever had, including deleted ones, or 0.
    #[must_use]
    pub fn last_revision(&self, family: &Family) -> u32 {
        let existing = self.task_definitions.get(family).and_then(|revisions| revisions.keys().next_back());
        existing.max(self.last_revisions.get(family)).copied().unwrap_or_default()
    }

    /// Returns all revisions, or those of one family, sorted by family and revision.
    pub fn task_definitions<'a>(
        &'a self,
        family: Option<&'a Family>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<TaskDefinition>> {
        self.task_definitions
            .iter()
            .filter(move |(name, _)| family.is_none_or(|filter| filter == *name))
            .flat_map(|(_, revisions)| revisions.values())
    }

    /// Returns those of `ids` that no task or service refers to. Scans all tasks and services.
    #[must_use]
    pub fn unused_task_definitions(&self, mut ids: Vec<TaskDefinitionId>) -> Vec<TaskDefinitionId> {
        if ids.is_empty() {
            return ids;
        }
        for service in self.services().filter(|service| service.status != ServiceStatus::Inactive) {
            let deployed = service.deployments.iter().map(|deployment| &deployment.definition);
            for definition in deployed.chain(&service.definition) {
                ids.retain(|id| id != definition);
            }
        }
        for task in self.tasks() {
            ids.retain(|id| *id != task.definition);
        }
        ids
    }

    /// Returns a registered instance.
    #[must_use]
    pub fn instance(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.instances.get(id)
    }

    /// Returns a recently deregistered instance.
    #[must_use]
    pub fn deregistered_instance(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.instances.deregistered(id)
    }

    /// Returns the recently deregistered instances of a cluster, sorted by ID.
    pub fn deregistered_instances_of<'a>(
        &'a self,
        cluster: &'a ClusterName,
    ) -> impl Iterator<Item = &'a Arc<ContainerInstance>> {
        self.instances.all_deregistered().filter(|instance| instance.cluster == *cluster)
    }

    /// Returns all registered instances, sorted by ID.
    pub fn instances(&self) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.instances.iter()
    }

    /// Returns the registered instances of a cluster, sorted by ID.
    pub fn instances_of(&self, cluster: &ClusterName) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.instances.of_cluster(cluster)
    }

    /// Returns the number of registered instances in a cluster.
    #[must_use]
    pub fn instance_count(&self, cluster: &ClusterName) -> usize {
        self.instances.count_of_cluster(cluster)
    }

    /// Returns the registered instances with this host name, sorted by ID.
    pub fn instances_named(&self, name: &str) -> impl Iterator<Item = &Arc<ContainerInstance>> + use<'_> {
        self.instances.named(name)
    }

    /// Returns a cluster's disconnected instances as (time of the disconnect, [`zone_key`](crate::zone_key), number),
    /// oldest first.
    pub fn disconnects(&self, cluster: &ClusterName) -> impl Iterator<Item = (Timestamp, u64, u32)> {
        self.instances.disconnects(cluster)
    }

    /// Returns a cluster's zones, each with its number of non-Fargate instances that accept tasks, if it has any.
    pub fn available_zones(&self, cluster: &ClusterName) -> impl Iterator<Item = (&str, u32)> {
        self.instances.available_zones(cluster)
    }

    /// Returns the availability zones that a service's tasks may use, each with its number of instances that
    /// accept tasks. The count is 0 for `FARGATE` machines, which are launched on demand.
    pub fn available_zones_of<'a>(&'a self, service: &Service) -> impl Iterator<Item = (&'a str, u32)> {
        let network = service.network.as_ref();
        let allowed = self.network.zones(network);
        let is_on_demand = service.launch_type == LaunchType::Fargate && !self.uses_pool(service.launch_type);
        let mut on_demand: Vec<&str> = Vec::new();
        let vpc = self.network.vpc_of(network);
        for subnet in is_on_demand.then(|| self.network.subnets_of(vpc)).into_iter().flatten() {
            if !on_demand.contains(&subnet.zone.as_str()) {
                on_demand.push(&subnet.zone);
            }
        }
        let hosts = self.hosts_for(&service.key.cluster, service.launch_type);
        let available = self.instances.available_zones(&hosts).filter(move |_| !is_on_demand);
        let zones = on_demand.into_iter().map(|zone| (zone, 0)).chain(available);
        zones.filter(move |(zone, _)| {
            allowed.as_ref().is_none_or(|zones| zones.iter().any(|each| each == zone))
        })
    }

    /// Returns a task's instance, or `None` if the task is unplaced or the instance was deregistered.
    #[must_use]
    pub fn instance_of(&self, task: &Task) -> Option<&Arc<ContainerInstance>> {
        self.instance(task.instance?)
    }

    /// Returns what the tasks on an instance reserve, or `None` if nothing is reserved.
    #[must_use]
    pub fn usage(&self, instance: InstanceId) -> Option<&Usage> {
        self.tasks.usage(instance)
    }

    /// Returns the reservations that a new task on the instance must fit beside, or `None` if it has no tasks.
    ///
    /// If the instance [releases early](Self::releases_early), this is [`usage`](Self::usage) without the CPU,
    /// memory, static ports and devices of tasks whose desired status is STOPPED. Network interfaces, dynamic
    /// ports and group membership last until a task is STOPPED.
    #[must_use]
    pub fn claimed_usage(&self, instance: &ContainerInstance) -> Option<Cow<'_, Usage>> {
        let usage = self.tasks.usage(instance.id)?;
        if usage.terminating_tasks == 0 || !self.releases_early(instance) {
            return Some(Cow::Borrowed(usage));
        }
        let tasks = self.tasks.assigned_to(instance.id).filter_map(|(id, _)| self.tasks.get(id));
        let stopping = tasks.map(AsRef::as_ref).filter(|task: &&Task| task.is_terminating());
        Some(Cow::Owned(usage.without_reservations_of(stopping)))
    }

    /// Returns whether the reservations of the instance's stopping tasks can be assigned to new tasks, which
    /// its agent then keeps PENDING. A `FARGATE` task gets a machine of its own instead.
    #[must_use]
    pub fn releases_early(&self, instance: &ContainerInstance) -> bool {
        !instance.is_fargate()
    }

    /// Returns a task.
    #[must_use]
    pub fn task(&self, id: TaskId) -> Option<&Arc<Task>> {
        self.tasks.get(id)
    }

    /// Returns all tasks, including STOPPED ones, sorted by ID.
    pub fn tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.iter()
    }

    /// Returns the tasks of a cluster, including STOPPED ones.
    pub fn tasks_of(&self, cluster: &ClusterName) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_cluster(cluster)
    }

    /// Returns the tasks of a cluster with IDs greater than `after`, including STOPPED ones, sorted by ID.
    pub fn tasks_of_after(
        &self,
        cluster: &ClusterName,
        after: Option<TaskId>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_cluster_after(cluster, after)
    }

    /// Returns the tasks on an instance, including STOPPED ones.
    pub fn tasks_on(&self, instance: InstanceId) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.on_instance(instance)
    }

    /// Returns the tasks on an instance that are not STOPPED, each with its generation: the index of the
    /// entry that last changed its assignment.
    pub fn assigned_to(&self, instance: InstanceId) -> impl Iterator<Item = (TaskId, u64)> {
        self.tasks.assigned_to(instance)
    }

    /// Returns the tasks of a service, including STOPPED ones.
    pub fn tasks_of_service(&self, key: &ServiceKey) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks_of_service_after(key, None)
    }

    /// Returns the tasks of a service with IDs greater than `after`, sorted by ID.
    pub fn tasks_of_service_after(
        &self,
        key: &ServiceKey,
        after: Option<TaskId>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(key, after, |_| true)
    }

    /// Returns the tasks of a service that are not STOPPED.
    pub fn live_tasks_of_service(&self, key: &ServiceKey) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(key, None, |task| task.last_status != TaskStatus::Stopped)
    }

    /// Returns the tasks of one deployment of a service, including STOPPED ones.
    pub fn tasks_of_deployment(
        &self,
        key: &ServiceKey,
        id: DeploymentId,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(key, None, move |task| task.deployment == id)
    }

    /// Returns summaries of a service's tasks, including STOPPED ones.
    pub fn task_summaries_of(&self, key: &ServiceKey) -> impl Iterator<Item = &TaskSummary> {
        self.tasks.summaries_of_service(key).map(|(_, summary)| summary)
    }

    /// Returns summaries of all registered instances.
    pub fn instance_summaries(&self) -> impl Iterator<Item = &InstanceSummary> {
        self.instances.summaries()
    }

    /// Returns the summary of an instance.
    #[must_use]
    pub fn instance_summary(&self, id: InstanceId) -> Option<&InstanceSummary> {
        self.instances.summary(id)
    }

    /// Returns the tasks that are waiting for capacity, oldest first.
    pub fn waiting_tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.waiting()
    }

    /// Returns the total number of tasks and the number of STOPPED ones.
    #[must_use]
    pub fn task_counts(&self) -> (usize, usize) {
        (self.tasks.len(), self.tasks.stopped_len())
    }

    /// Returns the STOPPED tasks with their stop times, oldest first.
    pub fn stopped_tasks(&self) -> impl Iterator<Item = (Timestamp, TaskId)> + '_ {
        self.tasks.stopped().copied()
    }

    /// Returns the STOPPED tasks, newest first, starting after the optional cursor `before`.
    pub fn stopped_tasks_before(
        &self,
        before: Option<(Timestamp, TaskId)>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.stopped_before(before)
    }

    /// Returns a service, even if it is INACTIVE.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&Arc<Service>> {
        self.services.get(key)
    }

    /// Returns all services, including INACTIVE ones, sorted by cluster and name.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services.iter()
    }

    /// Returns the services of a cluster, including INACTIVE ones, sorted by name.
    pub fn services_of<'a>(&'a self, cluster: &'a ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
        self.services.of_cluster(cluster)
    }

    /// Returns the DAEMON services of a cluster that are not INACTIVE, sorted by name.
    pub fn daemons_of<'a>(&'a self, cluster: &'a ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
        self.services.daemons_of(cluster)
    }

    /// Returns the record of a client token, unless it has expired.
    #[must_use]
    pub fn token(&self, token: &str) -> Option<&TokenRecord> {
        self.tokens.get(token)
    }

    /// Returns the value that a principal has explicitly set, if any.
    #[must_use]
    pub fn account_setting(&self, name: AccountSettingName, principal: &str) -> Option<&str> {
        self.account_settings.get(&(name, principal.to_owned())).map(String::as_str)
    }

    /// Returns the number of account settings of all principals.
    #[must_use]
    pub fn account_setting_count(&self) -> usize {
        self.account_settings.len()
    }

    /// Returns the number of addresses in a subnet that tasks and other interfaces hold.
    #[must_use]
    pub fn allocated_address_count(&self, subnet: &Subnet) -> u32 {
        let managed = self.network.interfaces().filter(|interface| interface.subnet == subnet.id);
        self.tasks.addresses_in(subnet.vpc, subnet.range) + managed.map(|_| 1).sum::<u32>()
    }

    /// Returns the VPCs.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns a security group.
    #[must_use]
    pub fn security_group(&self, id: SecurityGroupId) -> Option<&Arc<SecurityGroup>> {
        self.security_groups.get(id)
    }

    /// Returns all security groups, sorted by ID.
    pub fn security_groups(&self) -> impl Iterator<Item = &Arc<SecurityGroup>> {
        self.security_groups.iter()
    }

    /// Returns whether the security groups of this configuration restrict any traffic, in which case
    /// instances must be able to filter it.
    #[must_use]
    pub fn restricts_traffic(&self, network: Option<&NetworkConfiguration>) -> bool {
        self.security_groups.restrict_traffic(&groups_of(self.network.vpc_of(network), network))
    }

    /// Returns an alarm.
    #[must_use]
    pub fn alarm(&self, name: &str) -> Option<&Arc<Alarm>> {
        self.alarms.get(name)
    }

    /// Returns all alarms, sorted by name.
    pub fn alarms(&self) -> impl Iterator<Item = &Arc<Alarm>> {
        self.alarms.values()
    }

    /// Returns the revocations by identity. A change replaces a shared `Arc`, so holders can detect it by
    /// pointer.
    #[must_use]
    pub fn revocations(&self) -> &Arc<BTreeMap<String, Revocation>> {
        &self.revocations
    }

    /// Returns the head of the audit trail. The records are not part of the state.
    #[must_use]
    pub const fn audit(&self) -> AuditHead {
        self.audit
    }

    /// Returns the resources of the services other than ECS.
    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the record of a request, unless it has expired.
    #[must_use]
    pub fn request(&self, id: RequestId) -> Option<&RequestRecord> {
        self.requests.get(id)
    }

    /// Returns all parts except tasks, client tokens, requests and rows.
    pub(crate) fn small_tables(&self) -> StateParts {
        StateParts {
            now: self.now,
            last_applied: self.last_applied,
            feature_level: self.feature_level,
            digest: self.digest,
            clusters: self.clusters.values().cloned().collect(),
            capacity_providers: self.capacity_providers.values().cloned().collect(),
            deleted_capacity_providers: self.deleted_capacity_providers.clone(),
            task_definitions: self.task_definitions(None).cloned().collect(),
            last_revisions: self
                .last_revisions
                .iter()
                .map(|(family, revision)| TaskDefinitionId { family: family.clone(), revision: *revision })
                .collect(),
            instances: self.instances.iter().chain(self.instances.all_deregistered()).cloned().collect(),
            tasks: Vec::new(),
            services: self.services.iter().cloned().collect(),
            closed_services: self.services.closed().cloned().collect(),
            tokens: Vec::new(),
            requests: Vec::new(),
            account_settings: self.account_settings.iter().map(account_setting).collect(),
            network: Network::clone(&self.network),
            alarms: self.alarms.values().cloned().collect(),
            security_groups: self.security_groups.non_initial(),
            revocations: self.revocations.values().cloned().collect(),
            volumes: self.volumes().cloned().collect(),
            audit: self.audit,
            rows: Vec::new(),
        }
    }

    /// Restores a state from its values and rebuilds the indexes.
    #[must_use]
    pub fn from_parts(parts: StateParts) -> Self {
        let mut state = Self {
            now: parts.now,
            last_applied: parts.last_applied,
            feature_level: parts.feature_level,
            digest: parts.digest,
            deleted_capacity_providers: parts.deleted_capacity_providers,
            network: Arc::new(parts.network),
            audit: parts.audit,
            store: parts.rows.into_iter().collect(),
            ..Self::default()
        };
        for group in parts.security_groups {
            state.security_groups.put(group);
        }
        for volume in parts.volumes {
            Arc::make_mut(&mut state.volumes).put(volume);
        }
        state.alarms.extend(parts.alarms.into_iter().map(|alarm| (alarm.name.clone(), alarm)));
        let revocations =
            parts.revocations.into_iter().map(|revocation| (revocation.identity.clone(), revocation));
        state.revocations = Arc::new(revocations.collect());
        state.clusters.extend(parts.clusters.into_iter().map(|cluster| (cluster.name.clone(), cluster)));
        let providers = parts.capacity_providers.into_iter();
        state.capacity_providers.extend(providers.map(|provider| (provider.name.clone(), provider)));
        for definition in parts.task_definitions {
            let revisions = state.task_definitions.entry(definition.id.family.clone()).or_default();
            revisions.insert(definition.id.revision, definition);
        }
        state.last_revisions.extend(parts.last_revisions.into_iter().map(|id| (id.family, id.revision)));
        for instance in parts.instances {
            state.instances.put(instance);
        }
        for task in parts.tasks {
            state.tasks.insert(task);
        }
        for service in parts.services {
            state.services.put(service);
        }
        for (at, key) in parts.closed_services {
            state.services.close(key, at);
        }
        for (token, record) in parts.tokens {
            state.tokens.insert(token, record);
        }
        for (id, record) in parts.requests {
            state.requests.insert(id, record);
        }
        for AccountSetting { name, principal, value } in parts.account_settings {
            state.account_settings.insert((name, principal), value);
        }
        state.shrunk = state.oversubscribed().collect();
        state
    }

    /// Returns the instances whose tasks reserve more than is registered.
    pub(crate) fn oversubscribed(&self) -> impl Iterator<Item = InstanceId> + '_ {
        self.tasks.usages().filter_map(|(id, _)| {
            let instance = self.instances.get(id)?;
            (!instance.registered.covers(self.claimed_usage(instance)?.reserved)).then_some(id)
        })
    }
}

fn account_setting(((name, principal), value): (&(AccountSettingName, String), &String)) -> AccountSetting {
    AccountSetting { name: *name, principal: principal.clone(), value: value.clone() }
}
