//! Starting tasks of a deployment.

use crate::batch;
use crate::capacity::{Seat, Seating, Shares, seat};
use crate::census::{count, deployment_of, is_going};
use crate::draw::Draw;
use crate::message;
use crate::plan::{Note, Plan};
use crate::view::{Placer, SERVICE_GROUP_PREFIX};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use barque_model::{
    Attribute, CapacityProviderName, Deployment, InstanceId, NetworkConfiguration, PlacementWish,
    PropagateTags, Service, Tag, Task, TaskOverride, Timestamp, attribute, tag,
};
use barque_placement::{Placed, Refusal, Request, service_strategies};
use barque_state::command::{NewTask, StartTasks};
use barque_state::{Command, State};

/// Most bytes of new tasks in one plan. The controller carries out a bounded number of plans at a time, so a service with
/// thousands of large tasks starts them over several plans, and other services get their turn in between.
const PLAN_BYTES_MAX: usize = 4 << 20;

/// How soon a service whose tasks found no place looks again. Room of its own making wakes it by events; this is for
/// what others set free, and long enough that a thousand waiting services cost a leader little.
const PLACE_AGAIN_AFTER_MS: u64 = 5000;

/// Tasks of a deployment with their places.
pub(crate) struct Start {
    pub(crate) request: Request,
    seats: Vec<Seat>,
    /// Why others found none.
    pub(crate) refusal: Option<Refusal>,
    /// What each of them gets.
    tags: Vec<Tag>,
}

impl Start {
    /// Places the tasks of a request.
    pub(crate) fn place(
        placer: &dyn Placer,
        (state, service, deployment): (&State, &Service, &Deployment),
        mut request: Request,
        seed: u64,
    ) -> Self {
        let tags = tags_of_tasks(state, service, deployment);
        request.count = request.count.min(tasks_per_plan(service, &tags));
        let mut present: BTreeMap<CapacityProviderName, u32> = BTreeMap::new();
        // A deployment that stands for itself has the shares for itself too.
        let is_its =
            |task: &Task| service.deployments.iter().any(|known| deployment_of(task) == Some(known.id));
        for task in state.live_tasks_of_service(&service.key).filter(|task| !is_going(task)) {
            if let Some(provider) = task.capacity_provider.as_ref().filter(|_| is_its(task)) {
                *present.entry(provider.clone()).or_default() += 1;
            }
        }
        let shares = Shares {
            launch_type: service.launch_type,
            strategy: &service.capacity_provider_strategy,
            present: &present,
        };
        let Seating { seats, refused } = seat(placer, state, &service.key.cluster, &request, shares, seed);
        Self { request, seats, refusal: refused, tags }
    }

    /// Tasks whose places are known.
    pub(crate) fn at(
        (state, service, deployment): (&State, &Service, &Deployment),
        request: Request,
        placed: Vec<Placed>,
        refusal: Option<Refusal>,
    ) -> Self {
        let tags = tags_of_tasks(state, service, deployment);
        let placed = placed.into_iter().take(tasks_per_plan(service, &tags) as usize);
        Self { request, seats: placed.map(|placed| Seat::on(placed.instance)).collect(), refusal, tags }
    }

    /// Says why some found no place, and looks again.
    pub(crate) fn explain(
        &self,
        plan: &mut Plan,
        messages: &mut Vec<String>,
        service: &Service,
        now: Timestamp,
    ) {
        if let Some(refusal) = &self.refusal {
            messages.push(message::unplaced(&service.key, refusal));
            plan.wake_by(now.plus_ms(PLACE_AGAIN_AFTER_MS));
        }
    }

    /// How many found a place.
    pub(crate) fn count(&self) -> u32 {
        count(self.seats.iter())
    }

    /// The instances that they go to.
    pub(crate) fn instances(&self) -> impl Iterator<Item = InstanceId> {
        self.seats.iter().filter_map(|seat| seat.instance)
    }

    /// Gives up the others.
    pub(crate) fn retain(&mut self, is_kept: impl FnMut(&Seat) -> bool) {
        self.seats.retain(is_kept);
    }

    /// Starts them.
    pub(crate) fn command(
        &self,
        plan: &mut Plan,
        draw: &mut Draw,
        service: &Service,
        deployment: &Deployment,
    ) {
        self.command_saying(plan, draw, service, deployment, |tasks| {
            let ids: Vec<_> = tasks.iter().map(|task| task.id).collect();
            Vec::from([message::started(&service.key, &ids)])
        });
    }

    /// Starts them, with these messages about each batch.
    pub(crate) fn command_saying(
        &self,
        plan: &mut Plan,
        draw: &mut Draw,
        service: &Service,
        deployment: &Deployment,
        say: impl Fn(&[NewTask]) -> Vec<String>,
    ) {
        let new = |seat: &Seat| NewTask {
            tags: self.tags.clone(),
            ..new_task(service, deployment, &self.request, seat, draw)
        };
        for tasks in batch::split(self.seats.iter().map(new)) {
            let messages = say(&tasks);
            let cluster = service.key.cluster.clone();
            plan.commands.push(Command::StartTasks(StartTasks { cluster, tasks, token: None }));
            plan.record(&service.key, messages);
        }
        if !self.seats.is_empty() {
            plan.note(Note::Starting(self.count()));
        }
        if let Some(refusal) = &self.refusal {
            plan.note(Note::Unplaced(refusal.clone()));
        }
    }
}

fn tasks_per_plan(service: &Service, tags: &[Tag]) -> u32 {
    let size_bytes = batch::shared_size_bytes(tags, &service.placement_constraints);
    u32::try_from(PLAN_BYTES_MAX / size_bytes.max(1)).unwrap_or(u32::MAX).max(1)
}

/// What to place for a deployment. `None` if its definition is gone or one of its constraints cannot be read.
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
    let request = request.with_zones(state.network().zones(network)).with_filter(state.is_filtered(network));
    Some(request.with_strategies(service_strategies(&service.placement_strategy)))
}

/// Where the interfaces of a deployment's tasks belong: as its revision says. Task sets have none and follow their service.
pub(crate) fn network_of<'a>(
    service: &'a Service,
    deployment: &Deployment,
) -> Option<&'a NetworkConfiguration> {
    match service.revision(deployment.id) {
        Some(revision) => revision.network.as_ref(),
        None => service.network.as_ref(),
    }
}

/// The same, but only on instances of a zone, if one is named.
pub(crate) fn within(mut request: Request, zone: Option<&str>) -> Request {
    if let Some(zone) = zone.filter(|zone| !zone.is_empty()) {
        if let Some(zones) = &mut request.zones {
            zones.retain(|allowed| allowed == zone);
        }
        let name = attribute::AVAILABILITY_ZONE.into();
        request.attributes.push(Attribute { name, value: Some(zone.into()) });
    }
    request
}

/// The tags of new tasks: those that the service propagates, and ECS's own if it manages them.
fn tags_of_tasks(state: &State, service: &Service, deployment: &Deployment) -> Vec<Tag> {
    let mut tags = match service.settings.propagate_tags {
        PropagateTags::Nobody => Vec::new(),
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
    request: &Request,
    seat: &Seat,
    draw: &mut Draw,
) -> NewTask {
    NewTask {
        id: draw.task_id(),
        instance: seat.instance,
        definition: deployment.definition.clone(),
        overrides: TaskOverride::default(),
        group: request.group.clone(),
        started_by: deployment.id.to_string(),
        service: Some((service.key.name.clone(), deployment.id)),
        launch_type: service.launch_type,
        capacity_provider: seat.provider.clone(),
        placement: PlacementWish {
            constraints: service.placement_constraints.clone(),
            strategy: request.strategies.clone(),
        },
        tags: Vec::new(),
        enable_execute_command: service.settings.enable_execute_command,
        distinct_instance: request.distinct_instance,
        network: seat.network(network_of(service, deployment)),
    }
}
