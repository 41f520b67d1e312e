//! Finds or starts a task for each synchronous invocation.
//!
//! The tasks of a function are those in the replicated state. A master offers an invocation to each one that it is
//! not using itself, and starts another if all are busy.

mod definition;
mod exchange;

pub(crate) use definition::remove_outdated;

use crate::metrics;
use crate::shapes::code;
use crate::stored::Function;
use crate::version::Selected;
use barque_context::function::{caller, definition_of};
use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::function::{REVISION_LABEL, label};
use barque_model::{InstanceStatus, Task, TaskId, TaskStatus};
use barque_proto::agent::v1::FunctionResult;
use barque_proto::agent::v1::function_result::Status;
use barque_service_kit::code::from_operation;
use barque_service_kit::{Error, View, read};
use barque_state::State;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Maximum timeout of a function.
pub(crate) const TIMEOUT_S_MAX: i32 = 900;
/// Maximum number of tasks that one master uses at a time, and so the highest useful concurrency of a function.
pub(crate) const CONCURRENCY_MAX: usize = 1000;
/// How long an invocation may take in addition to the function's timeout, mainly to pull the image.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// The longest that a call of Invoke takes.
pub(crate) const INVOCATION_TIMEOUT_MAX: Duration = Duration::from_secs(TIMEOUT_S_MAX as u64 + 330);
/// Maximum number of tasks that one invocation starts. A start is repeated if the function was updated meanwhile,
/// or if another invocation took the task.
const STARTS_MAX: usize = 3;

/// A synchronous invocation.
pub(crate) struct Invocation {
    pub(crate) name: String,
    /// The number of the version that runs, or `$LATEST`.
    pub(crate) version: String,
    /// The ARN that the caller invoked.
    pub(crate) arn: String,
    pub(crate) payload: Bytes,
    pub(crate) client_context: String,
    pub(crate) wants_log: bool,
}

/// What one master knows about the tasks of functions.
#[derive(Default)]
pub(crate) struct Pool {
    /// The outcomes of invocations that have not been written.
    pub(crate) metrics: Arc<metrics::Pending>,
    /// The tasks to which this master has sent an invocation.
    busy: Mutex<BTreeSet<TaskId>>,
    /// The tasks of each function and version when the state was last searched, which takes time in a large cluster.
    known: Mutex<BTreeMap<(String, u64), Vec<TaskId>>>,
    /// Held while a task is started, so that concurrent invocations count each other's tasks.
    starting: tokio::sync::Mutex<()>,
}

/// This master's exclusive use of a task.
struct Lease {
    pool: Arc<Pool>,
    task: Arc<Task>,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.busy.lock().remove(&self.task.id);
    }
}

/// Runs an invocation. The result's status is `SUCCEEDED` or `FAILED`.
pub(crate) async fn invoke(
    master: &MasterContext,
    pool: Arc<Pool>,
    invocation: Invocation,
) -> Result<FunctionResult, Error> {
    let master = master.clone();
    // A task of its own completes the invocation even if the caller disconnects. It is also outside the caller's
    // context, in which starting a task would require `iam:PassRole`.
    let invoked = tokio::spawn(async move {
        let mut search = Search { pool, master, tried: BTreeSet::new(), gone: BTreeSet::new() };
        let result = search.run(&invocation).await;
        metrics::record(&search.master, &search.pool.metrics, &invocation.name, &result);
        result
    });
    invoked
        .await
        .map_err(|error| Error::new(code::SERVICE, format!("The invocation was interrupted: {error}")))?
}

/// The search for a task that accepts one invocation.
struct Search {
    master: MasterContext,
    pool: Arc<Pool>,
    /// The tasks to which the invocation has been offered.
    tried: BTreeSet<TaskId>,
    /// Those of them that are stopping, although the state may not show it yet.
    gone: BTreeSet<TaskId>,
}

impl Search {
    async fn run(&mut self, invocation: &Invocation) -> Result<FunctionResult, Error> {
        let mut starts = 0;
        loop {
            let function = self.function(invocation).await?;
            // A task that is not yet running may belong to an invocation that is about to lease it.
            let running = self.lease_any(&function, self.tasks(&function, false), TaskStatus::Running);
            let (lease, is_new) = match running {
                Some(lease) => (lease, false),
                None => match self.lease_or_start(&function, starts < STARTS_MAX).await {
                    Ok(leased) => leased,
                    Err(_) if self.function(invocation).await?.revision != function.revision => {
                        starts += 1;
                        continue;
                    }
                    Err(error) => return Err(error),
                },
            };
            starts += usize::from(is_new);
            let result = exchange::offer(&self.master, &lease.task, &function, invocation).await?;
            if matches!(result.status(), Status::Succeeded | Status::Failed) {
                return Ok(result);
            }
            self.tried.insert(lease.task.id);
            if result.status() == Status::Busy {
                continue;
            }
            self.gone.insert(lease.task.id);
            if is_new && self.function(invocation).await?.revision == function.revision {
                stop(&self.master, &lease.task, "The function's task failed to start").await;
                let cause = String::from_utf8_lossy(&result.payload);
                let message = format!(
                    "The function cannot run, because its task {} failed to start: {cause}",
                    lease.task.id
                );
                return Err(Error::new(code::CODE_ARTIFACT_USER_FAILED, message));
            }
        }
    }

    async fn function(&self, invocation: &Invocation) -> Result<Function, Error> {
        let find = |view: &View<'_>| Selected::find(view, &invocation.name, Some(&invocation.version));
        Ok(read(&self.master, Consistency::Stale, find).await?.function.value)
    }

    fn concurrency(&self, function: &Function) -> usize {
        let default = self.master.settings().functions.concurrency;
        function.reserved_concurrency.map_or(default, i32::unsigned_abs).try_into().unwrap_or(usize::MAX)
    }

    /// Returns the tasks of the function's revision that can serve invocations now or later, oldest first.
    fn tasks(&self, function: &Function, searches_state: bool) -> Vec<Arc<Task>> {
        let key = (function.name.clone(), function.version);
        let known = self.pool.known.lock().get(&key).cloned().unwrap_or_default();
        let mut tasks: Vec<Arc<Task>> = self.master.replica().with_state(|state| {
            let is_usable = |task: &&Arc<Task>| {
                definition_of(state, task).and_then(|own| label(own, REVISION_LABEL))
                    == Some(&*function.revision)
                    && state.instance_of(task).is_some_and(|instance| {
                        // A task on a draining instance must become idle, so that it stops.
                        instance.connected && instance.effective_status() == InstanceStatus::Active
                    })
                    && !task.is_terminating()
                    && !self.gone.contains(&task.id)
            };
            if searches_state {
                return tasks_of(state, &function.name).filter(is_usable).cloned().collect();
            }
            known.iter().filter_map(|id| state.task(*id)).filter(is_usable).cloned().collect()
        });
        tasks.sort_by_key(|task| (task.times.created_at, task.id));
        if searches_state {
            self.pool.known.lock().insert(key, tasks.iter().map(|task| task.id).collect());
        }
        tasks
    }

    /// Leases a task that may be free. The oldest is preferred, so that the others become idle and stop.
    fn lease_any(&self, function: &Function, tasks: Vec<Arc<Task>>, status_min: TaskStatus) -> Option<Lease> {
        let tasks = tasks.into_iter().take(self.concurrency(function));
        let mut untried =
            tasks.filter(|task| task.last_status >= status_min && !self.tried.contains(&task.id));
        untried.find_map(|task| self.lease(task))
    }

    fn lease(&self, task: Arc<Task>) -> Option<Lease> {
        let mut busy = self.pool.busy.lock();
        let is_leased = busy.len() < CONCURRENCY_MAX && busy.insert(task.id);
        drop(busy);
        is_leased.then(|| Lease { pool: Arc::clone(&self.pool), task })
    }

    /// Returns a lease, and whether its task is new.
    async fn lease_or_start(&self, function: &Function, may_start: bool) -> Result<(Lease, bool), Error> {
        let master = &self.master;
        let concurrency = self.concurrency(function);
        let _starting = self.pool.starting.lock().await;
        let tasks = self.tasks(function, true);
        let is_full = tasks.len() >= concurrency || self.pool.busy.lock().len() >= CONCURRENCY_MAX;
        if let Some(lease) = self.lease_any(function, tasks, TaskStatus::Provisioning) {
            return Ok((lease, false));
        }
        if is_full || !may_start {
            return Err(throttled(function));
        }
        let definition = definition::ensure(master, function).await?;
        let started = master
            .ecs()
            .start_function_task(&definition)
            .await
            .map_err(|error| start_error(master, error))?;
        let task = started.map_err(|failures| {
            let cluster = &master.settings().functions.cluster;
            let cause = failures.first().map(|failure| format!("{} {}", failure.reason, failure.detail));
            let message = format!(
                "No instance of the cluster '{cluster}' can run the function: {}",
                cause.unwrap_or_default()
            );
            Error::new(code::TOO_MANY_REQUESTS, message)
        })?;
        let lease = self.lease(Arc::clone(&task));
        // Another master may have started a task at the same time.
        if self.tasks(function, true).len() > concurrency {
            stop(master, &task, "The function has reached its concurrency").await;
            return Err(throttled(function));
        }
        Ok((lease.ok_or_else(|| throttled(function))?, true))
    }
}

/// Returns the tasks of all revisions of a function that have not stopped.
fn tasks_of<'s>(state: &'s State, name: &str) -> impl Iterator<Item = &'s Arc<Task>> {
    let family = definition::family(name);
    state.tasks().filter(move |task| {
        task.definition.family.as_str() == family
            && task.last_status != TaskStatus::Stopped
            && definition_of(state, task).is_some()
    })
}

async fn stop(master: &MasterContext, task: &Task, reason: &str) {
    let cluster = Some(task.cluster.as_str());
    let id = task.id.to_string();
    if let Err(error) = master.ecs().stop_task(&caller(), cluster, &id, Some(reason)).await {
        tracing::warn!(task = id, %error, "failed to stop a function's task");
    }
}

fn throttled(function: &Function) -> Error {
    let reason = match function.reserved_concurrency {
        Some(_) => "ReservedFunctionConcurrentInvocationLimitExceeded",
        None => "ConcurrentInvocationLimitExceeded",
    };
    Error::new(code::TOO_MANY_REQUESTS, "Rate Exceeded.").with("Reason", reason.into())
}

fn not_ready(cause: &str) -> Error {
    Error::new(code::RESOURCE_CONFLICT, format!("The function cannot run, because {cause}"))
}

fn start_error(master: &MasterContext, error: OperationError) -> Error {
    if !matches!(error.kind, ErrorKind::ClusterNotFound | ErrorKind::InvalidParameter) {
        return from_operation(error);
    }
    not_ready(&format!(
        "no task can start in the cluster '{}': {} Add an instance to that cluster, or set `cluster` in the \
         [functions] table of the masters' settings.",
        master.settings().functions.cluster,
        error.message
    ))
}
