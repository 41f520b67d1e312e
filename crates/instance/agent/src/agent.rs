//! An agent from its start to its end.

use crate::assignment::Fence;
use crate::checkpoint::{Checkpoint, Identity, Remembered};
use crate::cleanup::Cleaner;
use crate::clock::{Contact, Lease};
use crate::config::AgentConfig;
use crate::endpoint::{self, Directions, Endpoint, MetadataFiles, OpenDoors};
use crate::engine::{Shared, Supervisor};
use crate::error::AgentError;
use crate::introspection::{self, Introspection};
use crate::log_delivery::{self, LogDeliveries};
use crate::machine;
use crate::names::{self, Names};
use crate::naming;
use crate::origin::{self, Origin};
use crate::security_groups;
use crate::session::{self, MasterList, Session};
use crate::session_view::{Connections, SessionView};
use crate::stream::Streams;
use crate::task_network::{self, own_address};
use crate::usage;
use barque_host::door::MachineDoor;
use barque_model::ClusterName;
use barque_model_codec::ToProto;
use barque_proto::agent::v1::{DoorRecord, Hello};
use barque_runtime::{Door, Runtime};
use futures::FutureExt;
use parking_lot::Mutex;
use std::future::Future;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Orders that may wait for the supervisor.
const COMMANDS_MAX: usize = 64;
/// Forgotten tasks that may wait for the session.
const FORGOTTEN_MAX: usize = 1024;

/// The agent of one container instance. It has no globals: thousands may run in one process.
#[derive(Debug)]
pub struct Agent;

impl Agent {
    /// Whether the data directory is a copy of another agent's. If so, call [`Agent::refuse_copy`] without opening a runtime: the
    /// copied records name the original's processes.
    #[must_use]
    pub fn is_copy(config: &AgentConfig) -> bool {
        Origin::of(config).copied_from().is_some()
    }

    /// Checks that the data directory is not a copy. A copy is reported to a master, which raises an alarm.
    ///
    /// # Errors
    /// [`AgentError::Duplicate`] for a copy.
    pub async fn refuse_copy(config: &AgentConfig) -> Result<(), AgentError> {
        let origin = Origin::of(config);
        let Some(instance) = origin.copied_from() else { return Ok(()) };
        Box::pin(session::report_copy(config, instance)).await;
        Err(origin.error(instance))
    }

    /// Runs until `shutdown` is cancelled (`Ok`) or the agent cannot go on. Containers run on in either case, and an agent
    /// that is started again with the same state finds them.
    ///
    /// # Errors
    /// See [`AgentError`].
    pub async fn run(
        config: AgentConfig,
        runtime: Arc<dyn Runtime>,
        shutdown: CancellationToken,
    ) -> Result<(), AgentError> {
        check(&config)?;
        Self::refuse_copy(&config).await?;
        // Its own token: a part that breaks stops the others, not those of other agents.
        let stop = shutdown.child_token();
        let _stops_on_drop = stop.clone().drop_guard();
        let listener = match config.introspection {
            Some(address) => Some(introspection::bind(address).await?),
            None => None,
        };
        let checkpoint = Checkpoint::open(&config.state).await?;
        let Remembered { identity, tasks, heard, delivered, door } = checkpoint.read()?;
        let known = (naming::scope(&identity), Contact::resume(heard), LogDeliveries::new(delivered));
        let answering = Answering::prepare(&config, &checkpoint, &door, runtime.doors()).await?;
        let view = Arc::new(Mutex::new(SessionView { identity: identity.clone(), master: None }));
        let directions = answering.as_ref().map(|answering| Arc::clone(&answering.directions));
        let hello = hello(&config, runtime.as_ref(), directions.as_deref());
        let told = (directions, metadata_files(&config, &view));
        let shared = Arc::new(Shared::new(&config, runtime, checkpoint.clone(), known, told, stop.clone()));
        let (origin, incarnation) = resume(&config, &identity, &shared).await;
        let generations = tasks.iter().map(|(id, memory)| (*id, memory.generation)).collect();
        let mut fence = Fence::new(identity.generation, identity.recovered_at, generations);
        let (forgotten, forgotten_rx) = mpsc::channel(FORGOTTEN_MAX);
        let (commands, commands_rx) = mpsc::channel(COMMANDS_MAX);
        let supervisor =
            Supervisor::start(Arc::clone(&shared), tasks, config.stopped_tasks_max, forgotten).await?;
        fence.containers_tell(supervisor.newest_generation);
        let (connections, connected) = watch::channel(None);
        let cleaner = Arc::new(Cleaner::new(Arc::clone(&shared), config.cleanup.clone(), commands.clone()));
        let streams = Streams::new(&shared, &config, &cleaner, &view);
        let session = Session {
            hello,
            masters: MasterList::new(config.masters.clone(), identity.masters.clone()),
            shared: Arc::clone(&shared),
            checkpoint,
            identity,
            origin,
            incarnation,
            view: Arc::clone(&view),
            connections,
            timing: config.timing,
            security: config.security.clone(),
            fence,
            commands,
            forgotten: forgotten_rx,
            streams: streams.clone(),
            lease: Lease::default(),
            was_welcome: false,
            welcomed: config.welcomed.clone(),
        };

        let mut parts = Parts::default();
        parts.start("the supervisor of tasks", supervisor.run(commands_rx, config.timing.list_interval));
        parts.start("the session", session.run());
        parts.start("the clean-up", cleaner.run());
        parts.start_followers(&config, &shared);
        if let Some(answering) = answering {
            parts.answer_containers(&config, &shared, &view, connected.clone(), answering);
        }
        if let Some(listener) = listener {
            let pages = Introspection::new(&config, shared.views.clone(), view);
            parts.start("introspection", introspection::serve(listener, pages, connected, stop.clone()));
        }
        let outcome = parts.run(&stop).await;
        streams.wind_up().await;
        // The last word on every task, for the next start.
        shared.checkpoint.sync().await?;
        outcome
    }
}

/// Lets remembered tasks resume at once if a master has accepted this incarnation before. Returns the origin and the incarnation.
async fn resume(config: &AgentConfig, identity: &Identity, shared: &Shared) -> (Origin, String) {
    let (origin, incarnation) = (Origin::of(config), origin::incarnation(config));
    // Earlier releases recorded neither.
    if let Some(instance) = identity.instance {
        origin.record(instance).await;
    }
    if identity.incarnation.is_empty() || identity.incarnation == incarnation {
        shared.admitted.cancel();
    }
    (origin, incarnation)
}

/// The files in which containers read about themselves, if the operator wants any.
fn metadata_files(config: &AgentConfig, session: &Arc<Mutex<SessionView>>) -> Option<MetadataFiles> {
    let dir = config.state.mountable()?;
    config.metadata_files.then(|| MetadataFiles {
        root: dir.join("metadata"),
        session: Arc::clone(session),
        zone: config.zone.clone(),
        address: config.address.or_else(|| own_address(&config.masters)),
    })
}

/// What it takes to answer containers.
struct Answering {
    directions: Arc<Directions>,
    machine: Option<MachineDoor>,
    doors: mpsc::Receiver<Door>,
}

impl Answering {
    async fn prepare(
        config: &AgentConfig,
        checkpoint: &Checkpoint,
        before: &DoorRecord,
        doors: Option<mpsc::Receiver<Door>>,
    ) -> Result<Option<Self>, AgentError> {
        let Some(doors) = doors else { return Ok(None) };
        let (directions, machine) =
            Directions::settle(checkpoint, before, config.tasks.allows_host_network()).await?;
        Ok(Some(Self { directions: Arc::new(directions), machine, doors }))
    }
}

/// The parts of an agent, each of which ends only when the agent does.
#[derive(Default)]
struct Parts {
    running: JoinSet<(&'static str, Result<(), AgentError>)>,
}

impl Parts {
    fn start(
        &mut self,
        name: &'static str,
        part: impl Future<Output = Result<(), AgentError>> + Send + 'static,
    ) {
        // An `async` block would hold the part twice.
        self.running.spawn(part.map(move |ended| (name, ended)));
    }

    /// The parts that need nothing but the shared state.
    fn start_followers(&mut self, config: &AgentConfig, shared: &Arc<Shared>) {
        self.start("the security groups", security_groups::follow(Arc::clone(shared)));
        self.start("the delivery of logs", log_delivery::run(Arc::clone(shared)));
        self.start("the task network", task_network::follow(Arc::clone(shared)));
        if config.tells_usage {
            self.start(
                "the usage of containers",
                usage::watch(Arc::clone(shared), config.timing.usage_interval),
            );
        }
    }

    /// What containers are told at their doors.
    fn answer_containers(
        &mut self,
        config: &AgentConfig,
        shared: &Shared,
        session: &Arc<Mutex<SessionView>>,
        connections: watch::Receiver<Option<Connections>>,
        answering: Answering,
    ) {
        let names = Arc::new(Names::default());
        let watch = names::Watch { names: Arc::clone(&names), connections: connections.clone() };
        self.start("the names of services", watch.run(shared.stop.clone()));
        let endpoint = Endpoint {
            doors: OpenDoors::default(),
            names,
            tags: config.tags.clone(),
            runtime: Arc::clone(&shared.runtime),
            views: shared.views.clone(),
            session: Arc::clone(session),
            zone: config.zone.clone(),
            address: config.address.or_else(|| own_address(&config.masters)),
            roles: config.roles.clone(),
            given: endpoint::Given::default(),
            rate: config.metadata_rate,
            log_deliveries: Arc::clone(&shared.log_deliveries),
            directions: answering.directions,
            master: connections,
        };
        let serve =
            endpoint::serve(Arc::new(endpoint), answering.machine, answering.doors, shared.stop.clone());
        self.start("the doors of containers", serve);
    }

    /// Waits for all of them; the first that fails or ends too early stops the others.
    async fn run(mut self, stop: &CancellationToken) -> Result<(), AgentError> {
        let mut outcome = Ok(());
        while let Some(ended) = self.running.join_next().await {
            let ended = match ended {
                Ok((name, Ok(()))) if !stop.is_cancelled() => {
                    Err(AgentError::Broken(format!("{name} ended")))
                }
                Ok((_, ended)) => ended,
                Err(error) => Err(AgentError::Broken(error.to_string())),
            };
            stop.cancel();
            outcome = outcome.and(ended);
        }
        outcome
    }
}

fn check(config: &AgentConfig) -> Result<(), AgentError> {
    ClusterName::new(&config.cluster).map_err(|error| AgentError::Config(error.to_string()))?;
    for attribute in &config.attributes {
        attribute.validate().map_err(|error| AgentError::Config(error.to_string()))?;
    }
    if config.masters.is_empty() {
        return Err(AgentError::Config("name at least one master, as host:port".to_owned()));
    }
    Ok(())
}

fn hello(config: &AgentConfig, runtime: &dyn Runtime, directions: Option<&Directions>) -> Hello {
    Hello {
        cluster: config.cluster.clone(),
        name: config.name.clone(),
        resources: Some(machine::resources(config).to_proto()),
        reserved_ports: config.reserved_ports.to_proto(),
        devices: machine::devices(config).to_proto(),
        attributes: machine::attributes(config, runtime, directions).to_proto(),
        tags: config.tags.to_proto(),
        agent_version: config.agent_version.clone(),
        runtime_version: match config.runtime_version.as_str() {
            "" => runtime.name().to_owned(),
            version => version.to_owned(),
        },
        ..Hello::default()
    }
}
