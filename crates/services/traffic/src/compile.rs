//! Follows the replicated state and keeps the [`Model`] up to date.

mod balancer;
mod group;
mod invalidation;
mod rule;
mod security;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use barque_model::{ContainerInstance, InstanceId, InstanceStatus, capability};
use barque_routing::Workloads;
use barque_routing::elb::{HostAddresses, LoadBalancer, TargetGroup};
use barque_routing::service_connect::Proxies;
use barque_service_kit::control::contain;
use barque_service_kit::{Resource, StoreError, View};
use barque_state::State;
use tokio::time::Instant;

use self::invalidation::{Instances, Invalidated};
use crate::Traffic;
use crate::challenges::{self, Challenges};
use crate::model::{INTERFACE_OWNER_PREFIX, Ingress, Model};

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
        let mut instances = Instances::new();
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
                    Some(Err(_)) | None => {
                        invalidated.is_everything = true;
                        instances = state.instances().map(|it| (it.id, Arc::clone(it))).collect();
                    }
                }
                invalidated.narrow(state, &self.model.borrow(), &mut instances);

                let view = (!invalidated.is_empty()).then(|| self.view(state));
                (view, state.last_applied().max(applied), invalidated)
            });
            let started = Instant::now();
            if let Some(view) = view {
                let model = self.compile(&view, index, &invalidated);
                let is_used = !model.is_empty() || replica.with_state(has_routed_tasks);
                // Without nodes, instance events must not wake the stream of every agent.
                self.model.send_if_modified(|current| {
                    let previous = std::mem::replace(current, Arc::new(model));
                    previous.has_nodes() || current.has_nodes()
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
        let rules = challenges::rules(view);
        model.ingress = Arc::new(if model.balancers.is_empty() && rules.is_empty() {
            BTreeMap::new()
        } else {
            self.master.replica().with_state(|state| state.instances().filter_map(|it| ingress(it)).collect())
        });
        model.challenges =
            Arc::new(self.master.replica().with_state(|state| Challenges::new(rules, model, state)));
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
        addresses: HostAddresses::of(instance)?,
        zone: instance.zone().to_owned(),
        is_connected: instance.connected,
        is_active: instance.effective_status() == InstanceStatus::Active,
        // The simulated runtime accepts interfaces, but creates no namespace for them.
        has_interfaces: instance.attribute(capability::VPCS).is_some() && !is_simulated(instance),
    };
    Some((instance.id, ingress))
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
