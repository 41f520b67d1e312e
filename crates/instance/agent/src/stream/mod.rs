//! Streams that a master asks for: logs, commands, files and ports of containers, images, and what operators want of the machine.
//! Each is an `Attach` call to the same master, and outlives the session if the master does. Each has a connection of its own: what one
//! reader leaves unread would fill the common window of a connection, and then neither heartbeats nor other streams came through.

mod container;
mod error;
mod exec;
mod files;
mod frames;
mod image;
mod logs;
pub(crate) mod machine;
mod port;
mod pull;
mod spool;

use crate::checkpoint::StateLocation;
use crate::cleanup::Cleaner;
use crate::config::{AgentConfig, ImageLoader};
use crate::engine::Shared;
use crate::session_view::{SessionView, Way};
use crate::stream::machine::MachineAccess;
use barque_proto::agent::v1::agent_service_client::AgentServiceClient;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{StreamEnd, StreamFrame, StreamOpen, stream_frame::Frame};
use error::StreamError;
use frames::{Gone, Outcome, ToCaller};
use parking_lot::Mutex;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::TaskTracker;
use tonic::{Status, Streaming};

/// Streams at a time, without logs and ports: people with terminals, not machines.
const STREAMS_MAX: usize = 64;
/// Logs that are read at a time. Who follows a service reads one for each task.
const LOGS_MAX: usize = 512;
/// Connections to ports at a time. Browsers open many.
const PORTS_MAX: usize = 256;
/// Frames that may wait for the connection: a slow reader slows the writer down.
const FRAMES_MAX: usize = 64;
/// How long the master may take to accept the connection and the attached stream.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the end of a stream may take to get through.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens streams. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Streams {
    shared: Arc<Shared>,
    loader: Option<Arc<dyn ImageLoader>>,
    access: Arc<MachineAccess>,
    /// Where image archives are put while they come in.
    spool: PathBuf,
    places: Arc<Semaphore>,
    log_places: Arc<Semaphore>,
    port_places: Arc<Semaphore>,
    tasks: TaskTracker,
}

impl Streams {
    pub(crate) fn new(
        shared: &Arc<Shared>,
        config: &AgentConfig,
        cleaner: &Arc<Cleaner>,
        session: &Arc<Mutex<SessionView>>,
    ) -> Self {
        let access = MachineAccess::new(config, Arc::clone(cleaner), Arc::clone(session));
        let [places, log_places, port_places] =
            [STREAMS_MAX, LOGS_MAX, PORTS_MAX].map(|max| Arc::new(Semaphore::new(max)));
        Self {
            shared: Arc::clone(shared),
            loader: config.image_loader.clone(),
            access: Arc::new(access),
            spool: spool(config),
            places,
            log_places,
            port_places,
            tasks: TaskTracker::new(),
        }
    }

    /// Attaches to what `open` asks for and serves it in the background.
    pub(crate) fn open(&self, master: Way, open: StreamOpen) {
        let this = self.clone();
        let stop = self.shared.stop.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = this.attach(master, open) => {}
            }
        });
    }

    /// Waits until every stream has ended; the agent's stop token ends them.
    pub(crate) async fn wind_up(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    async fn attach(&self, master: Way, open: StreamOpen) {
        let (frames, rx) = mpsc::channel(FRAMES_MAX);
        let caller = ToCaller(frames);
        let want = open.want.clone();
        if caller.send(Frame::Open(open)).await.is_err() {
            return;
        }
        let attached = async {
            let channel = master.security.connect(&master.endpoint).await;
            let channel =
                channel.map_err(|error| Status::unavailable(barque_identity::root_cause(&error)))?;
            AgentServiceClient::new(channel).attach(ReceiverStream::new(rx)).await
        };
        let attached = tokio::time::timeout(ATTACH_TIMEOUT, attached).await;
        let mut input = match attached {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return tracing::info!(%status, "the master does not want the stream any more"),
            Err(_) => return tracing::info!("the master did not accept the stream in time"),
        };
        let (places, max) = match want {
            Some(Want::Logs(_)) => (&self.log_places, LOGS_MAX),
            Some(Want::Port(_)) => (&self.port_places, PORTS_MAX),
            _ => (&self.places, STREAMS_MAX),
        };
        let mut update = None;
        let outcome = match places.try_acquire() {
            Ok(_place) => self.serve(want, &mut input, &caller, &mut update).await,
            Err(_) => Err(StreamError::TooManyStreams(max)),
        };
        let end = match outcome {
            Ok(exit_code) => StreamEnd { exit_code, error: String::new() },
            Err(error) => StreamEnd { exit_code: -1, error: error.to_string() },
        };
        let through = async {
            // Who has gone needs no end.
            let _ = caller.send(Frame::End(end)).await;
            drop(caller);
            // To let go of the stream now would reset it before the end is through.
            while let Ok(Some(_)) = input.message().await {}
        };
        let _ = tokio::time::timeout(END_TIMEOUT, through).await;
        if let Some(update) = update {
            update.begin(&self.access);
        }
    }

    async fn serve(
        &self,
        want: Option<Want>,
        input: &mut Streaming<StreamFrame>,
        caller: &ToCaller,
        update: &mut Option<machine::Ready>,
    ) -> Outcome {
        match want {
            Some(Want::Logs(wanted)) => logs::serve(&self.shared, wanted, input, caller).await,
            Some(Want::Exec(wanted)) => exec::serve(&self.shared, wanted, input, caller).await,
            Some(Want::Files(wanted)) => files::serve(&self.shared, wanted, input, caller).await,
            Some(Want::Port(wanted)) => port::serve(&self.shared, wanted, input, caller).await,
            Some(Want::Image(_)) => image::serve(self.loader.as_deref(), &self.spool, input, caller).await,
            Some(Want::MachineCommand(wanted)) => {
                machine::serve(&self.shared, &self.access, wanted, input, caller).await
            }
            Some(Want::AgentUpdate(wanted)) => {
                machine::update(&self.access, wanted, input, caller, update).await
            }
            Some(Want::ImagePull(wanted)) => pull::serve(&self.shared, wanted, input, caller).await,
            None => Err(StreamError::Unsupported),
        }
    }
}

/// Where image archives are put while they come in: beside the state, where there should be room.
fn spool(config: &AgentConfig) -> PathBuf {
    match &config.state {
        StateLocation::Directory(dir) => dir.clone(),
        StateLocation::Memory(_) => std::env::temp_dir(),
    }
}

impl From<Gone> for StreamError {
    fn from(_: Gone) -> Self {
        Self::CallerDisconnected
    }
}
