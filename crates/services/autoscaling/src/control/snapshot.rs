//! A group with everything that its decisions depend on.

use barque_compute::{Instance, Phase, Source};
use barque_model::{CapacityProvider, ClusterName, ContainerInstance, InstanceStatus};
use barque_reconcile::capacity::fleet_size;
use barque_scaling::group::{self as decision, Agent, Hook, Member, Suspended, TerminationPolicy};
use barque_service_kit::{Error, View};
use barque_state::State;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::source::{self, Resolved};
use crate::stored::{Group, Refresh};
use crate::{instance, refresh};

/// Delay before a launch from a missing template or version is attempted again.
const LAUNCH_RETRY_MS: u64 = 60_000;

/// The container instance that an instance's agent registered.
pub(super) struct Container {
    pub(super) instance: Arc<ContainerInstance>,
    /// Whether it has no volumes, and no tasks other than daemons.
    pub(super) is_idle: bool,
    /// Whether it is the home of a persistent volume.
    pub(super) has_volumes: bool,
    /// Whether it has tasks of any kind.
    pub(super) has_tasks: bool,
}

/// The capacity provider that refers to a group.
pub(super) struct Provider {
    pub(super) provider: Arc<CapacityProvider>,
    pub(super) cluster: ClusterName,
    /// The desired capacity that managed scaling asks for, if it asks for a change.
    pub(super) size: Option<u32>,
}

pub(crate) struct Snapshot {
    pub(super) group: Group,
    pub(super) instances: Vec<Instance>,
    /// The container instance of each of `instances`.
    pub(super) containers: Vec<Option<Container>>,
    pub(super) provider: Option<Provider>,
    pub(super) refresh: Option<Refresh>,
    /// What new instances are launched from, and its content unless it was deleted.
    pub(super) source: Source,
    pub(super) resolved: Option<Resolved>,
}

impl Snapshot {
    pub(crate) fn read(view: &View<'_>, group: Group) -> Result<Self, Error> {
        let instances = instance::of_group(view, &group.name)?;
        let refresh = refresh::active(view, &group)?;
        let source = refresh.as_ref().and_then(|refresh| refresh.source.as_ref()).or(group.source.as_ref());
        let source = source.cloned().unwrap_or_default();
        let resolved = source::resolve(view, &source)?;
        let observe =
            |state: &State| (containers(state, &group.name, &instances), provider(state, &group, view));
        let (containers, provider) = view.with_state(observe).unwrap_or_default();
        Ok(Self { group, instances, containers, provider, refresh, source, resolved })
    }

    pub(super) fn pairs(&self) -> impl Iterator<Item = (&Instance, Option<&Container>)> {
        self.instances.iter().zip(self.containers.iter().map(Option::as_ref))
    }

    pub(super) fn container_ids(&self) -> impl Iterator<Item = barque_model::InstanceId> {
        self.containers.iter().flatten().map(|container| container.instance.id)
    }

    /// Returns the instances for a plan. A disconnected agent counts as such only from `leader_since_ms`.
    pub(crate) fn members(&self, leader_since_ms: u64) -> Vec<Member> {
        let is_managed = self.provider.as_ref().is_some_and(|each| each.provider.settings.scaling.enabled);
        let current = self.resolved.as_ref().map(|resolved| &resolved.source);
        let member = |(instance, container): (&Instance, Option<&Container>)| Member {
            zone: instance.zone.clone(),
            phase: PHASES
                .iter()
                .find(|(stored, _)| *stored == instance.phase())
                .map(|pair| pair.1)
                .unwrap_or_default(),
            phase_at_ms: instance.phase_at_ms,
            launched_at_ms: instance.launched_at_ms,
            is_protected: instance.is_protected,
            has_volumes: container.is_some_and(|container| container.has_volumes),
            is_unhealthy: instance.is_unhealthy,
            is_outdated: instance.source.as_ref() != current,
            is_surplus: is_managed && container.is_none_or(|container| container.is_idle),
            agent: match container.map(|container| &container.instance) {
                None => Agent::Absent,
                Some(registered) if registered.connected => Agent::Connected,
                Some(registered) => {
                    Agent::DisconnectedSince(registered.connectivity_changed_at.0.max(leader_since_ms))
                }
            },
            needs_draining: container
                .is_some_and(|each| each.has_tasks || each.instance.status == InstanceStatus::Active),
            hooks: instance
                .actions
                .iter()
                .map(|each| Hook { deadline_ms: each.deadline_ms, abandons: each.abandons })
                .collect(),
        };
        self.pairs().map(member).collect()
    }

    /// Returns the group for a plan.
    pub(super) fn settings(&self, now_ms: u64) -> decision::Group {
        let group = &self.group;
        let is_backing_off = self.resolved.is_none() && now_ms < group.launch_failed_at_ms + LAUNCH_RETRY_MS;
        let policy = |name: &String| match name.as_str() {
            "OldestInstance" => TerminationPolicy::OldestInstance,
            "NewestInstance" => TerminationPolicy::NewestInstance,
            _ => TerminationPolicy::OldestTemplate,
        };
        decision::Group {
            desired: group.desired,
            zones: group.zones.clone(),
            suspended: Suspended {
                launch: group.is_suspended("Launch") || is_backing_off,
                terminate: group.is_suspended("Terminate"),
                health_check: group.is_suspended("HealthCheck"),
                replace_unhealthy: group.is_suspended("ReplaceUnhealthy"),
                instance_refresh: group.is_suspended("InstanceRefresh"),
            },
            grace_period_ms: u64::from(group.grace_period_s) * 1000,
            termination_policies: group.termination_policies.iter().map(policy).collect(),
            refresh: self.refresh.as_ref().map(Refresh::settings),
            is_deleting: group.is_deleting,
        }
    }
}

/// The stored phases and those of plans.
pub(super) const PHASES: [(Phase, decision::Phase); 6] = [
    (Phase::Pending, decision::Phase::Pending),
    (Phase::PendingWait, decision::Phase::PendingWait),
    (Phase::PendingProceed, decision::Phase::PendingProceed),
    (Phase::InService, decision::Phase::InService),
    (Phase::TerminatingWait, decision::Phase::TerminatingWait),
    (Phase::TerminatingProceed, decision::Phase::TerminatingProceed),
];

/// An instance belongs to the first container instance that registers under its name and in its group.
fn containers(state: &State, group: &str, instances: &[Instance]) -> Vec<Option<Container>> {
    let mut by_name: BTreeMap<&str, &Arc<ContainerInstance>> = BTreeMap::new();
    if instances.iter().any(|instance| instance.container_instance.is_empty()) {
        for registered in state.instances().filter(|registered| registered.group() == group) {
            let first = by_name.entry(&registered.name).or_insert(registered);
            if registered.registered_at < first.registered_at {
                *first = registered;
            }
        }
    }
    let container = |instance: &Instance| {
        let registered = match instance.container_instance.parse() {
            Ok(id) => state.instance(id),
            Err(_) => by_name.get(instance.id.as_str()).copied(),
        }?;
        let has_tasks = state.tasks_on(registered.id).any(|task| !task.is_stopped());
        let has_volumes = state.has_volumes(registered.id);
        Some(Container {
            instance: Arc::clone(registered),
            is_idle: state.is_idle(registered.id),
            has_volumes,
            has_tasks,
        })
    };
    instances.iter().map(container).collect()
}

fn provider(state: &State, group: &Group, view: &View<'_>) -> Option<Provider> {
    let provider = state.capacity_providers().find(|provider| provider.group_name() == group.name)?;
    let cluster = state.clusters().find(|cluster| cluster.has_provider(provider))?;
    let size = provider.settings.scaling.enabled.then(|| {
        let current = (group.desired, barque_model::Timestamp(group.scaled_at_ms));
        fleet_size(state, cluster, provider, current, view.now()).size
    });
    // Managed scaling counts every active member, so it repeats their number while the group has too many.
    let is_member =
        |each: &&Arc<ContainerInstance>| each.group() == group.name && each.status == InstanceStatus::Active;
    let is_change = |size: &u32| {
        *size < group.desired || *size as usize > state.instances_of(&cluster.name).filter(is_member).count()
    };
    let size = size.filter(|size| group.bounds().clamp(*size) != group.desired).filter(is_change);
    Some(Provider { provider: Arc::clone(provider), cluster: cluster.name.clone(), size })
}
