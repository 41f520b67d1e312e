//! The leader's loop. Each cluster has separate keys for its control plane, add-ons, snapshots, nodes and load
//! balancers, so a slow call delays nothing else.

mod context;
mod failure;
mod images;
mod services;

pub(crate) use context::{ClusterContext, DriverError};
pub(crate) use failure::{Failure, explain, task_failure};
pub(crate) use images::image_issue;
pub(crate) use services::{definition_digest, registered_digest};

use crate::control_plane;
use crate::stored::{Addon, Cluster, PodIdentityAssociation, Status};
use crate::{addons, load_balancer, nodes};
use barque_context::MasterContext;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State, Timestamp};
use barque_service_kit::{Key, Resource, Services};
use futures::FutureExt;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::{Mutex, RwLock};

const BUSY_INTERVAL_MS: u64 = 500;
const IDLE_INTERVAL_MS: u64 = 2000;
const RETRY_BACKOFF_MS: u64 = 3000;

/// Whether a reconciler has work in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Idle,
    Busy,
}

/// A reconciler that runs once the cluster has been created. During deletion, it returns `Idle` when it has removed
/// its resources.
type Hook = for<'a> fn(&'a ClusterContext) -> BoxFuture<'a, Result<Progress, DriverError>>;

const HOOKS: [(&str, Hook); 4] = [
    ("add-ons", |context| addons::reconcile(context).boxed()),
    ("snapshots", |context| control_plane::reconcile_snapshots(context).boxed()),
    ("nodes", |context| nodes::reconcile(context).boxed()),
    ("load balancers", |context| load_balancer::reconcile(context).boxed()),
];

/// A part of a cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    cluster: String,
    /// The index in [`HOOKS`], or `None` for the control plane, which also creates and deletes the cluster.
    hook: Option<usize>,
}

impl Part {
    /// Returns the parts of the cluster that a row belongs to.
    fn all_of(key: &Key) -> Vec<Self> {
        let cluster = key.id.split('/').next().unwrap_or_default();
        let hooks = [None].into_iter().chain((0..HOOKS.len()).map(Some));
        hooks.map(|hook| Self { cluster: cluster.to_owned(), hook }).collect()
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = self.hook.map_or("control plane", |hook| HOOKS[hook].0);
        write!(f, "the {part} of cluster {}", self.cluster)
    }
}

pub(crate) struct Clusters {
    master: MasterContext,
    services: Services,
    /// By cluster, a lock with which the deletion waits for the hooks, so that nothing is created after the deletion has
    /// looked for it.
    locks: Mutex<BTreeMap<String, Weak<RwLock<()>>>>,
}

impl Reconciler for Clusters {
    type Key = Part;
    type Memory = Option<control_plane::Reconciler>;

    /// A call to an unreachable cluster takes long, so no part may have to wait for a turn.
    const CONCURRENCY_MAX: usize = usize::MAX;
    /// A round that changes the cluster's row wakes all of its parts.
    const PAUSE_MS: u64 = BUSY_INTERVAL_MS;

    fn name(&self) -> &'static str {
        "kubernetes-clusters"
    }

    fn all(&self, state: &State) -> Vec<Part> {
        control::keys::<Cluster>(state, "").iter().flat_map(Part::all_of).collect()
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Part> {
        const KINDS: &[&str] = &[Cluster::KIND, Addon::KIND, PodIdentityAssociation::KIND];
        control::changed(events, KINDS).flat_map(Part::all_of).collect()
    }

    async fn reconcile(&self, leader: &Leader, part: &Part, memory: &mut Self::Memory) -> PassResult {
        if leader.replica.with_state(|state| state.store().get(&Cluster::key(&part.cluster)).is_none()) {
            return Ok(None);
        }

        let progress = match part.hook {
            Some(hook) => self.run_hook(&part.cluster, HOOKS[hook].1).await?,
            None => self.run_control_plane(&part.cluster, memory).boxed().await?,
        };

        // Kubernetes has state of its own, whose changes cause no events.
        Ok(Some(leader.now().plus_ms(if progress == Progress::Busy {
            BUSY_INTERVAL_MS
        } else {
            IDLE_INTERVAL_MS
        })))
    }

    fn retry_at(&self, now: Timestamp, _: u32) -> Timestamp {
        now.plus_ms(RETRY_BACKOFF_MS)
    }
}

impl Clusters {
    pub(crate) fn new(master: MasterContext, services: Services) -> Self {
        Self { master, services, locks: Mutex::default() }
    }

    async fn lock_of(&self, name: &str) -> Arc<RwLock<()>> {
        let mut locks = self.locks.lock().await;
        locks.retain(|_, lock| lock.strong_count() > 0);

        let lock = locks.get(name).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(name.to_owned(), Arc::downgrade(&lock));
        lock
    }

    async fn context(&self, name: &str) -> Result<Option<ClusterContext>, DriverError> {
        ClusterContext::load(&self.master, self.services.clone(), name).await
    }

    async fn run_control_plane(
        &self,
        name: &str,
        memory: &mut Option<control_plane::Reconciler>,
    ) -> Result<Progress, DriverError> {
        match self.context(name).await? {
            Some(context) if !context.is_deleting() => {
                let now = self.master.replica().now();
                memory.get_or_insert_with(|| control_plane::Reconciler::new(now)).round(context).await
            }
            None if !control_plane::is_abandoned(&self.master, name).await => {
                control_plane::create(&self.master, name).await
            }
            Some(_) | None => {
                // A new cluster with the same name must not inherit what is known about this one.
                *memory = None;

                let _exclusive = self.lock_of(name).await.write_owned().await;
                self.delete(name).await
            }
        }
    }

    async fn run_hook(&self, name: &str, hook: Hook) -> Result<Progress, DriverError> {
        let _shared = self.lock_of(name).await.read_owned().await;

        match self.context(name).await? {
            Some(context) if !context.is_deleting() && context.cluster.status() != Status::Creating => {
                hook(&context).await
            }
            Some(_) | None => Ok(Progress::Idle),
        }
    }

    /// Makes one round of the deletion. Returns `Idle` once the cluster is gone.
    async fn delete(&self, name: &str) -> Result<Progress, DriverError> {
        if let Some(context) = self.context(name).await? {
            // Another leader has finished the deletion, and this is a new cluster with the same name.
            if !context.is_deleting() {
                return Ok(Progress::Idle);
            }
            let removal = async {
                let mut progress = control_plane::stop(&context).await?;
                for (_, hook) in HOOKS {
                    progress = progress.and(hook(&context).await?);
                }
                match progress {
                    Progress::Idle => control_plane::remove_network(&context).await,
                    Progress::Busy => Ok(Progress::Busy),
                }
            };
            let outcome = removal.await;
            if !matches!(outcome, Ok(Progress::Idle)) {
                control_plane::report_deletion(&context, outcome.as_ref().err()).await?;
                return outcome;
            }
        }
        control_plane::delete_rows(&self.master, name).await?;
        Ok(Progress::Idle)
    }
}

impl Progress {
    /// Returns `Idle` if both are.
    pub(crate) fn and(self, other: Self) -> Self {
        if self == Self::Idle { other } else { Self::Busy }
    }
}
