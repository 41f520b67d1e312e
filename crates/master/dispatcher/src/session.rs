//! One agent's session: a hello and a welcome, then reports from the agent and assignments to it until either
//! side ends the session.

use crate::admission::{self, Admission, registration_error};
use crate::assignment::{AssignmentDelta, SentAssignments};
use crate::inner::Inner;
use crate::reports::Committer;
use crate::sessions::{PENDING_STREAMS_MAX, SessionHandle};
use crate::{duplicates, security_groups, session_conflict, task_network};
use barque_buggify::buggify;
use barque_identity::{Caller, Peer};
use barque_model::device::Device;
use barque_model::tag::{self, TaggedResource};
use barque_model::{Attribute, ClusterName, InstanceId, Port, Resources, Tag, Verbatim, limits};
use barque_model_codec::{FromProto, batch};
use barque_proto::agent::v1::{
    AgentMessage, DuplicateAgent, Goodbye, Heartbeat, HeartbeatAck, Hello, MasterMessage, Masters,
    SecurityGroups, StatusBatch, Welcome, agent_message, master_message,
};
use barque_state::Command;
use barque_state::command::{ChangeTags, RegisterInstance};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::wrappers::errors::BroadcastStreamRecvError;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Status, Streaming};

/// Capacity of the queue to an agent. An agent that falls further behind is disconnected, and receives a
/// COMPLETE set when it reconnects.
const OUTBOUND_CAPACITY: usize = 64;
/// Maximum number of batches waiting for a commit. An agent waits for acknowledgements well before reaching
/// it.
const BATCHES_MAX: usize = 64;
/// Maximum number of reports per batch. Agents send fewer.
const REPORTS_MAX: usize = 10_000;
/// Maximum number of attributes per instance. There are a few dozen built-in ones, and a user may add ten.
const ATTRIBUTES_MAX: usize = 256;
/// Maximum number of reserved ports per instance. ECS allows 100.
const PORTS_MAX: usize = 256;
/// Maximum number of devices per instance.
const DEVICES_MAX: usize = 256;
/// Maximum size of the usage data kept for one instance. Agents send less.
const USAGE_BYTES_MAX: usize = 2 * 1024 * 1024;

type Outbound = mpsc::Sender<Result<MasterMessage, Status>>;
/// The stream of messages to an agent.
pub(crate) type OutboundStream = Pin<Box<dyn Stream<Item = Result<MasterMessage, Status>> + Send>>;

async fn read_hello(inner: &Inner, inbound: &mut Streaming<AgentMessage>) -> Result<Hello, Status> {
    match tokio::time::timeout(inner.config.hello_timeout, inbound.next()).await {
        Ok(Some(Ok(AgentMessage { message: Some(agent_message::Message::Hello(hello)) }))) => Ok(hello),
        Ok(Some(Err(status))) => Err(status),
        Ok(_) => Err(Status::invalid_argument("the first message of a session must be a hello")),
        Err(_) => Err(Status::deadline_exceeded("timed out waiting for the hello")),
    }
}

/// Accepts a session: reads the hello, registers the instance, then serves the session in the background.
pub(crate) async fn accept(
    inner: &Arc<Inner>,
    request: Request<Streaming<AgentMessage>>,
) -> Result<OutboundStream, Status> {
    let owner = certified_instance(&request);
    let address = request.extensions().get::<Peer>().and_then(|peer| peer.address);
    let mut inbound = request.into_inner();
    let hello = read_hello(inner, &mut inbound).await?;
    let number = hello.session_number;
    let generation = hello.generation;
    let tags = tags(&hello)?;
    let source = address.map(|address| address.ip().to_canonical().to_string());
    let certified = owner.is_some().then(|| source.unwrap_or_default());
    let hello = bind_to_certificate(hello, owner)?;
    let origin = origin(&hello.name, address);
    if hello.is_copy {
        let instance =
            hello.instance.parse().map_err(|error| Status::invalid_argument(format!("hello: {error}")))?;
        return Ok(reject_duplicate(inner, instance, &origin));
    }
    let registration = registration(hello)?;
    let instance = registration.id;
    let cluster = registration.cluster.clone();
    let incarnation = admission::incarnation(&registration).map(str::to_owned);
    let principal = format!("barque:agent/{instance}");
    if admission::admit(inner, &principal, registration, generation, certified).await? == Admission::Duplicate
    {
        return Ok(reject_duplicate(inner, instance, &origin));
    }
    tag_if_untagged(inner, &principal, TaggedResource::Instance(cluster.clone(), instance), tags).await?;

    let (outbound, rx) = mpsc::channel(OUTBOUND_CAPACITY);
    // Send the welcome before registering the session, because other tasks can send on it afterwards.
    send(&outbound, master_message::Message::Welcome(welcome(inner, instance, &cluster)))
        .map_err(|_| Status::internal("the session closed before the welcome was sent"))?;
    let handle = SessionHandle {
        number,
        outbound,
        changed: Arc::new(Notify::new()),
        end: inner.stop.child_token(),
        last_seen_at: Arc::new(Mutex::new(Instant::now())),
        usage: Arc::default(),
        stream_permits: Arc::new(Semaphore::new(PENDING_STREAMS_MAX)),
        contenders: Arc::default(),
    };
    if inner
        .sessions
        .get(instance)
        .is_some_and(|known| session_conflict::is_duplicate_agent(known.number, number))
    {
        duplicates::report_conflict(inner, instance);
    }
    if !inner.sessions.insert(instance, handle.clone()) {
        return Err(Status::already_exists("this master already has a newer session for this instance"));
    }
    let set_sent = Arc::new(Notify::new());
    let known = RegisteredSession {
        inner: Arc::clone(inner),
        instance,
        incarnation,
        handle,
        set_sent: Arc::clone(&set_sent),
    };
    inner.tasks.spawn(serve(known, principal, inbound));
    Ok(Box::pin(tokio_stream::wrappers::ReceiverStream::new(rx).map(move |next| {
        if let Ok(MasterMessage { message: Some(master_message::Message::Assignments(_)) }) = &next {
            set_sent.notify_one();
        }
        next
    })))
}

/// Describes an agent's host for an alarm. A clone often has the same name as the original, but not the same
/// address.
fn origin(name: &str, address: Option<SocketAddr>) -> String {
    let name: String =
        name.chars().filter(|letter| !letter.is_control()).take(limits::NAME_LENGTH_MAX).collect();
    address.map_or_else(|| name.clone(), |address| format!("{name} at {}", address.ip().to_canonical()))
}

fn reject_duplicate(inner: &Arc<Inner>, instance: InstanceId, origin: &str) -> OutboundStream {
    duplicates::report_rejected(inner, instance, origin);
    let message = Some(master_message::Message::DuplicateAgent(DuplicateAgent {}));
    Box::pin(tokio_stream::once(Ok(MasterMessage { message })))
}

/// Decodes and validates the tags in a hello.
fn tags(hello: &Hello) -> Result<Vec<Tag>, Status> {
    let invalid = |cause: &dyn std::fmt::Display| Status::invalid_argument(format!("hello: {cause}"));
    let tags: Result<Vec<Tag>, _> = hello.tags.iter().cloned().map(Tag::from_proto).collect();
    let tags = tags.map_err(|error| invalid(&error))?;
    tag::validate(&tags).map_err(|error| invalid(&error))?;
    Ok(tags)
}

/// Applies the agent's tags to an instance that has none, so that later changes by users are preserved.
async fn tag_if_untagged(
    inner: &Inner,
    principal: &str,
    instance: TaggedResource,
    set: Vec<Tag>,
) -> Result<(), Status> {
    let is_untagged = || inner.replica.with_state(|state| state.tags(&instance).is_ok_and(<[Tag]>::is_empty));
    if set.is_empty() || !is_untagged() {
        return Ok(());
    }
    let command = Command::ChangeTags(ChangeTags { resource: instance.clone(), set, removed: Vec::new() });
    let applied =
        inner.replica.propose(principal, command).await.map_err(|error| registration_error(&error))?;
    applied.outcome.map(drop).map_err(|rejection| Status::failed_precondition(rejection.to_string()))
}

/// Returns the instance ID in the caller's certificate.
fn certified_instance<T>(request: &Request<T>) -> Option<String> {
    match &request.extensions().get::<Peer>()?.caller {
        Caller::Authenticated(identity) => Some(identity.name().to_owned()),
        Caller::Anonymous | Caller::Unchecked | Caller::Expired(_) | Caller::Revoked(_) => None,
    }
}

/// Binds a hello to the instance in the certificate, rejecting any other instance.
fn bind_to_certificate(hello: Hello, owner: Option<String>) -> Result<Hello, Status> {
    match owner {
        Some(owner) if !hello.instance.is_empty() && hello.instance != owner => {
            Err(Status::permission_denied(format!(
                "the certificate is for instance {owner}, but the data directory belongs to instance {}: restore the matching identity.pem",
                hello.instance
            )))
        }
        Some(owner) => Ok(Hello { instance: owner, ..hello }),
        None => Ok(hello),
    }
}

/// A session that is registered in `Sessions`. Dropping it removes the registration.
struct RegisteredSession {
    inner: Arc<Inner>,
    instance: InstanceId,
    incarnation: Option<String>,
    handle: SessionHandle,
    /// Notified when the connection has taken an assignment set from the queue.
    set_sent: Arc<Notify>,
}

impl Drop for RegisteredSession {
    fn drop(&mut self) {
        self.inner.sessions.remove(self.instance, &self.handle);
    }
}

/// Serves a session until it ends. Uncommitted reports are then dropped, and the agent resends them.
async fn serve(registered: RegisteredSession, principal: String, inbound: Streaming<AgentMessage>) {
    let (batches, rx) = mpsc::channel(BATCHES_MAX);
    let inner = &registered.inner;
    let instance = registered.instance;
    let handle = &registered.handle;
    let incarnation = registered.incarnation.as_deref();
    let set_sent = &*registered.set_sent;
    let session = Session { inner, instance, incarnation, handle, set_sent, batches };
    let committer = Committer { inner, instance, principal: &principal, handle };
    let end = tokio::select! {
        end = session.run(inbound) => end,
        end = committer.run(rx) => end,
    };
    let outbound = handle.outbound.clone();
    drop(registered);
    match end {
        SessionEnd::Goodbye(goodbye) => {
            // The goodbye is not needed if the connection is already closed.
            let _ = send(&outbound, master_message::Message::Goodbye(goodbye));
        }
        SessionEnd::Aborted(reason) => tracing::warn!(%instance, reason, "disconnected an agent"),
        SessionEnd::Disconnected => {}
    }
}

/// How a session ends.
pub(crate) enum SessionEnd {
    /// The master sends a goodbye.
    Goodbye(Goodbye),
    /// The master closes the session without a goodbye, because the agent is not reading or violated the
    /// protocol.
    Aborted(&'static str),
    /// The agent disconnected.
    Disconnected,
}

struct Session<'a> {
    inner: &'a Inner,
    instance: InstanceId,
    incarnation: Option<&'a str>,
    handle: &'a SessionHandle,
    set_sent: &'a Notify,
    batches: mpsc::Sender<StatusBatch>,
}

impl Session<'_> {
    async fn run(self, inbound: Streaming<AgentMessage>) -> SessionEnd {
        match self.run_loop(inbound).await {
            Ok(never) => match never {},
            Err(end) => end,
        }
    }

    async fn run_loop(self, mut inbound: Streaming<AgentMessage>) -> Result<Infallible, SessionEnd> {
        let mut sent = SentAssignments::default();
        let mut groups = security_groups::SentGroups::default();
        // A stream keeps its waiter registered among thousands, instead of registering again after each
        // heartbeat.
        let mut member_updates = BroadcastStream::new(self.inner.members.subscribe());
        self.send_assignments(&mut sent, &mut groups)?;
        self.send_task_network()?;
        let mut ended = pin!(self.handle.end.cancelled());
        loop {
            tokio::select! {
                () = &mut ended => {
                    let stopping = self.inner.stop.is_cancelled();
                    let reason = if stopping { "this master is shutting down" } else { "another session took over" };
                    return Err(SessionEnd::Goodbye(Goodbye { reason: reason.into(), may_reconnect: stopping }));
                }
                message = inbound.next() => match message {
                    Some(Ok(AgentMessage { message: Some(message) })) => {
                        *self.handle.last_seen_at.lock() = Instant::now();
                        self.handle_message(message, &mut sent, &mut groups)?;
                    }
                    // An unknown message from a later release. Agents expect older masters to ignore it.
                    Some(Ok(AgentMessage { message: None })) => {}
                    Some(Err(_)) | None => return Err(SessionEnd::Disconnected),
                },
                // A backlog is sent at the pace of the connection, and picks up changes as it goes.
                () = self.set_sent.notified(), if sent.has_backlog() => self.send_assignments(&mut sent, &mut groups)?,
                () = self.handle.changed.notified(), if !sent.has_backlog() => {
                    if buggify!(SendsFullSync) {
                        sent = SentAssignments::default();
                    }
                    self.send_assignments(&mut sent, &mut groups)?;
                }
                update = member_updates.next() => match update {
                    Some(Ok(update)) => {
                        if let Some(member_updates) = groups.members_delta(&update) {
                            self.send_groups(member_updates)?;
                        }
                    }
                    Some(Err(BroadcastStreamRecvError::Lagged(_))) => {
                        groups = security_groups::SentGroups::default();
                        self.send_group_changes(&self.assignment_delta(&sent)?, &mut groups)?;
                    }
                    // The dispatcher is shutting down.
                    None => return Err(SessionEnd::Disconnected),
                },
            }
        }
    }

    fn handle_message(
        &self,
        message: agent_message::Message,
        sent: &mut SentAssignments,
        groups: &mut security_groups::SentGroups,
    ) -> Result<(), SessionEnd> {
        match message {
            agent_message::Message::Heartbeat(_) if buggify!(EndsSession) => {
                Err(SessionEnd::Goodbye(Goodbye {
                    reason: "this master closed the session".into(),
                    may_reconnect: true,
                }))
            }
            agent_message::Message::Heartbeat(Heartbeat { number }) if self.inner.is_reaching_leader() => {
                self.send_message(master_message::Message::HeartbeatAck(HeartbeatAck { number }))
            }
            agent_message::Message::Heartbeat(_) => Ok(()),
            agent_message::Message::StatusBatch(batch) if batch.reports.len() > REPORTS_MAX => {
                Err(SessionEnd::Aborted("the agent sent too many reports in one batch"))
            }
            agent_message::Message::StatusBatch(batch) => self
                .batches
                .try_send(batch)
                .map_err(|_| SessionEnd::Aborted("the agent sent too many unacknowledged batches")),
            agent_message::Message::Resync(_) => {
                *sent = SentAssignments::default();
                self.send_assignments(sent, groups)?;
                self.send_task_network()
            }
            agent_message::Message::Usage(report) => {
                *self.handle.usage.lock() =
                    batch::take(&mut report.tasks.into_iter().peekable(), USAGE_BYTES_MAX);
                Ok(())
            }
            agent_message::Message::Hello(_) => Err(SessionEnd::Aborted("the agent sent a second hello")),
        }
    }

    /// Sends the agent its changed assignments, or all of them if none were sent yet.
    fn send_assignments(
        &self,
        sent: &mut SentAssignments,
        groups: &mut security_groups::SentGroups,
    ) -> Result<(), SessionEnd> {
        let delta = self.assignment_delta(sent)?;
        self.send_group_changes(&delta, groups)?;
        match sent.next_set(&delta) {
            Some(set) => self.send_message(master_message::Message::Assignments(set)),
            None => Ok(()),
        }
    }

    /// Sends security group updates, which must precede the assignments that they apply to.
    fn send_group_changes(
        &self,
        delta: &AssignmentDelta,
        groups: &mut security_groups::SentGroups,
    ) -> Result<(), SessionEnd> {
        match groups.groups(&self.inner.members, &delta.security_groups, delta.vpcs.as_ref()) {
            Some(delta) => self.send_groups(delta),
            None => Ok(()),
        }
    }

    /// Returns the assignment delta. Ends the session if the instance was deregistered or taken over, even if
    /// that happened before the session was woken.
    fn assignment_delta(&self, sent: &SentAssignments) -> Result<AssignmentDelta, SessionEnd> {
        let goodbye = |reason: &str, reconnect| {
            SessionEnd::Goodbye(Goodbye { reason: reason.into(), may_reconnect: reconnect })
        };
        self.inner.replica.with_state(|state| {
            if admission::is_owned_by_other(state, self.instance, self.incarnation) {
                return Err(goodbye("another agent has registered as this instance", true));
            }
            let delta = sent.delta(state, self.instance);
            let delta = delta.ok_or_else(|| goodbye("the instance was deregistered", false))?;
            Ok(delta.with_requests(|task| self.inner.replica.request_of(task)))
        })
    }

    fn send_groups(&self, update: SecurityGroups) -> Result<(), SessionEnd> {
        let mut parts = security_groups::split(update).into_iter();
        parts.try_for_each(|part| self.send_message(master_message::Message::SecurityGroups(part)))
    }

    fn send_task_network(&self) -> Result<(), SessionEnd> {
        self.send_message(master_message::Message::TaskNetwork(task_network::last_announced(self.inner)))
    }

    fn send_message(&self, message: master_message::Message) -> Result<(), SessionEnd> {
        send(&self.handle.outbound, message)
    }
}

/// Queues a message for the agent. Fails if the queue is full or closed.
pub(crate) fn send(outbound: &Outbound, message: master_message::Message) -> Result<(), SessionEnd> {
    outbound.try_send(Ok(MasterMessage { message: Some(message) })).map_err(|error| match error {
        TrySendError::Full(_) => SessionEnd::Aborted("the agent is not reading its messages"),
        TrySendError::Closed(_) => SessionEnd::Disconnected,
    })
}

fn welcome(inner: &Inner, instance: InstanceId, cluster: &ClusterName) -> Welcome {
    let millis = |duration: std::time::Duration| u32::try_from(duration.as_millis()).unwrap_or(u32::MAX);
    Welcome {
        instance: instance.to_string(),
        heartbeat_interval_ms: millis(inner.config.heartbeat_interval),
        lost_after_ms: millis(inner.config.heartbeat_timeout),
        cluster_id: inner.config.cluster_id.clone(),
        masters: Some(Masters { grpc: inner.master_addresses() }),
        now_ms: inner.replica.wall_clock().0,
        cluster: cluster.to_string(),
        region: inner.config.scope.region.clone(),
        account: inner.config.scope.account.clone(),
        former_cluster_ids: inner.replica.consensus().former_cluster_ids(),
        registry_address: inner.config.registry_address.clone(),
    }
}

/// Converts a hello to a registration, generating an instance ID for a first session.
fn registration(hello: Hello) -> Result<RegisterInstance, Status> {
    let invalid = |field: &dyn std::fmt::Display| Status::invalid_argument(format!("hello: {field}"));
    let id = if hello.instance.is_empty() {
        InstanceId(rand::random())
    } else {
        hello.instance.parse().map_err(|error| invalid(&error))?
    };
    for (field, text) in [
        ("name", &hello.name),
        ("agent version", &hello.agent_version),
        ("runtime version", &hello.runtime_version),
    ] {
        if text.len() > limits::NAME_LENGTH_MAX {
            return Err(invalid(&format_args!(
                "the {field} is longer than {} bytes",
                limits::NAME_LENGTH_MAX
            )));
        }
    }
    if hello.attributes.len() > ATTRIBUTES_MAX
        || hello.reserved_ports.len() > PORTS_MAX
        || hello.devices.len() > DEVICES_MAX
    {
        return Err(invalid(&format_args!(
            "more than {ATTRIBUTES_MAX} attributes, {PORTS_MAX} reserved ports or {DEVICES_MAX} devices"
        )));
    }
    // Preserve the order: if a name occurs twice, the first occurrence wins.
    let attributes: Vec<Attribute> = hello
        .attributes
        .into_iter()
        .map(Attribute::from_proto)
        .collect::<Result<_, _>>()
        .map_err(|error| invalid(&error))?;
    for attribute in &attributes {
        attribute.validate().map_err(|error| invalid(&error))?;
    }
    Ok(RegisterInstance {
        id,
        cluster: ClusterName::new(&hello.cluster).map_err(|error| invalid(&error))?,
        name: hello.name,
        registered: hello
            .resources
            .ok_or_else(|| invalid(&"resources are missing"))
            .and_then(|resources| Resources::from_proto(resources).map_err(|error| invalid(&error)))?,
        reserved_ports: hello
            .reserved_ports
            .into_iter()
            .map(Port::from_proto)
            .collect::<Result<_, _>>()
            .map_err(|error| invalid(&error))?,
        devices: hello
            .devices
            .into_iter()
            .map(Device::from_proto)
            .collect::<Result<_, _>>()
            .map_err(|error| invalid(&error))?,
        attributes,
        agent_version: hello.agent_version,
        runtime_version: hello.runtime_version,
        verbatim: Verbatim::default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hello_must_match_certificate_instance() {
        let hello = |instance: &str| Hello { instance: instance.to_owned(), ..Hello::default() };
        let owner = || Some("a1".to_owned());
        assert_eq!(bind_to_certificate(hello("a1"), owner()).map(|hello| hello.instance).ok(), owner());
        // A new agent gets its instance ID from its certificate.
        assert_eq!(bind_to_certificate(hello(""), owner()).map(|hello| hello.instance).ok(), owner());
        let status =
            bind_to_certificate(hello("b2"), owner()).expect_err("another instance should be rejected");
        assert_eq!(status.code(), tonic::Code::PermissionDenied);
    }
}
