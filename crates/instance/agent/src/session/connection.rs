//! Runs a single session over a single connection to a master.

use super::{Session, SessionEnd};
use crate::assignment::Decision;
use crate::clock::{since_boot, wall_ms};
use crate::endpoint::connect_for_calls;
use crate::engine::Command;
use crate::error::AgentError;
use crate::session_view::{Connections, MasterConnector};
use crate::{security_groups, task_network};
use barque_identity::lineage;
use barque_proto::agent::v1::agent_service_client::AgentServiceClient;
use barque_proto::agent::v1::{
    AgentMessage, AssignmentSet, Goodbye, Heartbeat, Hello, MasterMessage, Resync, SecurityGroups,
    StatusBatch, TaskNetwork, UsageReport, Welcome, agent_message, master_message,
};
use barque_telemetry::metrics::{self, Counted};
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
    #[error("{}", rpc_cause(.0))]
    Rpc(tonic::Status),
    #[error("timed out waiting for the master to accept the session")]
    Timeout,
}

/// Maximum gRPC message size.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// HTTP/2 flow control window per stream, sized for receiving images of hundreds of megabytes.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
/// Keepalive interval and timeout for the connection of an attached stream.
const STREAM_KEEPALIVE: Duration = Duration::from_secs(5);
/// Capacity of the outbound message queue.
const OUTBOUND_QUEUE_CAPACITY: usize = 64;
/// Maximum number of unacknowledged heartbeats that are tracked.
const UNACKED_MAX: usize = 64;
/// Delay before requesting a COMPLETE set, so that a lagging master can catch up.
const RESYNC_DELAY: Duration = Duration::from_millis(200);
/// Delay before requesting the task network again. The masters of a large fleet update it only every few seconds.
const NETWORK_RESYNC_DELAY: Duration = Duration::from_secs(3);
/// Minimum time for which status reports are batched.
const BATCH_DELAY_MIN: Duration = Duration::from_millis(1);
/// Clock skew above which a warning is logged.
const CLOCK_SKEW_MAX_MS: u64 = 60_000;

/// Sender of messages to the master. Boxed, or every heartbeat would occupy as much memory as a `Hello`.
type OutboundSender = mpsc::Sender<Box<agent_message::Message>>;

/// An established session.
struct ActiveSession<'a> {
    session: &'a mut Session,
    /// Connector for attaching streams to the same master.
    connector: MasterConnector,
    outbound: OutboundSender,
    inbound: Streaming<MasterMessage>,
    heartbeat_interval: Duration,
    lease_duration: Duration,
    heartbeat: u64,
    /// Unacknowledged heartbeats: the number, and the send time on the boot clock.
    unacked: VecDeque<(u64, Duration)>,
    resync_at: Option<Instant>,
    flush_at: Option<Instant>,
    /// End of the batching delay that follows the previous status batch.
    batch_deadline: Instant,
    security_group_parts: Vec<SecurityGroups>,
}

/// The reason a session cannot continue.
enum Exit {
    Ended(SessionEnd),
    Fatal(AgentError),
}

impl From<AgentError> for Exit {
    fn from(error: AgentError) -> Self {
        Self::Fatal(error)
    }
}

/// Returns the master's error message, or the innermost cause if the transport failed.
fn rpc_cause(status: &tonic::Status) -> String {
    match std::error::Error::source(status) {
        Some(source) => barque_identity::root_cause(source),
        None if status.message().is_empty() => status.code().to_string(),
        None => status.message().to_owned(),
    }
}

fn lost(reason: impl Into<String>) -> Exit {
    Exit::Ended(SessionEnd::Lost(reason.into()))
}

/// Connects to `master`, performs the handshake and serves the session until it ends.
pub(super) async fn run_session(session: &mut Session, master: &str) -> Result<SessionEnd, AgentError> {
    let stop = session.shared.stop.clone();
    let opened = tokio::select! {
        () = stop.cancelled() => return Ok(SessionEnd::Stopping),
        opened = open(session, master) => opened?,
    };
    let (channel, connector, outbound, inbound, welcome) = match opened {
        Ok(opened) => opened,
        Err(error) => return Ok(SessionEnd::Failed(error.to_string())),
    };
    if let Some(rejection) = handle_welcome(session, master, &welcome).await? {
        return Ok(rejection);
    }
    let connections = Connections::new(channel, connect_for_calls(&connector), connector.clone());
    session.connections.send_replace(Some(connections));
    session.readiness.set(true);
    tracing::info!(%master, instance = %welcome.instance, session = session.identity.session_number, "session established");
    let metrics = metrics::agent().inspect(|metrics| {
        metrics.sessions_opened.inc();
    });
    let _connected = Counted::new(metrics.map(|metrics| metrics.connected.clone()));
    let heartbeat_interval = Duration::from_millis(u64::from(welcome.heartbeat_interval_ms.max(10)));
    let lease_duration = Duration::from_millis(u64::from(welcome.lost_after_ms));
    let active = ActiveSession {
        session,
        connector,
        outbound,
        inbound,
        heartbeat_interval,
        lease_duration,
        heartbeat: 0,
        unacked: VecDeque::new(),
        resync_at: None,
        flush_at: None,
        batch_deadline: Instant::now(),
        security_group_parts: Vec::new(),
    };
    match active.serve().await {
        Exit::Ended(ended) => Ok(ended),
        Exit::Fatal(error) => Err(error),
    }
}

type Opened = (Channel, MasterConnector, OutboundSender, Streaming<MasterMessage>, Welcome);

/// Connects and exchanges `Hello` and `Welcome`. The inner error is the reason the handshake failed.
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
    let number = session.next_session_number().await?;
    let mut client = AgentServiceClient::new(channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (outbound, rx) = mpsc::channel(OUTBOUND_QUEUE_CAPACITY);
    let hello = Hello {
        instance: session.identity.instance.map(|id| id.to_string()).unwrap_or_default(),
        generation: session.fence.seen(),
        session_number: number,
        ..session.hello.clone()
    };
    // The queue cannot be full: this is the first message.
    let _ = outbound.try_send(Box::new(agent_message::Message::Hello(hello)));
    let requests = ReceiverStream::new(rx).map(|message| AgentMessage { message: Some(*message) });
    let welcome = async {
        let mut inbound = client.session(requests).await?.into_inner();
        match inbound.message().await? {
            Some(MasterMessage { message: Some(master_message::Message::Welcome(welcome)) }) => {
                Ok(Some((inbound, welcome)))
            }
            Some(MasterMessage { message: Some(master_message::Message::Goodbye(goodbye)) }) => {
                Err(tonic::Status::unavailable(goodbye.reason))
            }
            Some(MasterMessage { message: Some(master_message::Message::DuplicateAgent(_)) }) => Ok(None),
            _ => Err(tonic::Status::internal("the first message was not a Welcome")),
        }
    };
    match tokio::time::timeout(timing.welcome_timeout, welcome).await {
        Ok(Ok(None)) => Err(session.handle_duplicate_rejection().await),
        Ok(Ok(Some((inbound, welcome)))) => {
            // On a stream's connection, pings queue behind bulk data.
            let endpoint =
                endpoint.http2_keep_alive_interval(STREAM_KEEPALIVE).keep_alive_timeout(STREAM_KEEPALIVE);
            let connector = MasterConnector { security: session.security.clone(), endpoint };
            Ok(Ok((channel, connector, outbound, inbound, welcome)))
        }
        Ok(Err(status)) => {
            // Only the masters that assigned the tasks can disown them. Others with the same CA never knew them.
            let refusing_cluster = status.metadata().get(barque_identity::NO_GRANT_KEY);
            if refusing_cluster.is_some_and(|id| *id == session.identity.cluster_id) {
                // A supervisor that has exited ends the agent by itself.
                let _ =
                    session.commands.send(Command::EvictAll("The container instance was deregistered")).await;
            }
            Ok(Err(OpenError::Rpc(status)))
        }
        Err(_) => Ok(Err(OpenError::Timeout)),
    }
}

/// Processes the `Welcome`. Returns `Some` if the session must end immediately.
async fn handle_welcome(
    session: &mut Session,
    master: &str,
    welcome: &Welcome,
) -> Result<Option<SessionEnd>, AgentError> {
    let local_cluster_id = session.identity.cluster_id.clone();
    if lineage::supersedes(&welcome.cluster_id, &welcome.former_cluster_ids, &local_cluster_id) {
        tracing::warn!(%master, %local_cluster_id, theirs = %welcome.cluster_id, "the masters were recovered from an earlier state; adopting their cluster ID");
        session.identity.recovered_at = session.fence.record_recovery();
        session.identity.encrypted_at = 0;
    } else if !local_cluster_id.is_empty() && local_cluster_id != welcome.cluster_id {
        let error = AgentError::ForeignCluster {
            master: master.to_owned(),
            agent_cluster_id: local_cluster_id,
            master_cluster_id: welcome.cluster_id.clone(),
        };
        if !session.was_accepted {
            return Err(error);
        }
        tracing::error!(%error);
        return Ok(Some(SessionEnd::Failed("the master belongs to another installation".to_owned())));
    }
    let Ok(instance) = welcome.instance.parse() else {
        return Ok(Some(SessionEnd::Failed(format!(
            "the master sent an invalid instance ID: {}",
            welcome.instance
        ))));
    };
    let masters = welcome.masters.clone().unwrap_or_default().grpc;
    session.masters.set_discovered(&masters);
    session.security.prefetch(&masters);
    let identity = &mut session.identity;
    identity.instance = Some(instance);
    identity.incarnation.clone_from(&session.incarnation);
    welcome.cluster_id.clone_into(&mut identity.cluster_id);
    welcome.cluster.clone_into(&mut identity.cluster);
    welcome.region.clone_into(&mut identity.region);
    welcome.account.clone_into(&mut identity.account);
    welcome.registry_address.clone_into(&mut identity.registry_address);
    identity.masters = session.masters.discovered().to_vec();
    // Persist before the first assignment: a restarted agent must be the same instance.
    session.checkpoint.persist_identity(&session.identity).await?;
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
    if difference_ms > CLOCK_SKEW_MAX_MS {
        tracing::warn!(%master, difference_ms, "large clock skew between this host and the master");
    }
    session.was_accepted = true;
    session.accepted.cancel();
    session.fence.start_session();
    Ok(None)
}

impl ActiveSession<'_> {
    async fn serve(mut self) -> Exit {
        let stop = self.session.shared.stop.clone();
        let outbox = Arc::clone(&self.session.shared.outbox);
        let status_timeout = self.session.timing.status_timeout;
        // Jitter keeps agents that started together from sending heartbeats together.
        let first = Instant::now() + self.heartbeat_interval.mul_f64(rand::random::<f64>() / 2.0);
        let mut heartbeats = tokio::time::interval_at(first, self.heartbeat_interval);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.flush_at = Some(Instant::now());
        let mut usage = self.session.shared.usage.subscribe();
        if !usage.borrow().is_empty() {
            // This master has not received the current usage yet.
            usage.mark_changed();
        }
        let mut stopped = pin!(stop.cancelled());
        loop {
            let flush_at = self.flush_at;
            let expires_at = outbox.expires_at(status_timeout);
            let result = tokio::select! {
                () = &mut stopped => Err(Exit::Ended(SessionEnd::Stopping)),
                message = self.inbound.message() => match message {
                    Ok(Some(MasterMessage { message: Some(message) })) => self.handle_message(message).await,
                    // An unknown message from a newer release, which older agents may ignore.
                    Ok(Some(MasterMessage { message: None })) => Ok(()),
                    Ok(None) => Err(lost("the master closed the session")),
                    Err(status) => Err(lost(self.describe_loss(&status))),
                },
                _ = heartbeats.tick() => self.send_heartbeat().and_then(|()| self.flush()),
                Ok(()) = usage.changed() => {
                    let tasks = usage.borrow_and_update().clone();
                    self.send(agent_message::Message::Usage(UsageReport { tasks }))
                }
                () = outbox.changed(), if flush_at.is_none() => {
                    self.flush_at = Some(self.batch_deadline.max(Instant::now() + BATCH_DELAY_MIN));
                    Ok(())
                }
                () = sleep_until_some(flush_at) => self.flush(),
                () = sleep_until_some(expires_at) => {
                    outbox.expire(Instant::now(), status_timeout);
                    Ok(())
                }
                () = sleep_until_some(self.resync_at) => {
                    self.resync_at = None;
                    self.send(agent_message::Message::Resync(Resync {}))
                }
                Some(task) = self.session.forgotten.recv() => {
                    self.session.fence.remove_task(task);
                    Ok(())
                }
            };
            if let Err(exit) = result {
                return exit;
            }
        }
    }

    /// Describes why the stream failed. A keepalive timeout surfaces as a closed stream, so only the heartbeats
    /// distinguish a silent master from one that has exited.
    fn describe_loss(&self, status: &tonic::Status) -> String {
        let silence = self.unacked.front().map(|(_, sent)| since_boot().saturating_sub(*sent));
        match silence.filter(|silence| *silence >= self.session.timing.keepalive_timeout / 2) {
            Some(silence) if std::error::Error::source(status).is_some() => {
                format!("timed out: no heartbeat was acknowledged for {} ms", silence.as_millis())
            }
            Some(_) | None => rpc_cause(status),
        }
    }

    fn send(&self, message: agent_message::Message) -> Result<(), Exit> {
        self.outbound
            .try_send(Box::new(message))
            .map_err(|_| lost("the master is not reading the agent's messages"))
    }

    fn send_heartbeat(&mut self) -> Result<(), Exit> {
        if self.unacked.len() >= self.session.timing.missed_acks_max as usize {
            if !self.session.lease.is_valid(since_boot()) {
                tracing::warn!(
                    "the agent's lease expired without a heartbeat acknowledgement from any master"
                );
            }
            return Err(lost(format!("{} heartbeats were not acknowledged", self.unacked.len())));
        }
        self.heartbeat += 1;
        if self.unacked.len() < UNACKED_MAX {
            self.unacked.push_back((self.heartbeat, since_boot()));
        }
        self.send(agent_message::Message::Heartbeat(Heartbeat { number: self.heartbeat }))
    }

    /// Sends the pending status reports.
    fn flush(&mut self) -> Result<(), Exit> {
        self.flush_at = None;
        while let Some((number, reports)) = self.session.shared.outbox.take(Instant::now()) {
            self.send(agent_message::Message::StatusBatch(StatusBatch { number, reports }))?;
            self.batch_deadline = Instant::now() + self.session.timing.flush_delay;
        }
        Ok(())
    }

    async fn handle_message(&mut self, message: master_message::Message) -> Result<(), Exit> {
        match message {
            master_message::Message::Assignments(set) => self.handle_assignments(set).await,
            master_message::Message::HeartbeatAck(ack) => {
                while let Some((_, sent)) = self.unacked.pop_front_if(|(number, _)| *number <= ack.number) {
                    self.session.lease.renew(sent, self.lease_duration);
                    self.session.shared.last_contact.renew(sent);
                    if self.session.shared.has_fenced_tasks.load(Ordering::Relaxed) {
                        self.session.checkpoint.put_last_contact(sent)?;
                    }
                }
                Ok(())
            }
            master_message::Message::StatusAck(ack) => {
                let ended = self.session.shared.outbox.acknowledge(ack.number);
                if ended.is_empty() {
                    Ok(())
                } else {
                    self.send_command(Command::StopsCommitted(ended)).await
                }
            }
            master_message::Message::OpenStream(open) => {
                if let Some(open) = open.open {
                    self.session.streams.open(self.connector.clone(), open);
                }
                Ok(())
            }
            master_message::Message::Masters(masters) => {
                self.session.masters.set_discovered(&masters.grpc);
                self.session.security.prefetch(&masters.grpc);
                self.session.identity.masters = self.session.masters.discovered().to_vec();
                Ok(self.session.checkpoint.put_identity_deferred(&self.session.identity)?)
            }
            master_message::Message::TaskNetwork(update) => self.apply_task_network(&update).await,
            master_message::Message::SecurityGroups(part) => {
                self.apply_security_groups(part);
                Ok(())
            }
            master_message::Message::Goodbye(Goodbye { reason, may_reconnect: true }) => Err(lost(reason)),
            master_message::Message::Goodbye(Goodbye { reason, may_reconnect: false }) => {
                Err(Exit::Fatal(AgentError::Dismissed(reason)))
            }
            master_message::Message::Welcome(_) | master_message::Message::DuplicateAgent(_) => {
                Err(lost("the master sent a second handshake response"))
            }
        }
    }

    /// Applies an update, unless it predates an encrypted network that the agent has applied.
    async fn apply_task_network(&mut self, update: &TaskNetwork) -> Result<(), Exit> {
        let Session { shared, identity, checkpoint, .. } = &mut *self.session;
        let Some(network) = task_network::from_proto(update) else { return Ok(()) };

        if update.applied_index < identity.encrypted_at {
            // A master sends no update if the network changes and changes back while it catches up.
            if shared.task_network.borrow().as_ref() != Some(&network) {
                self.request_resync(NETWORK_RESYNC_DELAY);
            }
            return Ok(());
        }

        let was_encrypted = shared.task_network.borrow().as_ref().is_some_and(|old| old.keys.is_some());
        if update.is_encrypted {
            identity.encrypted_at = update.applied_index;
            checkpoint.put_identity_deferred(identity)?;
            checkpoint.put_task_network(Some(update))?;
        } else if was_encrypted {
            checkpoint.put_task_network(None)?;
        }
        if update.is_encrypted && !was_encrypted {
            checkpoint.sync().await?;
        }

        shared.task_network.send_replace(Some(network));
        Ok(())
    }

    /// Sends `Resync` after about `delay`, or earlier if that is already planned.
    fn request_resync(&mut self, delay: Duration) {
        let at = Instant::now() + delay.mul_f64(0.5 + rand::random::<f64>());
        self.resync_at = Some(self.resync_at.map_or(at, |planned| planned.min(at)));
    }

    /// Applies an update once its last part has arrived, because a partial rule set would cut off running
    /// tasks.
    fn apply_security_groups(&mut self, part: SecurityGroups) {
        let is_partial = part.is_partial;
        self.security_group_parts.push(part);
        if is_partial {
            return;
        }
        let parts = std::mem::take(&mut self.security_group_parts);
        self.session.shared.security_groups.send_modify(|known| {
            let known = Arc::make_mut(known.get_or_insert_default());
            parts.into_iter().for_each(|part| security_groups::apply_update(known, part));
        });
    }

    async fn handle_assignments(&mut self, set: AssignmentSet) -> Result<(), Exit> {
        match self.session.fence.evaluate(set) {
            Decision::Apply(orders) => {
                self.session.identity.generation = orders.generation;
                // Record the generation before acting, so that a stale master cannot undo the assignments
                // after a restart.
                self.session.checkpoint.put_identity_deferred(&self.session.identity)?;
                self.send_command(Command::Assignments(orders)).await
            }
            Decision::Resync(reason) => {
                tracing::info!(%reason, "requesting a complete set of assignments");
                self.request_resync(RESYNC_DELAY);
                Ok(())
            }
        }
    }

    async fn send_command(&mut self, command: Command) -> Result<(), Exit> {
        self.session
            .commands
            .send(command)
            .await
            .map_err(|_| Exit::Fatal(AgentError::Internal("the task supervisor has exited".to_owned())))
    }
}

async fn sleep_until_some(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => pending().await,
    }
}
