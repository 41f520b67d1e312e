//! The agent's HTTP routers without any listeners, for calling them in process.

use super::listeners::listener_router;
use super::locator::EndpointLocator;
use super::path_id::PathSecret;
use super::state::{CredentialCache, Endpoint, Owner};
use crate::checkpoint::{StateLocation, TaskState};
use crate::config::{AgentConfig, RequestRate};
use crate::engine::{TaskView, Views, container_id};
use crate::introspection::{self, Introspection};
use crate::role::RoleCredentials;
use axum::Router;
use barque_model::{Task, TaskDefinition, TaskId};
use barque_runtime::Runtime;
use barque_task_engine::{ContainerProgress, Phase, Progress, Settings, TaskRun};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// A rate that imposes no limit.
const UNLIMITED: RequestRate = RequestRate { steady: u32::MAX, burst: u32::MAX };

/// The routers of an agent that has no master and whose tasks are all running.
pub struct OfflineRouters {
    endpoint: Arc<Endpoint>,
    introspection_router: Router,
}

impl std::fmt::Debug for OfflineRouters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OfflineRouters").finish_non_exhaustive()
    }
}

impl OfflineRouters {
    /// Creates the routers for an agent with these tasks. Every task with a role gets `credentials`.
    #[must_use]
    pub fn new(
        runtime: Arc<dyn Runtime>,
        tasks: Vec<(Task, TaskDefinition)>,
        credentials: RoleCredentials,
    ) -> Self {
        let views = Views::default();
        for (task, definition) in tasks {
            views.put(running_view(task, definition));
        }
        let state = StateLocation::Memory(crate::MemoryCheckpoint::default());
        let config = AgentConfig::new("default", "i-1", "us-east-1a", Vec::new(), state);
        let session = Arc::default();
        let pages = Introspection::new(&config, views.clone(), Arc::clone(&session));
        let endpoint = Endpoint {
            faults: Arc::new(crate::fault::Faults::new(&config, &runtime, &views)),
            runtime,
            views,
            session,
            zone: config.zone,
            tags: Vec::new(),
            roles: BTreeMap::from([("*".to_owned(), credentials)]),
            pool: crate::pool::Pool::default(),
            credential_cache: CredentialCache::default(),
            rate: UNLIMITED,
            dns_sockets: Default::default(),
            functions: Arc::default(),
            log_deliveries: Arc::new(crate::log_delivery::LogDeliveries::new(BTreeMap::new())),
            locator: Arc::new(EndpointLocator::well_known(PathSecret::generate())),
            master: watch::channel(None).1,
        };
        Self { endpoint: Arc::new(endpoint), introspection_router: introspection::router(pages) }
    }

    /// Returns the ID that identifies a container in request paths.
    #[must_use]
    pub fn path_id(&self, task: TaskId, container: &str) -> String {
        self.endpoint.locator.secret().id_of(&container_id(task, container))
    }

    /// Returns the router for a container's own metadata listener.
    pub fn container_router(&self, task: TaskId, container: &str) -> Router {
        listener_router(&self.endpoint, Owner::Container(container_id(task, container)))
    }

    /// Returns the router for the metadata listener on the host network.
    pub fn host_router(&self) -> Router {
        listener_router(&self.endpoint, Owner::Host)
    }

    /// Returns the introspection router.
    pub fn introspection_router(&self) -> Router {
        self.introspection_router.clone()
    }
}

/// Returns the view of a task whose containers are all running.
fn running_view(task: Task, definition: TaskDefinition) -> TaskView {
    let containers = definition.spec.containers.iter().map(|container| ContainerProgress {
        phase: Phase::Running,
        runtime_id: container_id(task.id, &container.name).to_string(),
        ..ContainerProgress::default()
    });
    let progress = Progress { containers: containers.collect(), ..Progress::default() };
    let definitions = definition.spec.containers.clone();
    let run = TaskRun::resume(task.id, definitions, Settings::default(), progress.clone());
    let memory = TaskState {
        generation: task.generation,
        task: task.into(),
        definition: definition.into(),
        image_digests: Arc::default(),
        excluded_host_ports: Arc::default(),
        progress,
        is_stop_committed: false,
    };
    TaskView::new(&Arc::new(memory), &run, run.report())
}
