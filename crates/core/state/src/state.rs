//! The state: its maps, and how to read them.

use crate::entry::RequestId;
use crate::request::{RequestUse, TokenUse};
use crate::table::{
    InstanceBrief, Instances, Requests, SecurityGroups, Services, TaskBrief, Tasks, Tokens, Usage, Users,
    service_key,
};
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::{
    CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, ServiceKey, TaskDefinitionId, TaskId,
};
use barque_model::network::AddressRange;
use barque_model::{
    AccessKey, AccountSetting, AccountSettingName, Alarm, AuditHead, CapacityProvider, Cluster,
    ContainerInstance, LaunchType, Network, NetworkConfiguration, Policy, PolicyName, Revocation,
    SchedulingStrategy, SecurityGroup, SecurityGroupId, Service, ServiceStatus, SubnetId, Task,
    TaskDefinition, TaskDefinitionStatus, TaskStatus, Timestamp, User, UserName,
};

/// Everything that is replicated. Cloning shares all values and copies only the maps.
#[derive(Debug, Clone, Default)]
pub struct State {
    pub(crate) now: Timestamp,
    pub(crate) last_applied: u64,
    pub(crate) feature_level: u32,
    pub(crate) digest: u64,
    pub(crate) clusters: BTreeMap<ClusterName, Arc<Cluster>>,
    pub(crate) capacity_providers: BTreeMap<CapacityProviderName, Arc<CapacityProvider>>,
    pub(crate) task_definitions: BTreeMap<Family, BTreeMap<u32, Arc<TaskDefinition>>>,
    /// The greatest revision of each family that was deleted, so that no number is used twice.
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
    /// Instances that described themselves smaller than what their tasks take: the only ones that may look oversold.
    pub(crate) shrunk: BTreeSet<InstanceId>,
    pub(crate) network: Network,
    pub(crate) security_groups: SecurityGroups,
    pub(crate) users: Users,
    pub(crate) policies: BTreeMap<PolicyName, Arc<Policy>>,
    pub(crate) revocations: Arc<BTreeMap<String, Revocation>>,
    pub(crate) audit: AuditHead,
}

/// The state taken apart, for snapshots. Indexes are not in it: they are made again from the values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateParts {
    /// Its clock.
    pub now: Timestamp,
    /// Index of the last entry applied.
    pub last_applied: u64,
    /// Its feature level.
    pub feature_level: u32,
    /// Its digest.
    pub digest: u64,
    /// Clusters in order of their names.
    pub clusters: Vec<Arc<Cluster>>,
    /// Capacity providers in order of their names.
    pub capacity_providers: Vec<Arc<CapacityProvider>>,
    /// Task definitions in order of family and revision.
    pub task_definitions: Vec<Arc<TaskDefinition>>,
    /// The greatest revision of each family that was deleted, in order of the families.
    pub last_revisions: Vec<TaskDefinitionId>,
    /// Instances in order of their ids, then those that were deregistered not long ago.
    pub instances: Vec<Arc<ContainerInstance>>,
    /// Tasks in order of their ids.
    pub tasks: Vec<Arc<Task>>,
    /// Services in order of their keys.
    pub services: Vec<Arc<Service>>,
    /// INACTIVE services with the time they became so, oldest first.
    pub closed_services: Vec<(Timestamp, ServiceKey)>,
    /// Client tokens in order.
    pub tokens: Vec<(String, TokenUse)>,
    /// Requests applied last, oldest first.
    pub requests: Vec<(RequestId, RequestUse)>,
    /// Account settings in order.
    pub account_settings: Vec<AccountSetting>,
    /// The task network.
    pub network: Network,
    /// Alarms in order of their names.
    pub alarms: Vec<Arc<Alarm>>,
    /// Security groups in order of their ids; the first one only if somebody has changed it.
    pub security_groups: Vec<Arc<SecurityGroup>>,
    /// Users in order of their names.
    pub users: Vec<Arc<User>>,
    /// Policies in order of their names.
    pub policies: Vec<Arc<Policy>>,
    /// Revocations in order of whom they concern.
    pub revocations: Vec<Revocation>,
    /// The end of the audit trail.
    pub audit: AuditHead,
}

impl State {
    /// Its clock: the greatest `proposed_at` applied.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Index of the last entry applied; 0 before the first.
    #[must_use]
    pub fn last_applied(&self) -> u64 {
        self.last_applied
    }

    /// Commands up to this level may be proposed.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// Fold of all entries applied. Equal at equal indexes.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// A cluster, INACTIVE ones too.
    #[must_use]
    pub fn cluster(&self, name: &ClusterName) -> Option<&Arc<Cluster>> {
        self.clusters.get(name)
    }

    /// All clusters in order of their names, INACTIVE ones too.
    pub fn clusters(&self) -> impl Iterator<Item = &Arc<Cluster>> {
        self.clusters.values()
    }

    /// A capacity provider.
    #[must_use]
    pub fn capacity_provider(&self, name: &CapacityProviderName) -> Option<&Arc<CapacityProvider>> {
        self.capacity_providers.get(name)
    }

    /// All capacity providers in order of their names.
    pub fn capacity_providers(&self) -> impl Iterator<Item = &Arc<CapacityProvider>> {
        self.capacity_providers.values()
    }

    /// The capacity provider that an instance belongs to, through its group.
    #[must_use]
    pub fn provider_of(&self, instance: &ContainerInstance) -> Option<&Arc<CapacityProvider>> {
        let group = instance.group();
        let mut providers = self.capacity_providers.values();
        providers.find(|provider| !group.is_empty() && provider.group_name() == group)
    }

    /// Whether an instance has no tasks but those of daemons, which come with every instance and keep none alive.
    #[must_use]
    pub fn is_idle(&self, instance: InstanceId) -> bool {
        let is_daemon = |task: &Arc<Task>| {
            let service = service_key(task).and_then(|key| self.services.get(&key));
            service.is_some_and(|service| service.scheduling_strategy == SchedulingStrategy::Daemon)
        };
        self.tasks.on_instance(instance).all(|task| task.is_stopped() || is_daemon(task))
    }

    /// One revision.
    #[must_use]
    pub fn task_definition(&self, id: &TaskDefinitionId) -> Option<&Arc<TaskDefinition>> {
        self.task_definitions.get(&id.family)?.get(&id.revision)
    }

    /// The newest ACTIVE revision of a family.
    #[must_use]
    pub fn latest_task_definition(&self, family: &Family) -> Option<&Arc<TaskDefinition>> {
        let revisions = self.task_definitions.get(family)?;
        revisions.values().rev().find(|definition| definition.status == TaskDefinitionStatus::Active)
    }

    /// All revisions in order of family and revision, or those of one family.
    pub fn task_definitions<'a>(
        &'a self,
        family: Option<&'a Family>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<TaskDefinition>> {
        self.task_definitions
            .iter()
            .filter(move |(name, _)| family.is_none_or(|wanted| wanted == *name))
            .flat_map(|(_, revisions)| revisions.values())
    }

    /// Those of the revisions that neither a task nor a service names. Costs a look at each of them.
    #[must_use]
    pub fn unused_task_definitions(&self, mut ids: Vec<TaskDefinitionId>) -> Vec<TaskDefinitionId> {
        if ids.is_empty() {
            return ids;
        }
        for service in self.services().filter(|service| service.status != ServiceStatus::Inactive) {
            let deployed = service.deployments.iter().map(|deployment| &deployment.definition);
            for used in deployed.chain(&service.definition) {
                ids.retain(|id| id != used);
            }
        }
        for task in self.tasks() {
            ids.retain(|id| *id != task.definition);
        }
        ids
    }

    /// An instance that is registered.
    #[must_use]
    pub fn instance(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.instances.get(id)
    }

    /// An instance that was deregistered not long ago.
    #[must_use]
    pub fn former_instance(&self, id: InstanceId) -> Option<&Arc<ContainerInstance>> {
        self.instances.former(id)
    }

    /// The instances of a cluster that were deregistered not long ago, in order of their ids.
    pub fn former_instances_of<'a>(
        &'a self,
        cluster: &'a ClusterName,
    ) -> impl Iterator<Item = &'a Arc<ContainerInstance>> {
        self.instances.all_former().filter(|instance| instance.cluster == *cluster)
    }

    /// All instances in order of their ids.
    pub fn instances(&self) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.instances.iter()
    }

    /// The instances of a cluster in order of their ids.
    pub fn instances_of(&self, cluster: &ClusterName) -> impl Iterator<Item = &Arc<ContainerInstance>> {
        self.instances.of_cluster(cluster)
    }

    /// The availability zones in which the tasks of a service may be, each with the number of instances that take such tasks.
    /// Those for launch type `FARGATE` come when they are needed: there are none to count.
    pub fn open_zones_of<'a>(&'a self, service: &Service) -> impl Iterator<Item = (&'a str, u32)> {
        let network = service.network.as_ref();
        let is_allowed = move |zone: &str| network.is_none_or(|network| network.allows(SubnetId::of(zone)));
        let is_fargate = service.launch_type == LaunchType::Fargate;
        let subnets = self.network.subnets().iter().filter(move |_| is_fargate);
        let open = self.instances.open_zones(&service.key.cluster).filter(move |_| !is_fargate);
        let zones = subnets.map(|subnet| (subnet.zone.as_str(), 0)).chain(open);
        zones.filter(move |(zone, _)| is_allowed(zone))
    }

    /// The instance that a task is on; `None` if it waits for one, or that one was deregistered.
    #[must_use]
    pub fn instance_of(&self, task: &Task) -> Option<&Arc<ContainerInstance>> {
        self.instance(task.instance?)
    }

    /// What the tasks of an instance take; `None` if nothing.
    #[must_use]
    pub fn usage(&self, instance: InstanceId) -> Option<&Usage> {
        self.tasks.usage(instance)
    }

    /// A task.
    #[must_use]
    pub fn task(&self, id: TaskId) -> Option<&Arc<Task>> {
        self.tasks.get(id)
    }

    /// All tasks in order of their ids, STOPPED ones too.
    pub fn tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.iter()
    }

    /// The tasks of a cluster, STOPPED ones too.
    pub fn tasks_of(&self, cluster: &ClusterName) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_cluster(cluster)
    }

    /// The tasks of a cluster whose ids are greater than `after`, in order of their ids, STOPPED ones too.
    pub fn tasks_of_after(
        &self,
        cluster: &ClusterName,
        after: Option<TaskId>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_cluster_after(cluster, after)
    }

    /// The tasks on an instance, STOPPED ones too.
    pub fn tasks_on(&self, instance: InstanceId) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.on_instance(instance)
    }

    /// The tasks on an instance that are not STOPPED, each with its generation: the index of the entry that last changed what is wanted
    /// of it.
    pub fn assigned_to(&self, instance: InstanceId) -> impl Iterator<Item = (TaskId, u64)> {
        self.tasks.assigned_to(instance)
    }

    /// The tasks of a service, STOPPED ones too.
    pub fn tasks_of_service(&self, key: &ServiceKey) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks_of_service_after(key, None)
    }

    /// The same in order of their ids, after one.
    pub fn tasks_of_service_after(
        &self,
        key: &ServiceKey,
        after: Option<TaskId>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(key, after, |_| true)
    }

    /// The tasks of a service that are not STOPPED.
    pub fn live_tasks_of_service(&self, key: &ServiceKey) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(key, None, |task| task.last_status != TaskStatus::Stopped)
    }

    /// The tasks of one deployment of a service, including STOPPED ones.
    pub fn tasks_of_deployment(
        &self,
        key: &ServiceKey,
        id: DeploymentId,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(key, None, move |task| task.deployment == id)
    }

    /// The tasks of a service in a few words each, STOPPED ones too.
    pub fn task_briefs_of(&self, key: &ServiceKey) -> impl Iterator<Item = &TaskBrief> {
        self.tasks.briefs_of_service(key).map(|(_, brief)| brief)
    }

    /// All registered instances in a few words each.
    pub fn instance_briefs(&self) -> impl Iterator<Item = &InstanceBrief> {
        self.instances.briefs()
    }

    /// An instance in a few words.
    #[must_use]
    pub fn instance_brief(&self, id: InstanceId) -> Option<&InstanceBrief> {
        self.instances.brief(id)
    }

    /// The tasks that wait for capacity, the longest waiting first.
    pub fn waiting_tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.waiting()
    }

    /// How many tasks there are, and how many of them are STOPPED.
    #[must_use]
    pub fn task_counts(&self) -> (usize, usize) {
        (self.tasks.len(), self.tasks.stopped_len())
    }

    /// STOPPED tasks with their time, those that stopped first before the others.
    pub fn stopped_tasks(&self) -> impl Iterator<Item = (Timestamp, TaskId)> + '_ {
        self.tasks.stopped().copied()
    }

    /// STOPPED tasks, those that stopped last before the others; only those before a time and an id, if one is given.
    pub fn stopped_tasks_before(
        &self,
        before: Option<(Timestamp, TaskId)>,
    ) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.stopped_before(before)
    }

    /// A service, INACTIVE ones too.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&Arc<Service>> {
        self.services.get(key)
    }

    /// All services in order of cluster and name, INACTIVE ones too.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services.iter()
    }

    /// The services of a cluster in order of their names, INACTIVE ones too.
    pub fn services_of<'a>(&'a self, cluster: &'a ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
        self.services.of_cluster(cluster)
    }

    /// The DAEMON services of a cluster that are not INACTIVE, in order of their names.
    pub fn daemons_of<'a>(&'a self, cluster: &'a ClusterName) -> impl Iterator<Item = &'a Arc<Service>> {
        self.services.daemons_of(cluster)
    }

    /// What a client token was used for, if it is remembered.
    #[must_use]
    pub fn token(&self, token: &str) -> Option<&TokenUse> {
        self.tokens.get(token)
    }

    /// The value that a principal has set, if it has.
    #[must_use]
    pub fn account_setting(&self, name: AccountSettingName, principal: &str) -> Option<&str> {
        self.account_settings.get(&(name, principal.to_owned())).map(String::as_str)
    }

    /// How many addresses of a range belong to tasks.
    #[must_use]
    pub fn addresses_taken(&self, range: AddressRange) -> u32 {
        self.tasks.addresses_in(range)
    }

    /// The network of tasks in mode `awsvpc`.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// A security group.
    #[must_use]
    pub fn security_group(&self, id: SecurityGroupId) -> Option<&Arc<SecurityGroup>> {
        self.security_groups.get(id)
    }

    /// All security groups in order of their ids.
    pub fn security_groups(&self) -> impl Iterator<Item = &Arc<SecurityGroup>> {
        self.security_groups.iter()
    }

    /// Whether there is anything that tasks with this configuration may not do: their instances must be able to filter then.
    #[must_use]
    pub fn is_filtered(&self, network: Option<&NetworkConfiguration>) -> bool {
        self.security_groups.are_closed(network)
    }

    /// An alarm that somebody has told us of.
    #[must_use]
    pub fn alarm(&self, name: &str) -> Option<&Arc<Alarm>> {
        self.alarms.get(name)
    }

    /// All alarms in order of their names.
    pub fn alarms(&self) -> impl Iterator<Item = &Arc<Alarm>> {
        self.alarms.values()
    }

    /// A user.
    #[must_use]
    pub fn user(&self, name: &UserName) -> Option<&Arc<User>> {
        self.users.get(name)
    }

    /// All users in order of their names.
    pub fn users(&self) -> impl Iterator<Item = &Arc<User>> {
        self.users.iter()
    }

    /// The access key of this id with its user, whether it may be used or not.
    #[must_use]
    pub fn access_key(&self, id: &str) -> Option<(&Arc<User>, &AccessKey)> {
        self.users.access_key(id)
    }

    /// A policy.
    #[must_use]
    pub fn policy(&self, name: &PolicyName) -> Option<&Arc<Policy>> {
        self.policies.get(name)
    }

    /// All policies in order of their names.
    pub fn policies(&self) -> impl Iterator<Item = &Arc<Policy>> {
        self.policies.values()
    }

    /// Revocations, by whom they concern. The table is another one after each change.
    #[must_use]
    pub fn revocations(&self) -> &Arc<BTreeMap<String, Revocation>> {
        &self.revocations
    }

    /// How far the audit trail goes. Its records are not in the state.
    #[must_use]
    pub const fn audit(&self) -> AuditHead {
        self.audit
    }

    /// What became of a request, if it is remembered.
    #[must_use]
    pub fn request(&self, id: RequestId) -> Option<&RequestUse> {
        self.requests.get(id)
    }

    /// All parts but tasks, client tokens and requests.
    pub(crate) fn others(&self) -> StateParts {
        StateParts {
            now: self.now,
            last_applied: self.last_applied,
            feature_level: self.feature_level,
            digest: self.digest,
            clusters: self.clusters.values().cloned().collect(),
            capacity_providers: self.capacity_providers.values().cloned().collect(),
            task_definitions: self.task_definitions(None).cloned().collect(),
            last_revisions: self
                .last_revisions
                .iter()
                .map(|(family, revision)| TaskDefinitionId { family: family.clone(), revision: *revision })
                .collect(),
            instances: self.instances.iter().chain(self.instances.all_former()).cloned().collect(),
            tasks: Vec::new(),
            services: self.services.iter().cloned().collect(),
            closed_services: self.services.closed().cloned().collect(),
            tokens: Vec::new(),
            requests: Vec::new(),
            account_settings: self.account_settings.iter().map(account_setting).collect(),
            network: self.network.clone(),
            alarms: self.alarms.values().cloned().collect(),
            security_groups: self.security_groups.changed(),
            users: self.users.iter().cloned().collect(),
            policies: self.policies.values().cloned().collect(),
            revocations: self.revocations.values().cloned().collect(),
            audit: self.audit,
        }
    }

    /// Puts a state together again and makes its indexes.
    #[must_use]
    pub fn from_parts(parts: StateParts) -> Self {
        let mut state = Self {
            now: parts.now,
            last_applied: parts.last_applied,
            feature_level: parts.feature_level,
            digest: parts.digest,
            network: parts.network,
            audit: parts.audit,
            ..Self::default()
        };
        for group in parts.security_groups {
            state.security_groups.put(group);
        }
        state.alarms.extend(parts.alarms.into_iter().map(|alarm| (alarm.name.clone(), alarm)));
        state.policies.extend(parts.policies.into_iter().map(|policy| (policy.name.clone(), policy)));
        let revocations = parts.revocations.into_iter().map(|known| (known.identity.clone(), known));
        state.revocations = Arc::new(revocations.collect());
        for user in parts.users {
            state.users.put(user);
        }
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
        for (token, used) in parts.tokens {
            state.tokens.insert(token, used);
        }
        for (id, used) in parts.requests {
            state.requests.insert(id, used);
        }
        for AccountSetting { name, principal, value } in parts.account_settings {
            state.account_settings.insert((name, principal), value);
        }
        state.shrunk = state.oversold().collect();
        state
    }

    /// Instances whose tasks take more than they have.
    pub(crate) fn oversold(&self) -> impl Iterator<Item = InstanceId> + '_ {
        self.tasks.usages().filter_map(|(id, usage)| {
            let registered = self.instances.get(id)?.registered;
            registered.minus(usage.reserved).is_none().then_some(id)
        })
    }
}

fn account_setting(((name, principal), value): (&(AccountSettingName, String), &String)) -> AccountSetting {
    AccountSetting { name: *name, principal: principal.clone(), value: value.clone() }
}
