//! Builds the commands that start the tasks of a deployment.

use crate::capacity::{BatchAssignment, ProviderShares, TaskAssignment, assign};
use crate::plan::{Note, Plan};
use crate::rng::Rng;
use crate::service_tasks::{count, deployment_of, is_stopping};
use crate::view::{Placer, SERVICE_GROUP_PREFIX};
use crate::{batch, message};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use barque_model::{
    Attribute, CapacityProviderName, Deployment, InstanceId, NetworkConfiguration, PlacementRules,
    PropagateTags, Service, Subnet, Tag, Task, TaskOverride, Timestamp, attribute, tag,
};
use barque_placement::{Placed, PlacementFailure, Request, service_strategies};
use barque_state::command::{NewTask, StartTasks};
use barque_state::{Command, State};

/// Maximum total size of the new tasks in one plan. The controller executes a bounded number of plans at a
/// time, so a service with thousands of large tasks starts them over several plans and does not starve other
/// services.
const PLAN_BYTES_MAX: usize = 4 << 20;

/// How soon a service with unplaced tasks is planned again. Capacity that the service frees itself wakes it
/// through events; this interval covers capacity freed by others. It is long enough that a thousand waiting
/// services put little load on the leader.
const PLACEMENT_RETRY_INTERVAL_MS: u64 = 5000;

/// Placed tasks of a deployment that are ready to start.
pub(crate) struct Start {
    pub(crate) request: Request,
    assignments: Vec<TaskAssignment>,
    /// Why the remaining tasks could not be placed.
    pub(crate) failure: Option<PlacementFailure>,
    /// The tags applied to each task.
    tags: Vec<Tag>,
    /// The subnets among which waiting tasks are restricted to a zone.
    subnets: Vec<Subnet>,
}

impl Start {
    /// Places the tasks of a request.
    pub(crate) fn place(
        placer: &dyn Placer,
        (state, service, deployment): (&State, &Service, &Deployment),
        mut request: Request,
        seed: u64,
    ) -> Self {
        let tags = task_tags(state, service, deployment);
        request.count = request.count.min(tasks_per_plan(service, &tags));
        let mut present: BTreeMap<CapacityProviderName, u32> = BTreeMap::new();
        // A side-by-side deployment computes capacity provider shares from its own tasks only.
        let is_own_task = |task: &Task| {
            service.deployments.iter().any(|candidate| deployment_of(task) == Some(candidate.id))
        };
        for task in state.live_tasks_of_service(&service.key).filter(|task| !is_stopping(task)) {
            if let Some(provider) = task.capacity_provider.as_ref().filter(|_| is_own_task(task)) {
                *present.entry(provider.clone()).or_default() += 1;
            }
        }
        let shares = ProviderShares {
            launch_type: service.launch_type,
            strategy: &service.capacity_provider_strategy,
            present: &present,
        };
        let BatchAssignment { assignments, unplaced } =
            assign(placer, state, &service.key.cluster, &request, shares, seed);
        let subnets = state.network().allowed_subnets(network_of(service, deployment)).cloned().collect();
        Self { request, assignments, failure: unplaced, tags, subnets }
    }

    /// Creates a batch from tasks that are already placed.
    pub(crate) fn from_placed(
        (state, service, deployment): (&State, &Service, &Deployment),
        request: Request,
        placed: Vec<Placed>,
        failure: Option<PlacementFailure>,
    ) -> Self {
        let tags = task_tags(state, service, deployment);
        let placed = placed.into_iter().take(tasks_per_plan(service, &tags) as usize);
        Self {
            request,
            assignments: placed.map(|placed| TaskAssignment::on(placed.instance)).collect(),
            failure,
            tags,
            subnets: Vec::new(),
        }
    }

    /// Reports why tasks could not be placed and schedules a retry.
    pub(crate) fn report_unplaced(
        &self,
        plan: &mut Plan,
        messages: &mut Vec<String>,
        service: &Service,
        now: Timestamp,
    ) {
        if let Some(failure) = &self.failure {
            messages.push(message::unplaced(&service.key, failure));
            plan.wake_by(now.plus_ms(PLACEMENT_RETRY_INTERVAL_MS));
        }
    }

    /// Returns the number of placed tasks.
    pub(crate) fn count(&self) -> u32 {
        count(self.assignments.iter())
    }

    /// Returns the instances that the tasks are placed on.
    pub(crate) fn instances(&self) -> impl Iterator<Item = InstanceId> {
        self.assignments.iter().filter_map(|assignment| assignment.instance)
    }

    /// Keeps only the assignments that match the predicate.
    pub(crate) fn retain(&mut self, predicate: impl FnMut(&TaskAssignment) -> bool) {
        self.assignments.retain(predicate);
    }

    /// Adds the commands that start the tasks.
    pub(crate) fn emit(&self, plan: &mut Plan, rng: &mut Rng, service: &Service, deployment: &Deployment) {
        self.emit_with_messages(plan, rng, service, deployment, |tasks| {
            let ids: Vec<_> = tasks.iter().map(|task| task.id).collect();
            Vec::from([message::started(&service.key, &ids)])
        });
    }

    /// Adds the commands that start the tasks, with custom event messages for each batch.
    pub(crate) fn emit_with_messages(
        &self,
        plan: &mut Plan,
        rng: &mut Rng,
        service: &Service,
        deployment: &Deployment,
        format_messages: impl Fn(&[NewTask]) -> Vec<String>,
    ) {
        let build_task = |assignment: &TaskAssignment| NewTask {
            tags: self.tags.clone(),
            ..new_task(service, deployment, (&self.request, &self.subnets), assignment, rng)
        };
        for tasks in batch::split(self.assignments.iter().map(build_task)) {
            let messages = format_messages(&tasks);
            let cluster = service.key.cluster.clone();
            plan.commands.push(Command::StartTasks(StartTasks { cluster, tasks, token: None }));
            plan.record(&service.key, messages);
        }
        if !self.assignments.is_empty() {
            plan.note(Note::Starting(self.count()));

            let pinned =
                self.request.volumes.as_ref().map(|volumes| message::pinned(&service.key, &volumes.volume));
            if let Some(pinned) =
                pinned.filter(|text| service.events.iter().all(|event| event.message != *text))
            {
                plan.record(&service.key, Vec::from([pinned]));
            }
        }
        if let Some(failure) = &self.failure {
            plan.note(Note::Unplaced(failure.clone()));
        }
    }
}

fn tasks_per_plan(service: &Service, tags: &[Tag]) -> u32 {
    let size_bytes = batch::shared_size_bytes(tags, &service.placement_constraints)
        + batch::volumes_size_bytes(&service.volumes);
    u32::try_from(PLAN_BYTES_MAX / size_bytes.max(1)).unwrap_or(u32::MAX).max(1)
}

/// Builds the placement request for a deployment. Returns `None` if its task definition is missing or a
/// constraint cannot be parsed.
pub(crate) fn request(
    state: &State,
    service: &Service,
    deployment: &Deployment,
    count: u32,
) -> Option<Request> {
    let definition = state.task_definition(&deployment.definition)?;
    let group = format!("{SERVICE_GROUP_PREFIX}{}", service.key.name);
    let request = Request::new(&definition.spec, group, count).ok()?;
    let request = request.with_constraints(&service.placement_constraints).ok()?;
    let request = request.with_attributes(&definition.requires_attributes);
    let network = network_of(service, deployment);
    let request = request
        .with_zones(state.network().zones(network))
        .with_routing(service.routing_of(deployment.id))
        .with_volumes(state.volume_constraint(&service.key.cluster, &definition.spec))
        .with_listeners(crate::listeners::avoided_instances(
            state,
            &definition.spec,
            service.routing_of(deployment.id),
            Some((&service.key.cluster, &service.key.name)),
        ))
        .with_vpc(state.network().vpc_of(network))
        .with_encryption(state.is_network_encrypted())
        .with_security_group_filter(state.restricts_traffic(network));
    Some(request.with_strategies(service_strategies(&service.placement_strategy)))
}

/// Returns the network configuration of a deployment's revision. Task sets have no revision and use the
/// service's configuration.
pub(crate) fn network_of<'a>(
    service: &'a Service,
    deployment: &Deployment,
) -> Option<&'a NetworkConfiguration> {
    match service.revision(deployment.id) {
        Some(revision) => revision.network.as_ref(),
        None => service.network.as_ref(),
    }
}

/// Restricts a request to the instances of a zone, if one is given.
pub(crate) fn restrict_to_zone(mut request: Request, zone: Option<&str>) -> Request {
    if let Some(zone) = zone.filter(|zone| !zone.is_empty()) {
        if let Some(zones) = &mut request.zones {
            zones.retain(|allowed| allowed == zone);
        }
        let name = attribute::AVAILABILITY_ZONE.into();
        request.attributes.push(Attribute { name, value: Some(zone.into()) });
    }
    request
}

/// Returns the tags for new tasks: those that the service propagates, plus ECS managed tags if enabled.
fn task_tags(state: &State, service: &Service, deployment: &Deployment) -> Vec<Tag> {
    let mut tags = match service.settings.propagate_tags {
        PropagateTags::None => Vec::new(),
        PropagateTags::Service => service.tags.clone(),
        PropagateTags::TaskDefinition => {
            let definition = state.task_definition(&deployment.definition);
            definition.map(|definition| definition.spec.tags.clone()).unwrap_or_default()
        }
    };
    if service.settings.enable_managed_tags {
        tags.extend(tag::managed(&service.key.cluster, Some(&service.key.name)));
    }
    tags
}

fn new_task(
    service: &Service,
    deployment: &Deployment,
    (request, subnets): (&Request, &[Subnet]),
    assignment: &TaskAssignment,
    rng: &mut Rng,
) -> NewTask {
    let volumes =
        service.revision(deployment.id).map(|revision| revision.volumes.clone()).unwrap_or_default();
    NewTask {
        id: rng.task_id(),
        instance: assignment.instance,
        definition: deployment.definition.clone(),
        overrides: TaskOverride { volumes, ..TaskOverride::default() },
        group: request.group.clone(),
        started_by: deployment.id.to_string(),
        service: Some((service.key.name.clone(), deployment.id)),
        launch_type: service.launch_type,
        capacity_provider: assignment.provider.clone(),
        placement: PlacementRules {
            constraints: service.placement_constraints.clone(),
            strategy: request.strategies.clone(),
        },
        tags: Vec::new(),
        enable_execute_command: service.settings.enable_execute_command,
        distinct_instance: request.distinct_instance,
        network: assignment.network(subnets, network_of(service, deployment)),
    }
}
