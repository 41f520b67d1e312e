//! Injects faults into this host's tasks, for drills, experiments and the tasks themselves.
//!
//! A fault has a name that is unique within its task. The kernel is the record of which faults are in effect, so any
//! later agent process can end one, and each ends at its deadline without an agent. Files record only which requests
//! have been served.

mod destinations;
mod drill;
mod journal;

use crate::config::AgentConfig;
use crate::engine::{Views, container_id};
use barque_host::fault::{self as host, FaultNamespace, stress};
use barque_model::TaskId;
use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{KillProcess, Kind};
use barque_proxy_api::ProxyLink;
use barque_runtime::Runtime;
use barque_streams::task_fault::{self, InvalidFault};
use journal::Journal;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Instant;
use tokio::sync::OwnedMutexGuard;

/// A fault cannot be injected or ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FaultError {
    #[error("faults in tasks need an agent that runs real containers as root")]
    Unsupported,
    #[error(transparent)]
    Invalid(#[from] InvalidFault),
    #[error("the ID of a fault must consist of 1 to 64 letters, digits and hyphens")]
    InvalidId,
    #[error("task {0} has no running container on this instance")]
    NotRunning(TaskId),
    #[error("a container of task {0} is restarting, so its fault cannot be ended yet")]
    Restarting(TaskId),
    #[error("the task has no process named '{name}'; it has: {known}")]
    NoProcess { name: String, known: String },
    #[error("the name {0} has no IPv4 address for the task")]
    Unresolved(String),
    #[error("failed to record the fault in the agent's data directory: {0}")]
    Journal(#[source] io::Error),
    /// The outcome of an earlier request for the same fault.
    #[error("{0}")]
    Recorded(String),
    #[error(transparent)]
    Host(#[from] host::FaultError),
}

/// The directory of the records of faults, in the agent's data directory.
const DIRECTORY: &str = "faults";

/// Returns whether an agent can inject faults into its tasks.
pub(crate) fn is_supported(config: &AgentConfig, runtime: &dyn Runtime) -> bool {
    runtime.name() != "sim"
        && !barque_host::privileges::is_rootless()
        && config.state.mountable_dir().is_some()
}

/// Injects and ends faults.
pub(crate) struct Faults {
    runtime: Arc<dyn Runtime>,
    views: Views,
    /// The agent's data directory, or `None` if it cannot inject faults.
    data_dir: Option<PathBuf>,
    proxy: Option<ProxyLink>,
    ingress_dns: Option<SocketAddr>,
    locks: Mutex<BTreeMap<TaskId, Weak<tokio::sync::Mutex<()>>>>,
}

/// A task whose faults no other request changes meanwhile.
pub(crate) struct Target {
    task: TaskId,
    /// The init processes of the running containers, starting with the essential ones.
    inits: Vec<u32>,
    /// Whether a container that will run again has no process now, so that its namespace cannot be reached.
    is_restarting: bool,
    _lock: OwnedMutexGuard<()>,
}

impl Faults {
    pub(crate) fn new(config: &AgentConfig, runtime: &Arc<dyn Runtime>, views: &Views) -> Self {
        Self {
            runtime: Arc::clone(runtime),
            views: views.clone(),
            data_dir: config.state.mountable_dir().filter(|_| is_supported(config, runtime.as_ref())),
            proxy: config.proxy.clone(),
            ingress_dns: config.ingress_dns,
            locks: Mutex::default(),
        }
    }

    /// Locks a task and finds its containers. A task that has stopped has none.
    pub(crate) async fn target(&self, task: TaskId) -> Result<Target, FaultError> {
        self.data_dir.as_ref().ok_or(FaultError::Unsupported)?;

        let lock = {
            let mut locks = self.locks.lock();
            locks.retain(|_, lock| lock.strong_count() > 0);

            let lock = locks.get(&task).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(task, Arc::downgrade(&lock));
            lock
        };
        let lock = lock.lock_owned().await;

        let (inits, is_restarting) = self.inits(task).await;
        Ok(Target { task, inits, is_restarting, _lock: lock })
    }

    /// Returns the values of [`Target::inits`] and [`Target::is_restarting`].
    async fn inits(&self, task: TaskId) -> (Vec<u32>, bool) {
        let view = self.views.get(task).filter(|view| view.stopped_at.is_none());
        let mut containers: Vec<_> = view.iter().flat_map(|view| &view.containers).collect();
        containers.sort_by_key(|container| !container.essential);

        let mut inits = Vec::new();
        let mut is_restarting = false;
        for container in containers {
            match self.runtime.process_id(&container_id(task, &container.name)).await {
                Ok(init) => inits.push(init),
                Err(_) => is_restarting |= container.started_at.is_some() && !container.has_ended,
            }
        }
        (inits, is_restarting)
    }

    /// Starts `fault`, or ends it for `None`. Only the first request for an ID and a task can start a fault, and later
    /// ones receive its outcome.
    pub(crate) async fn change_once(
        &self,
        task: TaskId,
        id: &str,
        fault: Option<&TaskFault>,
        deadline: Instant,
    ) -> Result<(), FaultError> {
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if !(1..=64).contains(&id.len()) || !id.bytes().all(is_valid) {
            return Err(FaultError::InvalidId);
        }

        let target = self.target(task).await?;
        let journal = Journal::new(self.data_dir.as_ref().ok_or(FaultError::Unsupported)?, task, id);

        let Some(fault) = fault else {
            // A full disk must not keep a fault in effect.
            let recorded = journal.record(&Ok(())).await;
            return target.stop(id).await.and(recorded);
        };
        if let Some(outcome) = journal.claim().await? {
            return outcome;
        }

        let outcome = target.start(id, fault, deadline).await;
        journal.record(&outcome).await.and(outcome)
    }
}

impl Target {
    /// Injects a fault until `deadline`. After an error, no network fault or CPU stress of that name is in effect.
    pub(crate) async fn start(
        &self,
        name: &str,
        fault: &TaskFault,
        deadline: Instant,
    ) -> Result<(), FaultError> {
        let init = *self.inits.first().ok_or(FaultError::NotRunning(self.task))?;

        let kind = task_fault::validate(fault)?;
        if let Kind::KillProcess(kill) = kind {
            return self.kill(kill);
        }
        if let Kind::CpuStress(load) = kind {
            return Ok(stress::start(
                &stress_name(self.task, name),
                init,
                load.workers,
                load.percent,
                deadline,
            )
            .await?);
        }

        let namespaces = self.namespaces();
        let first = namespaces.first().ok_or(host::FaultError::HostNetwork)?;
        let Some(fault) = destinations::resolve(first, kind).await? else { return Ok(()) };

        for namespace in &namespaces {
            if let Err(error) = namespace.inject(name, fault.clone(), deadline).await {
                // The first error explains more than one during the cleanup.
                let _ = self.stop(name).await;
                return Err(error.into());
            }
        }
        Ok(())
    }

    /// Ends a fault, if it is in effect. After an error it may still be.
    pub(crate) async fn stop(&self, name: &str) -> Result<(), FaultError> {
        stress::stop(&stress_name(self.task, name)).await;

        for namespace in self.namespaces() {
            namespace.remove(name).await?;
        }
        if self.is_restarting { Err(FaultError::Restarting(self.task)) } else { Ok(()) }
    }

    /// Returns the names of the network faults that are in effect.
    pub(crate) async fn network_faults(&self) -> Result<Vec<String>, FaultError> {
        let namespace = self.namespaces().into_iter().next().ok_or(host::FaultError::HostNetwork)?;
        Ok(namespace.faults().await?)
    }

    fn kill(&self, KillProcess { process_name, force }: &KillProcess) -> Result<(), FaultError> {
        let containers = self.inits.iter().filter_map(|init| host::container_processes(*init).ok());
        let processes: Vec<_> = containers.flatten().collect();
        if host::signal_by_name(&processes, process_name, *force) > 0 {
            return Ok(());
        }

        let names: BTreeSet<String> =
            processes.iter().filter_map(|process| Some(process.stat().ok()?.comm)).collect();
        let known = Vec::from_iter(names.into_iter().take(10)).join(", ");
        Err(FaultError::NoProcess { name: process_name.clone(), known })
    }

    /// Returns the task's own network namespaces: one in `awsvpc` mode, and one per container in `bridge` mode.
    fn namespaces(&self) -> Vec<FaultNamespace> {
        let mut seen = BTreeSet::new();
        let opened = self.inits.iter().filter_map(|init| FaultNamespace::open(network_of(*init)).ok());
        opened.filter(|namespace| !namespace.is_host() && seen.insert(namespace.id())).collect()
    }
}

/// Returns the name of a task's CPU stress among all on the host.
fn stress_name(task: impl std::fmt::Display, name: &str) -> String {
    format!("{task}/{name}")
}

fn network_of(init: u32) -> PathBuf {
    format!("/proc/{init}/ns/net").into()
}
