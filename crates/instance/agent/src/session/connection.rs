//! One session over one connection.

use super::{Ended, Session};
use crate::assignment::Verdict;
use crate::clock::{since_boot, wall_ms};
use crate::endpoint::connect_for_calls;
use crate::engine::Command;
use crate::error::AgentError;
use crate::session_view::{Connections, Way};
use crate::{security_groups, task_network};
use barque_proto::agent::v1::agent_service_client::AgentServiceClient;
use barque_proto::agent::v1::{
    AgentMessage, AssignmentSet, Goodbye, Heartbeat, Hello, MasterMessage, Resync, SecurityGroups,
    StatusBatch, UsageReport, Welcome, agent_message, master_message,
};
use std::collections::VecDeque;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, sleep_until};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::{Channel, Endpoint};

/// A session could not be opened; the agent tries the next master.
#[derive(Debug, thiserror::Error)]
enum OpenError {
    #[error("invalid master address: {0}")]
    Address(tonic::transport::Error),
    #[error("{}", barque_identity::root_cause(.0))]
    Connect(tonic::transport::Error),
    #[error("{}: {}", .0.code(), .0.message())]
    Rpc(tonic::Status),
    #[error("timed out waiting for the master to accept the session")]
    Timeout,
}

/// Masters of earlier releases send all assignments of an instance in one message.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes of one stream that may be under way: images of hundreds of megabytes come in through one.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
/// How far apart pings on the connection of a stream are, and how long one may take.
const STREAM_KEEPALIVE: Duration = Duration::from_secs(5);
/// Messages that may wait for the connection.
const UP_MAX: usize = 64;
/// Heartbeats remembered until they are acknowledged.
const UNACKED_MAX: usize = 64;
/// Pause before a COMPLETE set is asked for, so that a master that is behind can catch up.
const RESYNC_PAUSE: Duration = Duration::from_millis(200);
/// What happens within so long is reported together in any case.
const TOGETHER: Duration = Duration::from_millis(1);
/// Clocks further apart than this are worth a warning.
const CLOCK_DIFFERENCE_MAX_MS: u64 = 60_000;

/// To the master. Boxed, or each heartbeat would take the room of a hello.
type Up = mpsc::Sender<Box<agent_message::Message>>;

/// A running session.
struct Live<'a> {
    session: &'a mut Session,
    /// To the same master, for streams.
    way: Way,
    up: Up,
    down: Streaming<MasterMessage>,
    heartbeat_interval: Duration,
    lease_lasts: Duration,
    heartbeat: u64,
    /// Heartbeats that were not acknowledged: number, and when sent on the boot clock.
    unacked: VecDeque<(u64, Duration)>,
    resync_at: Option<Instant>,
    flush_at: Option<Instant>,
    /// Until when reports gather, because others have just been sent.
    gathers_until: Instant,
    security_group_parts: Vec<SecurityGroups>,
}

/// Why a session cannot go on.
enum Over {
    Ended(Ended),
    Fatal(AgentError),
}

impl From<AgentError> for Over {
    fn from(error: AgentError) -> Self {
        Self::Fatal(error)
    }
}

fn lost(reason: impl Into<String>) -> Over {
    Over::Ended(Ended::Lost(reason.into()))
}

/// Connects, says hello, and serves the session to its end.
pub(super) async fn hold(session: &mut Session, master: &str) -> Result<Ended, AgentError> {
    let stop = session.shared.stop.clone();
    let opened = tokio::select! {
        () = stop.cancelled() => return Ok(Ended::Stopping),
        opened = open(session, master) => opened?,
    };
    let (channel, way, up, down, welcome) = match opened {
        Ok(opened) => opened,
        Err(error) => return Ok(Ended::Refused(error.to_string())),
    };
    if let Some(refused) = welcomed(session, master, &welcome).await? {
        return Ok(refused);
    }
    let connections = Connections { session: channel, calls: connect_for_calls(&way) };
    session.connections.send_replace(Some(connections));
    tracing::info!(%master, instance = %welcome.instance, session = session.identity.session_number, "in session");
    let heartbeat_interval = Duration::from_millis(u64::from(welcome.heartbeat_interval_ms.max(10)));
    let lease_lasts = Duration::from_millis(u64::from(welcome.lost_after_ms));
    let live = Live {
        session,
        way,
        up,
        down,
        heartbeat_interval,
        lease_lasts,
        heartbeat: 0,
        unacked: VecDeque::new(),
        resync_at: None,
        flush_at: None,
        gathers_until: Instant::now(),
        security_group_parts: Vec::new(),
    };
    match live.serve().await {
        Over::Ended(ended) => Ok(ended),
        Over::Fatal(error) => Err(error),
    }
}

type Opened = (Channel, Way, Up, Streaming<MasterMessage>, Welcome);

/// Connects and exchanges hello and welcome; the reason if that does not succeed.
async fn open(session: &mut Session, master: &str) -> Result<Result<Opened, OpenError>, AgentError> {
    let timing = session.timing;
    let endpoint = match Endpoint::from_shared(format!("http://{master}")) {
        Ok(endpoint) => endpoint
            .http2_keep_alive_interval(timing.keepalive_interval)
            .keep_alive_timeout(timing.keepalive_timeout)
            .keep_alive_while_idle(true)
            .tcp_nodelay(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(2 * STREAM_WINDOW_BYTES),
        Err(error) => return Ok(Err(OpenError::Address(error))),
    };
    let channel = match session.security.connect(&endpoint).await {
        Ok(channel) => channel,
        Err(error) => return Ok(Err(OpenError::Connect(error))),
    };
    let number = session.next_number().await?;
    let mut client = AgentServiceClient::new(channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (up, rx) = mpsc::channel(UP_MAX);
    let hello = Hello {
        instance: session.identity.instance.map(|id| id.to_string()).unwrap_or_default(),
        generation: session.fence.seen(),
        session_number: number,
        ..session.hello.clone()
    };
    // Cannot be full: it is the first.
    let _ = up.try_send(Box::new(agent_message::Message::Hello(hello)));
    let said = ReceiverStream::new(rx).map(|message| AgentMessage { message: Some(*message) });
    let welcome = async {
        let mut down = client.session(said).await?.into_inner();
        match down.message().await? {
            Some(MasterMessage { message: Some(master_message::Message::Welcome(welcome)) }) => {
                Ok(Some((down, welcome)))
            }
            Some(MasterMessage { message: Some(master_message::Message::Goodbye(goodbye)) }) => {
                Err(tonic::Status::unavailable(goodbye.reason))
            }
            Some(MasterMessage { message: Some(master_message::Message::DuplicateAgent(_)) }) => Ok(None),
            _ => Err(tonic::Status::internal("the first message was no welcome")),
        }
    };
    match tokio::time::timeout(timing.welcome_timeout, welcome).await {
        Ok(Ok(None)) => Err(session.refused_as_duplicate().await),
        Ok(Ok(Some((down, welcome)))) => {
            // There a ping waits behind much else.
            let endpoint =
                endpoint.http2_keep_alive_interval(STREAM_KEEPALIVE).keep_alive_timeout(STREAM_KEEPALIVE);
            let way = Way { security: session.security.clone(), endpoint };
            Ok(Ok((channel, way, up, down, welcome)))
        }
        Ok(Err(status)) => Ok(Err(OpenError::Rpc(status))),
        Err(_) => Ok(Err(OpenError::Timeout)),
    }
}

/// Takes the welcome in; what ends the session at once, if anything.
async fn welcomed(
    session: &mut Session,
    master: &str,
    welcome: &Welcome,
) -> Result<Option<Ended>, AgentError> {
    let ours = session.identity.cluster_id.clone();
    if welcome.former_cluster_ids.contains(&ours) {
        tracing::warn!(%master, %ours, theirs = %welcome.cluster_id, "the masters were brought back from an earlier state: following them");
        session.identity.recovered_at = session.fence.recovered();
    } else if !ours.is_empty() && ours != welcome.cluster_id {
        let error = AgentError::ForeignCluster {
            master: master.to_owned(),
            ours,
            theirs: welcome.cluster_id.clone(),
        };
        if !session.was_welcome {
            return Err(error);
        }
        tracing::error!(%error);
        return Ok(Some(Ended::Refused("it belongs to another installation".to_owned())));
    }
    let Ok(instance) = welcome.instance.parse() else {
        return Ok(Some(Ended::Refused(format!(
            "it gave an instance id that is none: {}",
            welcome.instance
        ))));
    };
    let masters = welcome.masters.clone().unwrap_or_default().grpc;
    session.masters.learn(&masters);
    session.security.prefetch(&masters);
    let identity = &mut session.identity;
    identity.instance = Some(instance);
    identity.incarnation.clone_from(&session.incarnation);
    welcome.cluster_id.clone_into(&mut identity.cluster_id);
    welcome.cluster.clone_into(&mut identity.cluster);
    welcome.region.clone_into(&mut identity.region);
    welcome.account.clone_into(&mut identity.account);
    identity.masters = session.masters.learnt().to_vec();
    // Before the first order: a restarted agent must be the same instance.
    session.checkpoint.put_identity(&session.identity).await?;
    session.origin.record(instance).await;
    session.shared.admitted.cancel();
    *session.shared.scope.lock() =
        barque_model::Scope { region: welcome.region.clone(), account: welcome.account.clone() };
    {
        let mut view = session.view.lock();
        view.identity = session.identity.clone();
        view.master = Some(master.to_owned());
    }
    let difference_ms = wall_ms().abs_diff(welcome.now_ms);
    if difference_ms > CLOCK_DIFFERENCE_MAX_MS {
        tracing::warn!(%master, difference_ms, "the clocks of this machine and the master are far apart");
    }
    session.was_welcome = true;
    session.welcomed.cancel();
    session.fence.session_began();
    Ok(None)
}

impl Live<'_> {
    async fn serve(mut self) -> Over {
        let stop = self.session.shared.stop.clone();
        let outbox = Arc::clone(&self.session.shared.outbox);
        let status_timeout = self.session.timing.status_timeout;
        // Agents that began together should not beat together.
        let first = Instant::now() + self.heartbeat_interval.mul_f64(rand::random::<f64>() / 2.0);
        let mut beats = tokio::time::interval_at(first, self.heartbeat_interval);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.flush_at = Some(Instant::now());
        let mut usage = self.session.shared.usage.subscribe();
        if !usage.borrow().is_empty() {
            // This master has not heard it.
            usage.mark_changed();
        }
        let mut stopped = pin!(stop.cancelled());
        loop {
            let flush_at = self.flush_at;
            let expires_at = outbox.expires_at(status_timeout);
            let done = tokio::select! {
                () = &mut stopped => Err(Over::Ended(Ended::Stopping)),
                message = self.down.message() => match message {
                    Ok(Some(MasterMessage { message: Some(message) })) => self.hear(message).await,
                    // A message of a later release, which old agents may pass over.
                    Ok(Some(MasterMessage { message: None })) => Ok(()),
                    Ok(None) => Err(lost("the master closed it")),
                    Err(status) => Err(lost(status.message())),
                },
                _ = beats.tick() => self.beat().and_then(|()| self.flush()),
                Ok(()) = usage.changed() => {
                    let tasks = usage.borrow_and_update().clone();
                    self.say(agent_message::Message::Usage(UsageReport { tasks }))
                }
                () = outbox.changed(), if flush_at.is_none() => {
                    self.flush_at = Some(self.gathers_until.max(Instant::now() + TOGETHER));
                    Ok(())
                }
                () = until(flush_at) => self.flush(),
                () = until(expires_at) => {
                    outbox.expire(Instant::now(), status_timeout);
                    Ok(())
                }
                () = until(self.resync_at) => {
                    self.resync_at = None;
                    self.say(agent_message::Message::Resync(Resync {}))
                }
                Some(task) = self.session.forgotten.recv() => {
                    self.session.fence.forget(task);
                    Ok(())
                }
            };
            if let Err(over) = done {
                return over;
            }
        }
    }

    fn say(&self, message: agent_message::Message) -> Result<(), Over> {
        self.up.try_send(Box::new(message)).map_err(|_| lost("the master does not read what the agent sends"))
    }

    fn beat(&mut self) -> Result<(), Over> {
        if self.unacked.len() >= self.session.timing.missed_acks_max as usize {
            if !self.session.lease.holds(since_boot()) {
                tracing::warn!("no master has vouched for this agent for as long as its lease lasts");
            }
            return Err(lost(format!("{} heartbeats were not acknowledged", self.unacked.len())));
        }
        self.heartbeat += 1;
        if self.unacked.len() < UNACKED_MAX {
            self.unacked.push_back((self.heartbeat, since_boot()));
        }
        self.say(agent_message::Message::Heartbeat(Heartbeat { number: self.heartbeat }))
    }

    /// Sends the reports that have gathered.
    fn flush(&mut self) -> Result<(), Over> {
        self.flush_at = None;
        while let Some((number, reports)) = self.session.shared.outbox.take(Instant::now()) {
            self.say(agent_message::Message::StatusBatch(StatusBatch { number, reports }))?;
            self.gathers_until = Instant::now() + self.session.timing.flush_delay;
        }
        Ok(())
    }

    async fn hear(&mut self, message: master_message::Message) -> Result<(), Over> {
        match message {
            master_message::Message::Assignments(set) => self.follow(set).await,
            master_message::Message::HeartbeatAck(ack) => {
                while let Some((_, sent)) = self.unacked.pop_front_if(|(number, _)| *number <= ack.number) {
                    self.session.lease.renew(sent, self.lease_lasts);
                    self.session.shared.contact.renew(sent);
                    if self.session.shared.is_fenced.load(Ordering::Relaxed) {
                        self.session.checkpoint.note_heard(sent)?;
                    }
                }
                Ok(())
            }
            master_message::Message::StatusAck(ack) => {
                let ended = self.session.shared.outbox.acknowledged(ack.number);
                if ended.is_empty() { Ok(()) } else { self.command(Command::EndsCommitted(ended)).await }
            }
            master_message::Message::OpenStream(open) => {
                if let Some(open) = open.open {
                    self.session.streams.open(self.way.clone(), open);
                }
                Ok(())
            }
            master_message::Message::Masters(masters) => {
                self.session.masters.learn(&masters.grpc);
                self.session.security.prefetch(&masters.grpc);
                self.session.identity.masters = self.session.masters.learnt().to_vec();
                Ok(self.session.checkpoint.note_identity(&self.session.identity)?)
            }
            master_message::Message::TaskNetwork(told) => {
                if let Some(network) = task_network::read(&told) {
                    self.session.shared.task_network.send_replace(Some(network));
                }
                Ok(())
            }
            master_message::Message::SecurityGroups(part) => {
                self.apply_security_groups(part);
                Ok(())
            }
            master_message::Message::Goodbye(Goodbye { reason, come_back: true }) => Err(lost(reason)),
            master_message::Message::Goodbye(Goodbye { reason, come_back: false }) => {
                Err(Over::Fatal(AgentError::Dismissed(reason)))
            }
            master_message::Message::Welcome(_) | master_message::Message::DuplicateAgent(_) => {
                Err(lost("the master answered the hello twice"))
            }
        }
    }

    /// Applies an update when its last part has arrived: half of the rules would cut off running tasks.
    fn apply_security_groups(&mut self, part: SecurityGroups) {
        let is_partial = part.is_partial;
        self.security_group_parts.push(part);
        if is_partial {
            return;
        }
        let parts = std::mem::take(&mut self.security_group_parts);
        self.session.shared.security_groups.send_modify(|known| {
            let known = Arc::make_mut(known.get_or_insert_default());
            parts.into_iter().for_each(|part| security_groups::learn(known, part));
        });
    }

    async fn follow(&mut self, set: AssignmentSet) -> Result<(), Over> {
        match self.session.fence.judge(set) {
            Verdict::Follow(orders) => {
                self.session.identity.generation = orders.generation;
                // Before anything is done: an older master must not undo it after a restart.
                self.session.checkpoint.note_identity(&self.session.identity)?;
                self.command(Command::Orders(orders)).await
            }
            Verdict::Resync(why) => {
                tracing::info!(%why, "asking for a complete set of assignments");
                self.resync_at
                    .get_or_insert(Instant::now() + RESYNC_PAUSE.mul_f64(0.5 + rand::random::<f64>()));
                Ok(())
            }
        }
    }

    async fn command(&mut self, command: Command) -> Result<(), Over> {
        self.session
            .commands
            .send(command)
            .await
            .map_err(|_| Over::Fatal(AgentError::Broken("the supervisor of tasks is gone".to_owned())))
    }
}

async fn until(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => pending().await,
    }
}
