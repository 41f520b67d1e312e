//! The faults of drills. A drill ends with its stream, so an agent that restarts ends those of its predecessor.

use super::{DIRECTORY, FaultError, Faults, network_of, stress_name};
use barque_host::fault::{self as host, FaultNamespace, NetworkFault, stress};
use barque_model::TaskId;
use barque_proto::types::v1::TaskFault;
use barque_runtime::Protocol;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;
use std::{fs, io};

const NAME_PREFIX: &str = "drill-";
const HOST_NETWORK: &str = "/proc/self/ns/net";

/// Where a drill injects its fault. It is stored in a file with the fault's name.
#[derive(Serialize, Deserialize)]
pub(crate) struct Drill {
    name: String,
    tasks: Vec<String>,
    namespaces: BTreeSet<PathBuf>,
}

impl Faults {
    /// Injects `fault` into `tasks` until `deadline`. After an error, it is in effect in none of them.
    pub(crate) async fn impair(
        &self,
        tasks: &[TaskId],
        fault: &TaskFault,
        deadline: Instant,
    ) -> Result<Drill, FaultError> {
        let drill = self.begin_drill(tasks, Vec::new()).await?;

        let start = async |task: &TaskId| self.target(*task).await?.start(&drill.name, fault, deadline).await;
        let started = join_all(tasks.iter().map(start)).await.into_iter().collect();
        self.keep_if(started, drill).await
    }

    /// Blocks the traffic of all tasks and load balancer nodes until `deadline`, as if the host had been lost. An agent
    /// that cannot inject faults blocks nothing.
    pub(crate) async fn cut_off(&self, deadline: Instant) -> Result<Option<Drill>, FaultError> {
        let Some(data_dir) = &self.data_dir else { return Ok(None) };

        let config = self.proxy.as_ref().and_then(|link| link.config.borrow().clone());
        let nodes = config.iter().flat_map(|config| config.nodes.values());
        let interfaces = nodes.filter_map(|node| self.runtime.interface_namespace(&node.interface));

        let tasks: Vec<TaskId> = self.views.all().iter().map(|view| view.id).collect();
        let drill = self.begin_drill(&tasks, interfaces.chain([HOST_NETWORK.into()]).collect()).await?;

        let started = async {
            let endpoints = self.endpoints_on_host(data_dir, &tasks).await?;
            let inject = async |namespace: FaultNamespace| {
                let is_host = namespace.is_host();
                let fault = if is_host {
                    NetworkFault::Unreachable(endpoints.clone())
                } else {
                    NetworkFault::Isolation
                };
                Ok(namespace.inject(&drill.name, fault, deadline).await?)
            };
            join_all(open_distinct(&drill.namespaces).map(inject)).await.into_iter().collect()
        };
        let started = started.await;
        self.keep_if(started, drill).await.map(Some)
    }

    /// Returns the sockets of the proxy, the DNS server and the tasks in the host's own network. Nothing else there is
    /// blocked, because that network also carries SSH and possibly a master.
    async fn endpoints_on_host(
        &self,
        data_dir: &Path,
        tasks: &[TaskId],
    ) -> Result<Vec<host::Endpoint>, FaultError> {
        let mut processes = host::processes_using(&data_dir.join("proxy"));
        for task in tasks {
            for init in self.inits(*task).await.0 {
                if FaultNamespace::open(network_of(init)).is_ok_and(|namespace| namespace.is_host()) {
                    processes.extend(host::container_processes(init).unwrap_or_default());
                }
            }
        }

        let dns = self.ingress_dns.iter().flat_map(|at| [(Protocol::Udp, *at), (Protocol::Tcp, *at)]);
        Ok(host::listening_endpoints(&processes)?.into_iter().chain(dns).collect())
    }

    /// Ends a drill's fault before its deadline, and removes its traces after it.
    pub(crate) async fn end_drill(&self, mut drill: Drill) {
        // A container that has restarted has another process, but may still have its namespace.
        for task in &drill.tasks {
            stress::stop(&stress_name(task, &drill.name)).await;

            let Ok(task) = task.parse() else { continue };
            drill.namespaces.extend(self.inits(task).await.0.into_iter().map(network_of));
        }

        let remove = async |namespace: FaultNamespace| namespace.remove(&drill.name).await;
        for error in
            join_all(open_distinct(&drill.namespaces).map(remove)).await.into_iter().filter_map(Result::err)
        {
            tracing::warn!(%error, "failed to end a fault before its deadline");
        }

        if let Some(directory) = self.directory() {
            let _ = fs::remove_file(directory.join(&drill.name));
        }
    }

    /// Ends the drills that an earlier process of this agent has begun.
    pub(crate) async fn end_abandoned_drills(&self) {
        let files = self.directory().into_iter().flat_map(fs::read_dir).flatten().flatten();
        let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(NAME_PREFIX));
        let drills: Vec<Drill> =
            files.filter_map(|file| serde_json::from_slice(&fs::read(file.path()).ok()?).ok()).collect();

        for drill in drills {
            self.end_drill(drill).await;
        }
    }

    fn directory(&self) -> Option<PathBuf> {
        Some(self.data_dir.as_ref()?.join(DIRECTORY))
    }

    /// Records a drill. The record is not synced, because no fault survives a reboot.
    async fn begin_drill(&self, tasks: &[TaskId], mut namespaces: Vec<PathBuf>) -> Result<Drill, FaultError> {
        let directory = self.directory().ok_or(FaultError::Unsupported)?;
        for task in tasks {
            namespaces.extend(self.inits(*task).await.0.into_iter().map(network_of));
        }

        let drill = Drill {
            name: format!("{NAME_PREFIX}{:016x}", rand::random::<u64>()),
            tasks: tasks.iter().map(ToString::to_string).collect(),
            namespaces: namespaces.into_iter().collect(),
        };
        let write = || -> io::Result<()> {
            fs::create_dir_all(&directory)?;
            fs::write(directory.join(&drill.name), serde_json::to_vec(&drill)?)
        };
        write().map_err(FaultError::Journal)?;
        Ok(drill)
    }

    async fn keep_if(&self, started: Result<(), FaultError>, drill: Drill) -> Result<Drill, FaultError> {
        let Err(error) = started else { return Ok(drill) };

        self.end_drill(drill).await;
        Err(error)
    }
}

/// Opens each namespace once. A path is skipped if its container has exited.
fn open_distinct(paths: &BTreeSet<PathBuf>) -> impl Iterator<Item = FaultNamespace> + use<> {
    let opened = paths.iter().flat_map(FaultNamespace::open);
    opened.map(|namespace| (namespace.id(), namespace)).collect::<BTreeMap<_, _>>().into_values()
}
