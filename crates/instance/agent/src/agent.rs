//! Starts the agent's components and runs them until shutdown.

use crate::assignment::Fence;
use crate::checkpoint::{Checkpoint, Identity, RestoredState};
use crate::cleanup::GarbageCollector;
use crate::clock::{LastContact, Lease};
use crate::config::AgentConfig;
use crate::endpoint::{self, Endpoint, EndpointLocator, MetadataFiles};
use crate::engine::{Command, Shared, Supervisor};
use crate::error::AgentError;
use crate::host_shutdown::HostShutdown;
use crate::introspection::{self, Introspection};
use crate::log_delivery::{self, LogDeliveries};
use crate::names::{self, Names};
use crate::origin::{self, Origin};
use crate::proxy::ProxySync;
use crate::session::{self, MasterList, Session};
use crate::session_view::{Connections, SessionView};
use crate::stream::Streams;
use crate::task_client::TaskClient;
use crate::{machine, naming, security_groups, task_network, usage};
use barque_host::metadata_listener::HostMetadataListener;
use barque_model::ClusterName;
use barque_model_codec::ToProto;
use barque_proto::agent::v1::{Hello, MetadataListenerRecord};
use barque_runtime::{MetadataListener, Runtime};
use futures::FutureExt;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use std::future::Future;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Capacity of the supervisor's command channel.
const COMMAND_CHANNEL_CAPACITY: usize = 64;
/// Capacity of the channel that notifies the session of evicted tasks.
const EVICTED_CHANNEL_CAPACITY: usize = 1024;

/// The agent of one container instance. It has no global state, so thousands can run in one process.
#[derive(Debug)]
pub struct Agent;

impl Agent {
    /// Returns whether the data directory is a copy of another agent's. If so, call [`Agent::reject_copy`]
    /// without opening a runtime, because the copied records refer to the original's processes.
    #[must_use]
    pub fn is_copy(config: &AgentConfig) -> bool {
        Origin::new(config).copied_from().is_some()
    }

    /// Checks that the data directory is not a copy. A copy is reported to a master, which raises an alarm.
    ///
    /// # Errors
    ///
    /// Returns [`AgentError::Duplicate`] if it is a copy.
    pub async fn reject_copy(config: &AgentConfig) -> Result<(), AgentError> {
        let origin = Origin::new(config);
        let Some(instance) = origin.copied_from() else { return Ok(()) };
        Box::pin(session::report_copy(config, instance)).await;
        Err(origin.error(instance))
    }

    /// Runs the agent until `shutdown` is cancelled or a fatal error occurs. Containers keep running in
    /// either case, and an agent restarted with the same state adopts them.
    ///
    /// # Errors
    ///
    /// Returns an [`AgentError`] if the configuration is invalid, the data directory is a copy or unusable,
    /// or a component fails.
    pub async fn run(
        config: AgentConfig,
        runtime: Arc<dyn Runtime>,
        shutdown: CancellationToken,
    ) -> Result<(), AgentError> {
        validate_config(&config)?;
        Self::reject_copy(&config).await?;
        // Use a child token, so that a failing component stops only this agent.
        let stop = shutdown.child_token();
        let _stops_on_drop = stop.clone().drop_guard();
        let listener = OptionFuture::from(config.introspection.map(introspection::bind)).await.transpose()?;
        let checkpoint = Checkpoint::open(&config.state).await?;
        let stored = checkpoint.read()?;
        let RestoredState { identity, tasks, last_contact, log_positions, metadata_endpoint, .. } = stored;
        let restored =
            (naming::scope(&identity), LastContact::resume(last_contact), LogDeliveries::new(log_positions));
        let dns = names::Sockets::inherit(&config).await;
        let sockets = runtime.metadata_listeners();
        let endpoint = EndpointSetup::prepare(&config, &checkpoint, &metadata_endpoint, sockets).await?;
        let view = Arc::new(Mutex::new(SessionView { identity: identity.clone(), master: None }));
        let directions = endpoint.as_ref().map(|setup| Arc::clone(&setup.directions));
        let hello = hello(&config, runtime.as_ref(), directions.as_deref());
        let metadata = (directions, metadata_files(&config, &view));
        let (connections, connected) = watch::channel(None);
        let client = TaskClient { connections: connected.clone(), session: Arc::clone(&view) };
        let shared = Shared::new(&config, runtime, checkpoint, restored, metadata, client, stop.clone());
        let shared = Arc::new(shared);
        task_network::restore(&shared, stored.task_network.as_ref()).await;
        shared.faults.end_abandoned_drills().await;
        let (origin, incarnation) = resume(&config, &identity, &shared).await;
        let generations = tasks.iter().map(|(id, memory)| (*id, memory.generation)).collect();
        let mut fence = Fence::new(identity.generation, identity.recovered_at, generations);
        let (evicted, evicted_rx) = mpsc::channel(EVICTED_CHANNEL_CAPACITY);
        let (commands, commands_rx) = mpsc::channel(COMMAND_CHANNEL_CAPACITY);
        let supervisor = Supervisor::start(shared.clone(), tasks, evicted).await?;
        config.liveness.attach(&commands);
        fence.observe_container_generation(supervisor.newest_generation);
        let cleaner =
            Arc::new(GarbageCollector::new(shared.clone(), config.cleanup.clone(), commands.clone()));
        let streams = Streams::new(&shared, &config, &cleaner, &view, stored.ssm_commands);
        let session = Session {
            hello,
            masters: master_list(&config, &identity.masters),
            shared: Arc::clone(&shared),
            checkpoint: shared.checkpoint.clone(),
            identity,
            origin,
            incarnation,
            view: Arc::clone(&view),
            connections,
            timing: config.timing,
            security: config.security.clone(),
            fence,
            commands: commands.clone(),
            forgotten: evicted_rx,
            streams: streams.clone(),
            lease: Lease::default(),
            was_accepted: false,
            accepted: config.welcomed.clone(),
            readiness: config.readiness.clone(),
        };

        let mut components = Components::default();
        components.start("task supervisor", supervisor.run(commands_rx, config.timing.list_interval));
        components.start("session", session.run());
        components.start_background_components(&config, &shared, &view, &connected, cleaner, commands);
        components.start_container_services(&config, &shared, &view, connected.clone(), endpoint, dns).await;
        if let Some(listener) = listener {
            let pages = Introspection::new(&config, shared.views.clone(), view);
            components.start("introspection", introspection::serve(listener, pages, connected, stop.clone()));
        }
        let outcome = components.run(&stop).await;
        streams.join().await;
        // Persist the final task state for the next start.
        shared.checkpoint.sync().await?;
        outcome
    }
}

/// Returns the configured masters and those that earlier sessions reported.
fn master_list(config: &AgentConfig, reported: &[String]) -> MasterList {
    MasterList::new(config.masters.clone(), reported.to_vec())
        .with_observer(config.discovered_masters.clone())
}

/// Lets checkpointed tasks resume immediately if a master has already accepted this incarnation. Returns the
/// origin and the incarnation.
async fn resume(config: &AgentConfig, identity: &Identity, shared: &Shared) -> (Origin, String) {
    let origin = Origin::new(config);
    let incarnation = origin::incarnation(config);
    // The operator deletes the origin file after moving the data directory.
    if let Some(instance) = identity.instance {
        origin.record(instance).await;
    }
    if identity.incarnation.is_empty() || identity.incarnation == incarnation {
        shared.admitted.cancel();
    }
    (origin, incarnation)
}

/// Returns the container metadata file settings, if the operator has enabled them.
fn metadata_files(config: &AgentConfig, session: &Arc<Mutex<SessionView>>) -> Option<MetadataFiles> {
    let dir = config.state.mountable_dir()?;
    config.metadata_files.then(|| MetadataFiles {
        root: dir.join("metadata"),
        session: Arc::clone(session),
        zone: config.zone.clone(),
        address: task_network::host_address(config),
    })
}

/// The resources needed to serve the task metadata endpoint.
struct EndpointSetup {
    directions: Arc<EndpointLocator>,
    host_listener: Option<HostMetadataListener>,
    listeners: mpsc::Receiver<MetadataListener>,
}

impl EndpointSetup {
    async fn prepare(
        config: &AgentConfig,
        checkpoint: &Checkpoint,
        previous: &MetadataListenerRecord,
        listeners: Option<mpsc::Receiver<MetadataListener>>,
    ) -> Result<Option<Self>, AgentError> {
        let Some(listeners) = listeners else { return Ok(None) };
        let (directions, host_listener) =
            EndpointLocator::restore(checkpoint, previous, config.tasks.allows_host_network()).await?;
        Ok(Some(Self { directions: Arc::new(directions), host_listener, listeners }))
    }
}

/// The agent's components, each of which runs until the agent stops.
#[derive(Default)]
struct Components {
    running: JoinSet<(&'static str, Result<(), AgentError>)>,
}

impl Components {
    fn start(
        &mut self,
        name: &'static str,
        component: impl Future<Output = Result<(), AgentError>> + Send + 'static,
    ) {
        // An `async` block would store the future twice.
        self.running.spawn(component.map(move |result| (name, result)));
    }

    /// Starts the components that no other component depends on.
    fn start_background_components(
        &mut self,
        config: &AgentConfig,
        shared: &Arc<Shared>,
        session: &Arc<Mutex<SessionView>>,
        connections: &watch::Receiver<Option<Connections>>,
        cleaner: Arc<GarbageCollector>,
        commands: mpsc::Sender<Command>,
    ) {
        let is_ingress = config.ingress_address.is_some();
        let shutdown = HostShutdown {
            shared: Arc::clone(shared),
            commands,
            connections: connections.clone(),
            is_ingress,
        };
        self.start("shutdown handler", shutdown.run(config.host_shutdown.clone()));

        self.start("garbage collector", cleaner.run());
        if let Some(link) = config.proxy.clone() {
            let sync = ProxySync { link, connections: connections.clone(), session: Arc::clone(session) };
            self.start("proxy configuration watcher", sync.run(Arc::clone(shared)));
        }
        self.start("security group watcher", security_groups::sync_to_runtime(Arc::clone(shared)));
        self.start("log delivery", log_delivery::run(Arc::clone(shared)));
        if let Some(log) = config.own_log.clone() {
            self.start("agent log delivery", log.ship(Arc::clone(shared)));
        }
        self.start("task network watcher", task_network::sync_to_runtime(Arc::clone(shared)));
        if config.reports_usage {
            self.start(
                "usage collector",
                usage::sample_periodically(Arc::clone(shared), config.timing.usage_interval),
            );
        }
    }

    /// Starts the DNS server and its subscriptions.
    async fn start_dns(
        &mut self,
        config: &AgentConfig,
        shared: &Shared,
        connections: &watch::Receiver<Option<Connections>>,
        sockets: names::Sockets,
    ) {
        let proxy = config.proxy.as_ref().map(|link| link.status.subscribe());
        let mut names = Names::new(shared.views.clone(), Arc::clone(&shared.scope), proxy);
        if let Some(data_dir) = config.state.mountable_dir() {
            names = names.restore(&data_dir).await;
        }
        let names = Arc::new(names);

        let serves_resolvers = config.ingress_dns.is_some();
        let sync =
            names::ZoneSync { names: Arc::clone(&names), connections: connections.clone(), serves_resolvers };
        self.start("DNS zone watcher", sync.run(shared.stop.clone()));

        let watch = names::Watch { names: Arc::clone(&names), connections: connections.clone() };
        self.start("service name watcher", watch.run(shared.stop.clone()));

        self.start("DNS server", names.serve(config, sockets, shared.stop.clone()));
    }

    /// Starts DNS and, if the runtime supports it, the metadata endpoint.
    async fn start_container_services(
        &mut self,
        config: &AgentConfig,
        shared: &Shared,
        session: &Arc<Mutex<SessionView>>,
        connections: watch::Receiver<Option<Connections>>,
        endpoint_setup: Option<EndpointSetup>,
        dns_sockets: names::Sockets,
    ) {
        if endpoint_setup.is_none() && config.ingress_dns.is_none() {
            return;
        }
        self.start_dns(config, shared, &connections, dns_sockets.clone()).await;
        let Some(endpoint_setup) = endpoint_setup else { return };
        let endpoint = Endpoint {
            dns_sockets,
            functions: Arc::clone(&shared.functions),
            faults: Arc::clone(&shared.faults),
            tags: config.tags.clone(),
            runtime: Arc::clone(&shared.runtime),
            views: shared.views.clone(),
            session: Arc::clone(session),
            zone: config.zone.clone(),
            roles: config.roles.clone(),
            pool: crate::pool::Pool::new(config),
            credential_cache: endpoint::CredentialCache::default(),
            rate: config.metadata_rate,
            log_deliveries: Arc::clone(&shared.log_deliveries),
            locator: endpoint_setup.directions,
            master: connections,
        };
        let serve = endpoint::serve(
            Arc::new(endpoint),
            endpoint_setup.host_listener,
            endpoint_setup.listeners,
            shared.stop.clone(),
        );
        self.start("metadata endpoint", serve);
    }

    /// Waits for all components. The first that fails or exits early stops the others.
    async fn run(mut self, stop: &CancellationToken) -> Result<(), AgentError> {
        let mut outcome = Ok(());
        while let Some(result) = self.running.join_next().await {
            let result = match result {
                Ok((name, Ok(()))) if !stop.is_cancelled() => {
                    Err(AgentError::Internal(format!("{name} exited unexpectedly")))
                }
                Ok((_, result)) => result,
                Err(error) => Err(AgentError::Internal(error.to_string())),
            };
            stop.cancel();
            outcome = outcome.and(result);
        }
        outcome
    }
}

fn validate_config(config: &AgentConfig) -> Result<(), AgentError> {
    ClusterName::new(&config.cluster).map_err(|error| AgentError::Config(error.to_string()))?;
    for attribute in &config.attributes {
        attribute.validate().map_err(|error| AgentError::Config(error.to_string()))?;
    }
    if config.masters.is_empty() {
        return Err(AgentError::Config("specify at least one master, as host:port".to_owned()));
    }
    Ok(())
}

fn hello(config: &AgentConfig, runtime: &dyn Runtime, directions: Option<&EndpointLocator>) -> Hello {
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
