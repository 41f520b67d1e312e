//! The leader's loop. Each cluster has separate loops for its control plane, snapshots, nodes and load balancers,
//! so a slow call delays nothing else.

mod context;
mod failure;
mod services;

pub(crate) use context::{ClusterContext, DriverError};
pub(crate) use failure::{Failure, explain, task_failure};
pub(crate) use services::{definition_digest, registered_digest};

use crate::control_plane::{self, Reconciler};
use crate::stored::{Cluster, Status};
use crate::{load_balancer, nodes};
use barque_operations::Operations;
use barque_service_kit::{Resource, Services};
use barque_state::store::Selector;
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

const BUSY_INTERVAL: Duration = Duration::from_millis(500);
const IDLE_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_BACKOFF: Duration = Duration::from_secs(3);

/// Whether a reconciler has work in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Idle,
    Busy,
}

/// A reconciler that runs once the cluster has been created. During deletion, it returns `Idle` when it has removed
/// its resources.
type Hook = for<'a> fn(&'a ClusterContext) -> BoxFuture<'a, Result<Progress, DriverError>>;

const HOOKS: [(&str, Hook); 3] = [
    ("snapshots", |context| control_plane::reconcile_snapshots(context).boxed()),
    ("nodes", |context| nodes::reconcile(context).boxed()),
    ("load balancers", |context| load_balancer::reconcile(context).boxed()),
];

/// Reconciles all clusters whenever this master is the leader, until the future is dropped.
pub(crate) async fn run(operations: Operations, services: fn() -> Services) -> Infallible {
    let mut leadership = operations.replica().consensus().watch_leader();
    while leadership.wait_for(|leader| leader.is_local).await.is_ok() {
        tokio::select! {
            () = lead(&operations, services) => break,
            _ = leadership.wait_for(|leader| !leader.is_local) => {}
        }
    }
    std::future::pending().await
}

/// Runs a driver for each cluster. Returns when the replica stops.
async fn lead(operations: &Operations, services: fn() -> Services) {
    let mut clusters = operations.replica().subscribe_rows(&[Cluster::KIND]);
    let mut names = BTreeSet::new();
    let mut drivers = FuturesUnordered::new();
    let all = Selector::Prefix(Cluster::key(""));
    loop {
        operations.replica().with_state(|state| {
            for name in state.store().select(&all, None).map(|found| &found.row.key.id) {
                if !names.contains(name) {
                    names.insert(name.clone());
                    drivers.push(Driver { operations, services, name: name.clone() }.run().boxed());
                }
            }
        });
        tokio::select! {
            changed = clusters.changed() => if changed.is_err() { return },
            Some(name) = drivers.next() => drop(names.remove(&name)),
        }
    }
}

/// The loops of one cluster.
struct Driver<'a> {
    operations: &'a Operations,
    services: fn() -> Services,
    name: String,
}

impl Driver<'_> {
    /// Reconciles the cluster until its deletion is requested, deletes it, and returns its name.
    async fn run(self) -> String {
        let hooks = futures::future::join_all(HOOKS.map(|(part, hook)| self.run_hook(part, hook)));
        // Each loop finishes its round first, so that nothing is created after the deletion has looked for it.
        tokio::join!(self.run_control_plane(), hooks);
        loop {
            match self.delete().await {
                Ok(Progress::Idle) => return self.name,
                outcome => self.pause("deletion", outcome).await,
            }
        }
    }

    async fn context(&self) -> Result<Option<ClusterContext>, DriverError> {
        ClusterContext::load(self.operations, (self.services)(), &self.name).await
    }

    async fn run_control_plane(&self) {
        let mut reconciler = Reconciler::new(self.operations.replica().now());
        loop {
            let outcome = match self.context().await {
                Ok(Some(context)) if !context.is_deleting() => reconciler.round(context).await,
                Ok(Some(_)) => return,
                Ok(None) if control_plane::is_abandoned(self.operations, &self.name).await => return,
                Ok(None) => match control_plane::create(self.operations, &self.name).await {
                    Ok(Progress::Busy) => continue,
                    outcome => outcome,
                },
                Err(error) => Err(error),
            };
            self.pause("control plane", outcome).await;
        }
    }

    async fn run_hook(&self, part: &str, hook: Hook) {
        loop {
            let outcome = match self.context().await {
                Ok(Some(context)) if context.is_deleting() => return,
                Ok(Some(context)) if context.cluster.status() != Status::Creating => hook(&context).await,
                Ok(Some(_)) => Ok(Progress::Idle),
                Ok(None) if control_plane::is_abandoned(self.operations, &self.name).await => return,
                Ok(None) => Ok(Progress::Idle),
                Err(error) => Err(error),
            };
            self.pause(part, outcome).await;
        }
    }

    /// Makes one round of the deletion. Returns `Idle` once the cluster is gone.
    async fn delete(&self) -> Result<Progress, DriverError> {
        if let Some(context) = self.context().await? {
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
        control_plane::delete_rows(self.operations, &self.name).await?;
        Ok(Progress::Idle)
    }

    async fn pause(&self, part: &str, outcome: Result<Progress, DriverError>) {
        let interval = match outcome {
            Ok(Progress::Busy) => BUSY_INTERVAL,
            Ok(Progress::Idle) => IDLE_INTERVAL,
            Err(error) => {
                tracing::warn!(cluster = self.name, part, %error, "failed to reconcile a Kubernetes cluster; retrying");
                RETRY_BACKOFF
            }
        };
        tokio::time::sleep(interval).await;
    }
}

impl Progress {
    /// Returns `Idle` if both are.
    pub(crate) fn and(self, other: Self) -> Self {
        if self == Self::Idle { other } else { Self::Busy }
    }
}
