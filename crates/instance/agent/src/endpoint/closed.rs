//! The answers without the doors: what an agent says to whoever would come through one.

use super::directions::Directions;
use super::doors::answers;
use super::path_id::PathSecret;
use super::state::{Endpoint, Given, OpenDoors, Owner};
use crate::checkpoint::{StateLocation, TaskMemory};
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

/// Asks as often as it likes.
const UNLIMITED: RequestRate = RequestRate { steady: u32::MAX, burst: u32::MAX };

/// Those of an agent that hears no master, whose tasks all run.
pub struct ClosedDoors {
    endpoint: Arc<Endpoint>,
    people: Router,
}

impl std::fmt::Debug for ClosedDoors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClosedDoors").finish_non_exhaustive()
    }
}

impl ClosedDoors {
    /// Of an agent with these tasks. Those that have a role get these credentials, whichever it is.
    #[must_use]
    pub fn new(
        runtime: Arc<dyn Runtime>,
        tasks: Vec<(Task, TaskDefinition)>,
        credentials: RoleCredentials,
    ) -> Self {
        let views = Views::default();
        for (task, definition) in tasks {
            views.put(running(task, definition));
        }
        let state = StateLocation::Memory(crate::MemoryCheckpoint::default());
        let config = AgentConfig::new("default", "i-1", "us-east-1a", Vec::new(), state);
        let session = Arc::default();
        let pages = Introspection::new(&config, views.clone(), Arc::clone(&session));
        let endpoint = Endpoint {
            runtime,
            views,
            session,
            zone: config.zone,
            tags: Vec::new(),
            address: None,
            roles: BTreeMap::from([("*".to_owned(), credentials)]),
            given: Given::default(),
            rate: UNLIMITED,
            names: Arc::default(),
            log_deliveries: Arc::new(crate::log_delivery::LogDeliveries::new(BTreeMap::new())),
            directions: Arc::new(Directions::well_known(PathSecret::draw())),
            doors: OpenDoors::default(),
            master: watch::channel(None).1,
        };
        Self { endpoint: Arc::new(endpoint), people: introspection::router(pages) }
    }

    /// What paths call a container.
    #[must_use]
    pub fn path_id(&self, task: TaskId, container: &str) -> String {
        self.endpoint.directions.secret().id_of(&container_id(task, container))
    }

    /// What a container is answered at the door that it has for itself.
    pub fn of_container(&self, task: TaskId, container: &str) -> Router {
        answers(&self.endpoint, Owner::Container(container_id(task, container)), Vec::new())
    }

    /// What whoever is in the machine's network is answered there.
    pub fn of_machine(&self) -> Router {
        answers(&self.endpoint, Owner::Machine, Vec::new())
    }

    /// What people on the machine are answered.
    pub fn of_people(&self) -> Router {
        self.people.clone()
    }
}

/// A task whose containers all run.
fn running(task: Task, definition: TaskDefinition) -> TaskView {
    let containers = definition.spec.containers.iter().map(|container| ContainerProgress {
        phase: Phase::Running,
        runtime_id: container_id(task.id, &container.name).to_string(),
        ..ContainerProgress::default()
    });
    let progress = Progress { containers: containers.collect(), ..Progress::default() };
    let definitions = definition.spec.containers.clone();
    let run = TaskRun::resume(task.id, definitions, Settings::default(), progress.clone());
    let memory = TaskMemory {
        generation: task.generation,
        task: task.into(),
        definition: definition.into(),
        image_digests: Arc::default(),
        progress,
        end_is_committed: false,
    };
    TaskView::new(&Arc::new(memory), &run, run.report())
}
