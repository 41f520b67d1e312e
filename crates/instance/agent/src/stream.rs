//! Serves the streams that a master requests: container logs, commands, files and ports, images, and operator
//! requests for the host.
//!
//! Each stream is an `Attach` call to the requesting master and can outlive the session. Each uses its own
//! connection, because a slow reader would otherwise fill the shared flow control window and block heartbeats
//! and other streams.

mod archive;
mod container;
mod error;
mod exec;
mod fault;
mod files;
mod frames;
mod function;
mod image;
mod logs;
pub(crate) mod machine;
mod port;
mod pull;
mod spool_dir;
mod volumes;

use crate::checkpoint::StateLocation;
use crate::cleanup::GarbageCollector;
use crate::config::{AgentConfig, ImageLoader};
use crate::engine::Shared;
use crate::session_view::{MasterConnector, SessionView};
use crate::stream::machine::{Invocations, MachineAccess};
use archive::Archives;
use barque_identity::Isolation;
use barque_model::Timestamp;
use barque_proto::agent::v1::agent_service_client::AgentServiceClient;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{StreamEnd, StreamFrame, StreamOpen, stream_frame::Frame};
use error::StreamError;
use frames::{CallerSender, Disconnected, Outcome};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::TaskTracker;
use tonic::{Status, Streaming};

/// Maximum number of concurrent streams other than logs and ports, sized for interactive use.
const STREAMS_MAX: usize = 64;
/// Maximum number of concurrent log streams. Following a service opens one per task.
const LOGS_MAX: usize = 512;
/// Maximum number of concurrent forwarded connections. Browsers open many.
const PORTS_MAX: usize = 256;
/// Maximum number of concurrent invocations of functions.
const FUNCTIONS_MAX: usize = 512;
/// Capacity of the outbound frame queue, through which a slow reader applies backpressure.
const FRAME_QUEUE_CAPACITY: usize = 64;
/// How long the master may take to accept the connection and the attached stream.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for delivering the final frame of a stream.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens streams. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Streams {
    shared: Arc<Shared>,
    loader: Option<Arc<dyn ImageLoader>>,
    access: Arc<MachineAccess>,
    invocations: Arc<Invocations>,
    archives: Arc<Archives>,
    isolation: Isolation,
    /// Directory for incoming image archives.
    spool: PathBuf,
    permits: Arc<Semaphore>,
    log_permits: Arc<Semaphore>,
    port_permits: Arc<Semaphore>,
    function_permits: Arc<Semaphore>,
    tasks: TaskTracker,
}

impl Streams {
    pub(crate) fn new(
        shared: &Arc<Shared>,
        config: &AgentConfig,
        cleaner: &Arc<GarbageCollector>,
        session: &Arc<Mutex<SessionView>>,
        ssm_commands: BTreeMap<String, Timestamp>,
    ) -> Self {
        let tasks = TaskTracker::new();
        let access = MachineAccess::new(config, Arc::clone(cleaner), Arc::clone(session));
        let [permits, log_permits, port_permits] =
            [STREAMS_MAX, LOGS_MAX, PORTS_MAX].map(|max| Arc::new(Semaphore::new(max)));
        Self {
            shared: Arc::clone(shared),
            loader: config.image_loader.clone(),
            access: Arc::new(access),
            invocations: Arc::new(Invocations::new(shared, tasks.clone(), ssm_commands)),
            archives: Archives::start(shared, config.state.mountable_dir(), tasks.clone()),
            isolation: config.security.isolation().clone(),
            spool: spool_dir(config),
            permits,
            log_permits,
            port_permits,
            function_permits: Arc::new(Semaphore::new(FUNCTIONS_MAX)),
            tasks,
        }
    }

    /// Attaches the stream that `open` requests and serves it in the background.
    pub(crate) fn open(&self, master: MasterConnector, open: StreamOpen) {
        let this = self.clone();
        let stop = self.shared.stop.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = this.attach(master, open) => {}
            }
        });
    }

    /// Waits for all streams to end. The agent's stop token cancels them.
    pub(crate) async fn join(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    async fn attach(&self, master: MasterConnector, open: StreamOpen) {
        let (frames, rx) = mpsc::channel(FRAME_QUEUE_CAPACITY);
        let caller = CallerSender(frames);
        let kind = open.stream_request.clone();
        if caller.send(Frame::Open(open)).await.is_err() {
            return;
        }
        // The stream that controls a fault must keep working during that fault.
        let is_fault = matches!(kind, Some(StreamRequest::Fault(_)));
        let security = if is_fault { master.security.without_isolation() } else { master.security };
        let attached = async {
            let channel = security.connect(&master.endpoint).await;
            let channel =
                channel.map_err(|error| Status::unavailable(barque_identity::root_cause(&error)))?;
            AgentServiceClient::new(channel).attach(ReceiverStream::new(rx)).await
        };
        let attached = tokio::time::timeout(ATTACH_TIMEOUT, attached).await;
        let mut input = match attached {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return tracing::info!(%status, "the master rejected the stream"),
            Err(_) => return tracing::info!("timed out waiting for the master to accept the stream"),
        };
        let (permits, max) = match kind {
            Some(StreamRequest::Logs(_)) => (&self.log_permits, LOGS_MAX),
            Some(StreamRequest::Port(_)) => (&self.port_permits, PORTS_MAX),
            Some(StreamRequest::Function(_)) => (&self.function_permits, FUNCTIONS_MAX),
            _ => (&self.permits, STREAMS_MAX),
        };
        let mut update = None;
        let outcome = match permits.try_acquire() {
            Ok(_permit) => self.serve(kind, &mut input, &caller, &mut update).await,
            Err(_) => Err(StreamError::TooManyStreams(max)),
        };
        let end = match outcome {
            Ok(exit_code) => StreamEnd { exit_code, error: String::new() },
            Err(error) => StreamEnd { exit_code: -1, error: error.to_string() },
        };
        let finish = async {
            // A disconnected caller does not need the final frame.
            let _ = caller.send(Frame::End(end)).await;
            drop(caller);
            // Dropping the stream now would reset it before the final frame is delivered.
            while let Ok(Some(_)) = input.message().await {}
        };
        let _ = tokio::time::timeout(END_TIMEOUT, finish).await;
        if let Some(update) = update {
            update.apply(&self.access);
        }
    }

    async fn serve(
        &self,
        kind: Option<StreamRequest>,
        input: &mut Streaming<StreamFrame>,
        caller: &CallerSender,
        update: &mut Option<machine::PendingUpdate>,
    ) -> Outcome {
        match kind {
            Some(StreamRequest::Logs(request)) => logs::serve(&self.shared, request, input, caller).await,
            Some(StreamRequest::Exec(request)) => exec::serve(&self.shared, request, input, caller).await,
            Some(StreamRequest::Files(request)) => files::serve(&self.shared, request, input, caller).await,
            Some(StreamRequest::Port(request)) => port::serve(&self.shared, request, input, caller).await,
            Some(StreamRequest::Image(_)) => {
                image::serve(self.loader.as_deref(), &self.spool, input, caller).await
            }
            Some(StreamRequest::MachineCommand(request)) => {
                machine::serve(&self.shared, &self.access, request, input, caller).await
            }
            Some(StreamRequest::Invocation(request)) => {
                self.invocations.serve(&self.access, request, caller).await
            }
            Some(StreamRequest::AgentUpdate(request)) => {
                machine::update(&self.access, request, input, caller, update).await
            }
            Some(StreamRequest::ImagePull(request)) => {
                pull::serve(&self.shared, request, input, caller).await
            }
            Some(StreamRequest::Fault(request)) => {
                fault::serve(&self.shared.faults, &self.isolation, request, input, caller).await
            }
            Some(StreamRequest::TaskFault(request)) => {
                fault::change(&self.shared.faults, request, caller).await
            }
            Some(StreamRequest::Function(request)) => {
                function::serve(&self.shared, request, input, caller).await
            }
            Some(StreamRequest::Volumes(request)) => volumes::serve(&self.shared, request, caller).await,
            Some(StreamRequest::VolumeArchive(request)) => self.archives.serve(request, input, caller).await,
            None => Err(StreamError::Unsupported),
        }
    }
}

/// Returns the directory for incoming image archives: the state directory, which should have enough free
/// space.
fn spool_dir(config: &AgentConfig) -> PathBuf {
    match &config.state {
        StateLocation::Directory(dir) => dir.clone(),
        StateLocation::Memory(_) => std::env::temp_dir(),
    }
}

impl From<Disconnected> for StreamError {
    fn from(_: Disconnected) -> Self {
        Self::CallerDisconnected
    }
}
