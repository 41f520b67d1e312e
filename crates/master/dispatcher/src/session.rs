//! One agent's session: hello, welcome, then reports up and assignments down until either side ends it.

use crate::admission::{self, Admission, not_registered};
use crate::assignment::{News, Told};
use crate::inner::Inner;
use crate::reports::Committer;
use crate::sessions::{OPENING_MAX, SessionHandle};
use crate::{duplicates, rivals, security_groups, task_network};
use barque_buggify::buggify;
use barque_identity::{Caller, Peer};
use barque_model::device::Device;
use barque_model::tag::{self, Tagged};
use barque_model::{Attribute, ClusterName, InstanceId, Port, Resources, Tag, limits};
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

/// Messages that may wait for an agent. One that falls further behind is cut off and comes back to a COMPLETE set.
const DOWN_MAX: usize = 64;
/// Batches that may wait for a commit; an agent waits for acknowledgements long before.
const BATCHES_MAX: usize = 64;
/// Reports in one batch at the most; agents send fewer.
const REPORTS_MAX: usize = 10_000;
/// Attributes of an instance at the most: the built-in ones are some dozens, an owner may add ten.
const ATTRIBUTES_MAX: usize = 256;
/// Reserved ports of an instance at the most: ECS allows 100.
const PORTS_MAX: usize = 256;
/// Devices of an instance at the most.
const DEVICES_MAX: usize = 256;
/// Usage kept for one instance at the most; agents send less.
const USAGE_BYTES_MAX: usize = 2 * 1024 * 1024;

type Down = mpsc::Sender<Result<MasterMessage, Status>>;
/// The stream of messages to an agent.
pub(crate) type DownStream = Pin<Box<dyn Stream<Item = Result<MasterMessage, Status>> + Send>>;

/// Accepts a session: reads the hello, registers the instance, then serves it in the background.
pub(crate) async fn accept(
    inner: &Arc<Inner>,
    request: Request<Streaming<AgentMessage>>,
) -> Result<DownStream, Status> {
    let owner = owner(&request);
    let address = request.extensions().get::<Peer>().and_then(|peer| peer.address);
    let mut up = request.into_inner();
    let hello = match tokio::time::timeout(inner.config.hello_timeout, up.next()).await {
        Ok(Some(Ok(AgentMessage { message: Some(agent_message::Message::Hello(hello)) }))) => hello,
        Ok(Some(Err(status))) => return Err(status),
        Ok(_) => return Err(Status::invalid_argument("the first message of a session must be a hello")),
        Err(_) => return Err(Status::deadline_exceeded("no hello arrived")),
    };
    let (number, generation) = (hello.session_number, hello.generation);
    let tags = tags(&hello)?;
    let hello = as_owner(hello, owner)?;
    let origin = origin(&hello.name, address);
    if hello.is_copy {
        let instance =
            hello.instance.parse().map_err(|error| Status::invalid_argument(format!("hello: {error}")))?;
        return Ok(refuse_duplicate(inner, instance, &origin));
    }
    let registration = registration(hello)?;
    let (instance, cluster) = (registration.id, registration.cluster.clone());
    let incarnation = admission::incarnation(&registration).map(str::to_owned);
    let who = format!("barque:agent/{instance}");
    if admission::admit(inner, &who, registration, generation).await? == Admission::Duplicate {
        return Ok(refuse_duplicate(inner, instance, &origin));
    }
    tag_if_bare(inner, &who, Tagged::Instance(cluster.clone(), instance), tags).await?;

    let (down, rx) = mpsc::channel(DOWN_MAX);
    // First of all messages: once the session is known, others may send too.
    send(&down, master_message::Message::Welcome(welcome(inner, instance, &cluster)))
        .map_err(|_| Status::internal("the session ended before it began"))?;
    let handle = SessionHandle {
        number,
        down,
        changed: Arc::new(Notify::new()),
        end: inner.stop.child_token(),
        heard_at: Arc::new(Mutex::new(Instant::now())),
        usage: Arc::default(),
        opening: Arc::new(Semaphore::new(OPENING_MAX)),
        contenders: Arc::default(),
    };
    if inner.sessions.get(instance).is_some_and(|known| rivals::are_rivals(known.number, number)) {
        duplicates::report_conflict(inner, instance);
    }
    if !inner.sessions.insert(instance, handle.clone()) {
        return Err(Status::already_exists("a newer session of this instance is here"));
    }
    let set_sent = Arc::new(Notify::new());
    let known =
        Known { inner: Arc::clone(inner), instance, incarnation, handle, set_sent: Arc::clone(&set_sent) };
    inner.tasks.spawn(serve(known, who, up));
    Ok(Box::pin(tokio_stream::wrappers::ReceiverStream::new(rx).map(move |next| {
        if let Ok(MasterMessage { message: Some(master_message::Message::Assignments(_)) }) = &next {
            set_sent.notify_one();
        }
        next
    })))
}

/// Names the machine of an agent for an alarm. A clone often has the name of its original, but not its address.
fn origin(name: &str, address: Option<SocketAddr>) -> String {
    let name: String =
        name.chars().filter(|letter| !letter.is_control()).take(limits::NAME_LENGTH_MAX).collect();
    address.map_or_else(|| name.clone(), |address| format!("{name} at {}", address.ip().to_canonical()))
}

fn refuse_duplicate(inner: &Arc<Inner>, instance: InstanceId, origin: &str) -> DownStream {
    duplicates::report_refused(inner, instance, origin);
    let message = Some(master_message::Message::DuplicateAgent(DuplicateAgent {}));
    Box::pin(tokio_stream::once(Ok(MasterMessage { message })))
}

/// The tags in a hello.
fn tags(hello: &Hello) -> Result<Vec<Tag>, Status> {
    let invalid = |why: &dyn std::fmt::Display| Status::invalid_argument(format!("hello: {why}"));
    let tags: Result<Vec<Tag>, _> = hello.tags.iter().cloned().map(Tag::from_proto).collect();
    let tags = tags.map_err(|error| invalid(&error))?;
    tag::validate(&tags).map_err(|error| invalid(&error))?;
    Ok(tags)
}

/// Gives an instance the tags of its agent, unless it has any: what people have changed since stays.
async fn tag_if_bare(inner: &Inner, who: &str, instance: Tagged, set: Vec<Tag>) -> Result<(), Status> {
    let is_bare = || inner.replica.with_state(|state| state.tags(&instance).is_ok_and(<[Tag]>::is_empty));
    if set.is_empty() || !is_bare() {
        return Ok(());
    }
    let command = Command::ChangeTags(ChangeTags { resource: instance.clone(), set, removed: Vec::new() });
    let applied = inner.replica.propose(who, command).await.map_err(|error| not_registered(&error))?;
    applied.outcome.map(drop).map_err(|rejection| Status::failed_precondition(rejection.to_string()))
}

/// The instance that the caller's certificate is for.
fn owner<T>(request: &Request<T>) -> Option<String> {
    match &request.extensions().get::<Peer>()?.caller {
        Caller::Known(identity) => Some(identity.name().to_owned()),
        Caller::Anonymous | Caller::Unchecked | Caller::Expired(_) | Caller::Revoked(_) => None,
    }
}

/// A hello is of the instance in the certificate, and of no other.
fn as_owner(hello: Hello, owner: Option<String>) -> Result<Hello, Status> {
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

/// A session that others can find. However it ends, it is not found any more.
struct Known {
    inner: Arc<Inner>,
    instance: InstanceId,
    incarnation: Option<String>,
    handle: SessionHandle,
    /// Notified when the connection has taken a set of assignments from the queue.
    set_sent: Arc<Notify>,
}

impl Drop for Known {
    fn drop(&mut self) {
        self.inner.sessions.remove(self.instance, &self.handle);
    }
}

/// Serves a session to its end. Reports that wait to be committed then are dropped: the agent sends them again.
async fn serve(known: Known, who: String, up: Streaming<AgentMessage>) {
    let (batches, rx) = mpsc::channel(BATCHES_MAX);
    let (inner, instance, handle) = (&known.inner, known.instance, &known.handle);
    let (incarnation, set_sent) = (known.incarnation.as_deref(), &*known.set_sent);
    let session = Session { inner, instance, incarnation, handle, set_sent, batches };
    let committer = Committer { inner, instance, who: &who, handle };
    let over = tokio::select! {
        over = session.run(up) => over,
        over = committer.run(rx) => over,
    };
    let down = handle.down.clone();
    drop(known);
    match over {
        Over::Goodbye(goodbye) => {
            // Nobody reads it if the connection is gone; then it is not needed either.
            let _ = send(&down, master_message::Message::Goodbye(goodbye));
        }
        Over::CutOff(reason) => tracing::warn!(%instance, reason, "cut an agent off"),
        Over::Gone => {}
    }
}

/// How a session ends.
pub(crate) enum Over {
    /// With a last word.
    Goodbye(Goodbye),
    /// Without one: the agent does not read, or says what no agent says.
    CutOff(&'static str),
    /// The agent went.
    Gone,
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
    async fn run(self, up: Streaming<AgentMessage>) -> Over {
        match self.live(up).await {
            Ok(never) => match never {},
            Err(over) => over,
        }
    }

    async fn live(self, mut up: Streaming<AgentMessage>) -> Result<Infallible, Over> {
        let mut told = Told::default();
        let mut groups = security_groups::Told::default();
        // As a stream it keeps its place among the thousands that wait, instead of taking one with each heartbeat.
        let mut news = BroadcastStream::new(self.inner.members.listen());
        self.tell(&mut told, &mut groups)?;
        self.say(master_message::Message::TaskNetwork(task_network::last_told(self.inner)))?;
        let mut ended = pin!(self.handle.end.cancelled());
        loop {
            tokio::select! {
                () = &mut ended => {
                    let stopping = self.inner.stop.is_cancelled();
                    let reason = if stopping { "this master stops" } else { "another session took over" };
                    return Err(Over::Goodbye(Goodbye { reason: reason.into(), come_back: stopping }));
                }
                message = up.next() => match message {
                    Some(Ok(AgentMessage { message: Some(message) })) => {
                        *self.handle.heard_at.lock() = Instant::now();
                        self.hear(message, &mut told, &mut groups)?;
                    }
                    // A message of a later release; the agent knows that old masters pass over it.
                    Some(Ok(AgentMessage { message: None })) => {}
                    Some(Err(_)) | None => return Err(Over::Gone),
                },
                // A backlog is sent at the pace of the connection, and picks up changes as it goes.
                () = self.set_sent.notified(), if told.has_backlog() => self.tell(&mut told, &mut groups)?,
                () = self.handle.changed.notified(), if !told.has_backlog() => {
                    if buggify!(TellsAll) {
                        told = Told::default();
                    }
                    self.tell(&mut told, &mut groups)?;
                }
                heard = news.next() => match heard {
                    Some(Ok(heard)) => {
                        if let Some(news) = groups.news(&heard) {
                            self.send_groups(news)?;
                        }
                    }
                    Some(Err(BroadcastStreamRecvError::Lagged(_))) => {
                        groups = security_groups::Told::default();
                        self.tell_groups(&self.news(&told)?, &mut groups)?;
                    }
                    // The dispatcher ends, and says so.
                    None => return Err(Over::Gone),
                },
            }
        }
    }

    fn hear(
        &self,
        message: agent_message::Message,
        told: &mut Told,
        groups: &mut security_groups::Told,
    ) -> Result<(), Over> {
        match message {
            agent_message::Message::Heartbeat(_) if buggify!(EndsSession) => {
                Err(Over::Goodbye(Goodbye { reason: "this master wants no session".into(), come_back: true }))
            }
            agent_message::Message::Heartbeat(Heartbeat { number }) if self.inner.is_heard() => {
                self.say(master_message::Message::HeartbeatAck(HeartbeatAck { number }))
            }
            agent_message::Message::Heartbeat(_) => Ok(()),
            agent_message::Message::StatusBatch(batch) if batch.reports.len() > REPORTS_MAX => {
                Err(Over::CutOff("it sent too many reports at once"))
            }
            agent_message::Message::StatusBatch(batch) => self
                .batches
                .try_send(batch)
                .map_err(|_| Over::CutOff("it sent more reports before others were acknowledged")),
            agent_message::Message::Resync(_) => {
                *told = Told::default();
                self.tell(told, groups)
            }
            agent_message::Message::Usage(report) => {
                *self.handle.usage.lock() =
                    batch::take(&mut report.tasks.into_iter().peekable(), USAGE_BYTES_MAX);
                Ok(())
            }
            agent_message::Message::Hello(_) => Err(Over::CutOff("it said hello twice")),
        }
    }

    /// Tells the agent what is new: everything, if it was told nothing yet.
    fn tell(&self, told: &mut Told, groups: &mut security_groups::Told) -> Result<(), Over> {
        let news = self.news(told)?;
        self.tell_groups(&news, groups)?;
        match told.tell(&news) {
            Some(set) => self.say(master_message::Message::Assignments(set)),
            None => Ok(()),
        }
    }

    /// What may reach a task is said before the task is.
    fn tell_groups(&self, news: &News, groups: &mut security_groups::Told) -> Result<(), Over> {
        match groups.groups(&self.inner.members, &news.security_groups) {
            Some(news) => self.send_groups(news),
            None => Ok(()),
        }
    }

    /// What the state says of the instance that its agent does not know. One that was deregistered has nothing more to do here,
    /// even if that happened before the session could be woken for it.
    fn news(&self, told: &Told) -> Result<News, Over> {
        let goodbye = |reason: &str, come_back| Over::Goodbye(Goodbye { reason: reason.into(), come_back });
        self.inner.replica.with_state(|state| {
            if admission::is_held_by_other(state, self.instance, self.incarnation) {
                return Err(goodbye("another agent has registered as this instance", true));
            }
            told.news(state, self.instance).ok_or_else(|| goodbye("the instance was deregistered", false))
        })
    }

    fn send_groups(&self, update: SecurityGroups) -> Result<(), Over> {
        let mut parts = security_groups::split(update).into_iter();
        parts.try_for_each(|part| self.say(master_message::Message::SecurityGroups(part)))
    }

    fn say(&self, message: master_message::Message) -> Result<(), Over> {
        send(&self.handle.down, message)
    }
}

/// Says something to the agent, if it still listens.
pub(crate) fn send(down: &Down, message: master_message::Message) -> Result<(), Over> {
    down.try_send(Ok(MasterMessage { message: Some(message) })).map_err(|error| match error {
        TrySendError::Full(_) => Over::CutOff("it does not read what it is told"),
        TrySendError::Closed(_) => Over::Gone,
    })
}

fn welcome(inner: &Inner, instance: InstanceId, cluster: &ClusterName) -> Welcome {
    let millis = |duration: std::time::Duration| u32::try_from(duration.as_millis()).unwrap_or(u32::MAX);
    Welcome {
        instance: instance.to_string(),
        heartbeat_interval_ms: millis(inner.config.heartbeat_interval),
        lost_after_ms: millis(inner.config.lost_after),
        cluster_id: inner.config.cluster_id.clone(),
        masters: Some(Masters { grpc: inner.master_addresses() }),
        now_ms: barque_replica::wall_clock().0,
        cluster: cluster.to_string(),
        region: inner.config.scope.region.clone(),
        account: inner.config.scope.account.clone(),
        former_cluster_ids: inner.replica.consensus().former_cluster_ids(),
    }
}

/// Reads a hello. A first session gets its id here.
fn registration(hello: Hello) -> Result<RegisterInstance, Status> {
    let invalid = |what: &dyn std::fmt::Display| Status::invalid_argument(format!("hello: {what}"));
    let id = if hello.instance.is_empty() {
        InstanceId(rand::random())
    } else {
        hello.instance.parse().map_err(|error| invalid(&error))?
    };
    for (what, text) in [
        ("name", &hello.name),
        ("agent version", &hello.agent_version),
        ("runtime version", &hello.runtime_version),
    ] {
        if text.len() > limits::NAME_LENGTH_MAX {
            return Err(invalid(&format_args!(
                "the {what} is longer than {} bytes",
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
    // Their order stays: where a name comes twice, the first one counts.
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
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_speaks_for_the_instance_of_its_certificate_only() {
        let hello = |instance: &str| Hello { instance: instance.to_owned(), ..Hello::default() };
        let owner = || Some("a1".to_owned());
        assert_eq!(as_owner(hello("a1"), owner()).map(|hello| hello.instance).ok(), owner());
        // One that is new learns from its certificate who it is.
        assert_eq!(as_owner(hello(""), owner()).map(|hello| hello.instance).ok(), owner());
        let refusal = as_owner(hello("b2"), owner()).expect_err("it is another's");
        assert_eq!(refusal.code(), tonic::Code::PermissionDenied);
    }
}
