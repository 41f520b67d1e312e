//! Follows the replicated state and keeps the [`Model`] up to date.

mod balancer;
mod group;
mod rule;
mod security;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use barque_model::{ContainerInstance, InstanceId, InstanceStatus, Service, capability, routing};
use barque_proxy_api::INGRESS_ADDRESS_ATTRIBUTE;
use barque_routing::Workloads;
use barque_routing::elb::{self, LoadBalancer, TargetGroup};
use barque_routing::service_connect::Proxies;
use barque_service_kit::control::contain;
use barque_service_kit::{Key, Resource, StoreError, View};
use barque_state::{Event, State};
use tokio::time::Instant;

use crate::Traffic;
use crate::model::{INTERFACE_OWNER_PREFIX, Ingress, Model};

/// The parts of the model that changes have invalidated.
#[derive(Debug, Default)]
struct Invalidated {
    is_everything: bool,
    /// The target groups of changed tasks.
    task_groups: BTreeSet<routing::TargetGroup>,
    /// The IDs of changed target and health rows, which start with the ID of their group.
    rows: BTreeSet<String>,
    has_routed_tasks: bool,
    is_service_connect: bool,
}

impl Invalidated {
    fn record(&mut self, state: &State, event: &Event) {
        if let Event::TaskStarted(changed)
        | Event::TaskStopRequested(changed)
        | Event::TaskReachedRunning(changed)
        | Event::TaskUpdated(changed)
        | Event::TaskStopped(changed) = event
        {
            match state.task(changed.task) {
                Some(task) => {
                    self.has_routed_tasks |= task.routing.is_some();
                    self.is_service_connect |= task.service_connect().is_some();
                    self.task_groups.extend(task.targets().map(|target| target.group));
                }
                None => self.is_everything = true,
            }
        } else if let Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) =
            event
        {
            // An update may have removed the configuration, so any that the service has had counts.
            let has_had = |service: &Arc<Service>| {
                let revisions = service.revisions.iter().map(|revision| &revision.routing);
                revisions.chain([&service.routing]).any(|routing| routing.service_connect.is_some())
            };
            self.is_service_connect |= state.service(key).is_none_or(has_had);
        } else if let Event::ResourceChanged(Key { kind, id }) = event {
            if [elb::Target::KIND, elb::TargetHealth::KIND].contains(&kind.as_str()) {
                self.rows.insert(id.clone());
            } else if kind != elb::Route::KIND {
                self.is_everything |= SERVICES.iter().any(|service| kind.starts_with(service));
            }
        } else if let Event::InstanceRegistered(_)
        | Event::InstanceUpdated(_)
        | Event::InstanceDeregistered(_) = event
        {
            // A compilation visits every service, so it is avoided while nothing in the model refers to instances.
            let has_rows =
                [LoadBalancer::KIND, TargetGroup::KIND].iter().any(|kind| state.store().count(kind) > 0);
            self.is_everything |= has_rows || has_routed_tasks(state);
        } else {
            self.is_everything |= matches!(event, Event::NetworkChanged | Event::SecurityGroupChanged(_));
        }
    }

    fn is_empty(&self) -> bool {
        !self.is_everything && !self.has_routed_tasks && !self.is_service_connect && self.rows.is_empty()
    }

    fn affects(&self, group: &crate::model::Group) -> bool {
        // The name is a prefix of the group's ID, and also of the targets that a Classic load balancer's groups share.
        let prefix = format!("{}/", group.row.name);
        let first_row = self.rows.range(prefix.clone()..).next();
        self.task_groups.contains(&group.ecs_name) || first_row.is_some_and(|id| id.starts_with(&prefix))
    }
}

/// The prefixes of the resource kinds from which the model is compiled.
const SERVICES: [&str; 3] = ["elb:", "acm:", "servicediscovery:"];

/// After a compilation, changes accumulate for this multiple of its duration, so that a stream of them does not occupy
/// a thread. Shorter pauses than the minimum are skipped.
const PAUSE_FACTOR: u32 = 3;
const PAUSE_MIN: Duration = Duration::from_millis(3);
const PAUSE_MAX: Duration = Duration::from_millis(500);

impl Traffic {
    /// Publishes a new model after every change that affects it.
    pub(crate) async fn follow_state(&self) -> Infallible {
        let replica = self.master.replica();
        let mut cursor = None;
        let mut changes = replica.subscribe(|state, event| {
            let mut invalidated = Invalidated::default();
            invalidated.record(state, event);
            !invalidated.is_empty()
        });
        loop {
            // Unlike the state's index, this one covers the entries of Raft itself, such as a new leader's first.
            let applied = *replica.applied().borrow();
            let (view, index, invalidated) = replica.with_state(|state| {
                let mut invalidated = Invalidated::default();
                match cursor.map(|after| replica.changes_after(after, usize::MAX)) {
                    Some(Ok(changes)) => {
                        let events = changes.iter().flat_map(|change| change.events.iter());
                        events.for_each(|event| invalidated.record(state, event));
                    }
                    Some(Err(_)) | None => invalidated.is_everything = true,
                }
                let view = (!invalidated.is_empty()).then(|| self.view(state));
                (view, state.last_applied().max(applied), invalidated)
            });
            let started = Instant::now();
            if let Some(view) = view {
                let model = self.compile(&view, index, &invalidated);
                let is_used = !model.is_empty() || replica.with_state(has_routed_tasks);
                // Without nodes, instance events must not wake the stream of every agent.
                let has_nodes = |it: &Model| !it.balancers.is_empty() || !it.service_connect.nodes.is_empty();
                self.model.send_if_modified(|current| {
                    let previous = std::mem::replace(current, Arc::new(model));
                    has_nodes(&previous) || has_nodes(current)
                });
                self.hosts.update(&self.model.borrow());
                self.is_used.send_if_modified(|was_used| is_used && !std::mem::replace(was_used, true));
                self.compilations.send_replace(());
            }
            cursor = Some(index);
            self.compiled_index.send_replace(Some(index));
            let pause = started.elapsed() * PAUSE_FACTOR;
            if pause >= PAUSE_MIN {
                tokio::time::sleep(pause.min(PAUSE_MAX)).await;
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = self.index_requested.notified() => {}
            }
        }
    }

    pub(crate) fn view(&self, state: &State) -> View<'_> {
        let master = &self.master;
        View::new(state, master.replica().now(), master.scope(), master.sealer().ok())
    }

    /// Returns a model that reflects at least `index`. The state is locked for one group at a time.
    fn compile(&self, view: &View<'_>, index: u64, invalidated: &Invalidated) -> Model {
        let mut model = Model { index, ..Model::clone(&self.model.borrow()) };

        // A skipped resource is not in the model, so only a full compilation notices its repair.
        let is_full = invalidated.is_everything || !model.failures.is_empty();
        let rows: Vec<TargetGroup> = if is_full {
            model.failures.clear();
            self.compile_balancers(view, &mut model);
            model.groups.clear();
            view.list::<TargetGroup>("", None)
                .filter_map(|row| model.attempt("a target group", || Ok(row?.value)))
                .collect()
        } else {
            model
                .groups
                .values()
                .filter(|group| invalidated.affects(group))
                .map(|group| group.row.clone())
                .collect()
        };
        for row in rows {
            let group = model.attempt(&format!("target group {}", row.name), || {
                let members = self.master.replica().with_state(|state| group::members(view, state, &row))?;
                group::compile(view, row, members)
            });
            model.groups.extend(group.map(|group| (group.row.id(), Arc::new(group))));
        }

        if is_full || invalidated.is_service_connect {
            let workloads = self.master.replica().with_state(Workloads::of);
            let proxies = model.attempt("Service Connect", || Ok(Proxies::compile(view, &workloads)));
            model.service_connect = proxies.map_or(model.service_connect, Arc::new);
        }
        model
    }

    fn compile_balancers(&self, view: &View<'_>, model: &mut Model) {
        let compiled = view.list::<LoadBalancer>("", None).filter_map(|row| {
            let row = model.attempt("a load balancer", || row)?;
            model.attempt(&format!("load balancer {}", row.id()), || balancer::compile(view, row))
        });
        model.balancers = compiled.map(|balancer| (balancer.row.id(), Arc::new(balancer))).collect();
        model.ingress = Arc::new(if model.balancers.is_empty() {
            BTreeMap::new()
        } else {
            self.master.replica().with_state(|state| state.instances().filter_map(|it| ingress(it)).collect())
        });
        let owned = view.network().interfaces().filter(|it| it.owner.starts_with(INTERFACE_OWNER_PREFIX));
        model.interfaces =
            Arc::new(owned.map(|interface| (interface.id.to_string(), interface.clone())).collect());
    }
}

fn has_routed_tasks(state: &State) -> bool {
    state.routed_tasks().chain(state.draining_tasks()).next().is_some()
}

fn ingress(instance: &ContainerInstance) -> Option<(InstanceId, Ingress)> {
    let ingress = Ingress {
        address: instance.attribute(INGRESS_ADDRESS_ATTRIBUTE)?.parse().ok()?,
        zone: instance.zone().to_owned(),
        is_connected: instance.connected,
        is_active: instance.effective_status() == InstanceStatus::Active,
        // The simulated runtime accepts interfaces, but creates no namespace for them.
        has_interfaces: instance.attribute(capability::VPCS).is_some() && !is_simulated(instance),
    };
    (!instance.is_fargate()).then_some((instance.id, ingress))
}

pub(crate) fn is_simulated(instance: &ContainerInstance) -> bool {
    instance.runtime_version == "sim"
}

/// A resource is missing from the proxies' configuration, or is outdated there.
#[derive(Debug, Clone, thiserror::Error)]
#[error("failed to compile {resource}: {cause}")]
pub(crate) struct CompileError {
    resource: String,
    cause: String,
}

impl Model {
    /// Skips a resource whose compilation fails or panics, so that it does not stop the updates of all others.
    fn attempt<T>(&mut self, resource: &str, compile: impl FnOnce() -> Result<T, StoreError>) -> Option<T> {
        let cause = match contain(compile) {
            Ok(Ok(compiled)) => return Some(compiled),
            Ok(Err(error)) => error.to_string(),
            Err(panic) => panic.to_string(),
        };

        self.failures.push(CompileError { resource: resource.to_owned(), cause });
        None
    }

    /// Returns the first resource that was skipped as an error.
    pub(crate) fn check(&self) -> Result<(), CompileError> {
        self.failures.first().cloned().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use barque_state::builder::Builder;

    use super::*;

    #[test]
    fn registration_causes_no_compilation_while_nothing_is_routed() {
        let mut world = Builder::new("default");
        let mut invalidated = Invalidated::default();
        let event = Event::InstanceRegistered(world.instance(1, "a", 1024, 1024));
        invalidated.record(world.state(), &event);
        assert!(invalidated.is_empty());
    }
}
