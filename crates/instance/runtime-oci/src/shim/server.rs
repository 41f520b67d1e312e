//! The shim's event loop, which handles all events of its containers, exec sessions and connections in order.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::rc::Rc;
use std::time::{Duration, Instant};

use barque_host::cgroup::{self, CgroupLayout};
use barque_runtime::{LogSource, is_plain_name};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Pid, Signal, WaitOptions};

use super::container::{self, Container};
use super::exec::{BACKLOG_BYTES_MAX, Session};
use super::log_line;
use super::shared::SharedResources;
use super::uplink::Uplink;
use super::userns::Rootless;
use crate::layout::{self, ExitRecord};
use crate::process;
use crate::protocol::{self, Call, Failure, FailureKind, Kind, Message, Reply, Request};

/// Maximum unsent output per connection. An agent that falls further behind is disconnected and must
/// reconnect.
const UNREAD_BYTES_MAX: usize = 4 << 20;

/// Interval for checking conditions that have no event: a full log that is blocking its container, and
/// [`FIRST_CONNECTION_TIMEOUT`].
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

/// How long a new shim waits for its agent, which may have exited since it started the shim.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// An event source to poll.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    Listener,
    Connection(u64),
    Output(String, LogSource),
    Init(String),
    Proxy(String),
    Uplink,
    ExecOutput(u64, usize),
    ExecInput(u64),
    ExecExit(u64),
}

/// The failures that a record must survive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Durability {
    /// Process crashes.
    Process,
    /// Process crashes and power loss.
    Power,
}

struct Connection {
    stream: UnixStream,
    input: Vec<u8>,
    output: Vec<u8>,
    /// Whether to close the connection once its output is written.
    closing: bool,
}

/// The state of a running shim.
pub(super) struct Server {
    shared: SharedResources,
    cgroups: CgroupLayout,
    rootless: Option<Rc<Rootless>>,
    uplink: Option<Uplink>,
    /// The task's shared network namespace, if any. This descriptor keeps it alive.
    network: Option<File>,
    listener: UnixListener,
    connections: BTreeMap<u64, Connection>,
    containers: BTreeMap<String, Container>,
    /// Exec sessions by connection ID.
    execs: BTreeMap<u64, Session>,
    next_connection: u64,
    started_at: Instant,
    is_shutting_down: bool,
}

impl Server {
    pub(super) fn new(
        shared: SharedResources,
        cgroups: CgroupLayout,
        (rootless, network): (Option<Rc<Rootless>>, Option<File>),
        listener: UnixListener,
    ) -> Self {
        Self {
            shared,
            cgroups,
            rootless,
            uplink: None,
            network,
            listener,
            connections: BTreeMap::new(),
            containers: BTreeMap::new(),
            execs: BTreeMap::new(),
            next_connection: 0,
            started_at: Instant::now(),
            is_shutting_down: false,
        }
    }

    /// Serves until a shutdown request has been acknowledged or the shim is idle.
    pub(super) fn run(mut self) -> io::Result<()> {
        self.start_uplink();

        while !(self.is_idle()
            || self.is_shutting_down
                && self.connections.values().all(|connection| connection.output.is_empty()))
        {
            for source in self.wait()? {
                self.handle(&source);
            }
        }
        // An agent that arrives now waits for this process to exit and starts a new shim.
        drop(self.listener);
        // Remove the cgroup, since no agent may ever return. Empty cgroups use memory, and on cgroup v1 each
        // one slows down creating the next.
        cgroup::remove(&self.cgroups, &self.shared.record.cgroup);
        Ok(())
    }

    /// Gives a rootless task outbound networking, in place of a helper that has exited. A task also runs without it.
    fn start_uplink(&mut self) {
        self.uplink = None;

        let rootless = self.rootless.as_ref().filter(|rootless| rootless.has_netfilter);
        match rootless.and_then(|rootless| rootless.network.as_ref()).map(Uplink::start) {
            Some(Ok(uplink)) => self.uplink = Some(uplink),
            Some(Err(error)) => log_line(&format!("the task has no outbound network: {error}")),
            None => {}
        }
    }

    /// Returns whether all containers have exited and been recorded, and the agent has disconnected. The next
    /// agent can read their state from disk. While an agent is connected the shim stays, because it may be
    /// asked to create another container.
    fn is_idle(&self) -> bool {
        let has_exited =
            |container: &Container| container.exit.is_some() && container.outputs().next().is_none();
        let expects_agent = self.next_connection == 0 && self.started_at.elapsed() < FIRST_CONNECTION_TIMEOUT;
        !expects_agent && self.connections.is_empty() && self.containers.values().all(has_exited)
    }

    fn wait(&self) -> io::Result<Vec<Source>> {
        let mut waiting: Vec<(Source, BorrowedFd<'_>, PollFlags)> =
            vec![(Source::Listener, self.listener.as_fd(), PollFlags::IN)];
        waiting.extend(self.uplink.as_ref().map(|uplink| (Source::Uplink, uplink.0.fd(), PollFlags::IN)));
        for (id, connection) in &self.connections {
            let mut flags = PollFlags::empty();
            let is_backlogged =
                self.execs.get(id).is_some_and(|exec| exec.to_stdin.len() > BACKLOG_BYTES_MAX);
            flags.set(PollFlags::IN, !is_backlogged && !connection.closing);
            flags.set(PollFlags::OUT, !connection.output.is_empty());
            waiting.push((Source::Connection(*id), connection.stream.as_fd(), flags));
        }
        let mut needs_polling = self.next_connection == 0;
        for (name, container) in &self.containers {
            let is_blocked = container.is_blocked_on_log();
            needs_polling |= is_blocked;
            let is_backlogged = self.attached_to(name).is_some_and(|id| self.is_backlogged(id));
            for (source, fd) in container.outputs().filter(|_| !is_blocked && !is_backlogged) {
                waiting.push((Source::Output(name.clone(), source), fd, PollFlags::IN));
            }
            let children = [
                (Source::Init(name.clone()), &container.init),
                (Source::Proxy(name.clone()), &container.proxy),
            ];
            for (source, child) in children {
                waiting.extend(child.as_ref().map(|child| (source, child.fd(), PollFlags::IN)));
            }
        }
        for (id, exec) in &self.execs {
            waiting.extend(exec.exit_fd().map(|fd| (Source::ExecExit(*id), fd, PollFlags::IN)));
            waiting.extend(exec.input_fd().map(|fd| (Source::ExecInput(*id), fd, PollFlags::OUT)));
            if !self.is_backlogged(*id) {
                waiting.extend(
                    exec.output_fds().map(|(slot, fd)| (Source::ExecOutput(*id, slot), fd, PollFlags::IN)),
                );
            }
        }
        let mut polled: Vec<PollFd<'_>> =
            waiting.iter().map(|(_, fd, flags)| PollFd::from_borrowed_fd(*fd, *flags)).collect();
        match rustix::event::poll(&mut polled, needs_polling.then_some(&POLL_INTERVAL)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(err) => return Err(err.into()),
        }
        let ready: Vec<bool> = polled.iter().map(|fd| !fd.revents().is_empty()).collect();
        Ok(waiting
            .into_iter()
            .zip(ready)
            .filter(|(_, ready)| *ready)
            .map(|((source, _, _), _)| source)
            .collect())
    }

    /// Returns whether the agent must read from a connection before its session gets more output.
    fn is_backlogged(&self, id: u64) -> bool {
        self.connections.get(&id).is_some_and(|connection| connection.output.len() >= BACKLOG_BYTES_MAX)
    }

    /// Returns the connection that is attached to the first process of a container.
    fn attached_to(&self, name: &str) -> Option<u64> {
        self.execs.iter().find(|(_, exec)| exec.container.as_deref() == Some(name)).map(|(id, _)| *id)
    }

    /// Passes a container's new output and its exit to the session that is attached to it.
    fn relay_to_session(&mut self, name: &str) {
        let Some(id) = self.attached_to(name) else { return };
        let Some((container, connection)) = self.containers.get_mut(name).zip(self.connections.get_mut(&id))
        else {
            return;
        };

        connection.output.extend(container.to_session.iter_mut().flat_map(|frames| frames.drain(..)));
        if container.exit.is_some() {
            connection.closing = true;
            self.execs.remove(&id);
        }
        self.flush(id);
    }

    fn handle(&mut self, source: &Source) {
        match source {
            Source::Listener => self.accept(),
            Source::Uplink => self.start_uplink(),
            Source::Connection(id) => self.serve(*id),
            Source::Output(name, source) => {
                if let Some(container) = self.containers.get_mut(name) {
                    container.copy_output(*source);
                }
                self.relay_to_session(name);
            }
            Source::Init(name) => {
                let cgroups = &self.cgroups;
                let exit = self.containers.get_mut(name).and_then(|container| container.reap(cgroups));
                if let Some(exit) = exit {
                    self.notify_exit(name, exit, Durability::Power);
                    self.relay_to_session(name);
                }
            }
            Source::Proxy(name) => {
                if let Some(container) = self.containers.get_mut(name) {
                    container.restart_proxy_if_exited();
                }
            }
            Source::ExecOutput(id, slot) => {
                if let (Some(exec), Some(connection)) = (self.execs.get_mut(id), self.connections.get_mut(id))
                {
                    exec.read_output(*slot, &mut connection.output);
                    self.flush(*id);
                }
            }
            Source::ExecInput(id) => {
                if let Some(exec) = self.execs.get_mut(id) {
                    exec.write_input();
                }
            }
            Source::ExecExit(id) => self.finish_exec(*id),
        }
    }

    fn accept(&mut self) {
        while let Ok((stream, _)) = self.listener.accept() {
            if stream.set_nonblocking(true).is_ok() {
                self.next_connection += 1;
                let connection = Connection { stream, input: Vec::new(), output: Vec::new(), closing: false };
                self.connections.insert(self.next_connection, connection);
            }
        }
    }

    fn serve(&mut self, id: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let mut buffer = [0; 64 << 10];
        let open = connection.closing
            || match connection.stream.read(&mut buffer) {
                Ok(0) => false,
                Ok(read) => {
                    connection.input.extend_from_slice(&buffer[..read]);
                    true
                }
                Err(err) => matches!(err.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted),
            };
        let mut is_valid = true;
        loop {
            let Some(connection) = self.connections.get_mut(&id) else { return };
            match protocol::decode(&mut connection.input) {
                Ok(Some((kind, payload))) => is_valid &= self.handle_frame(id, kind, &payload).is_ok(),
                Ok(None) => break,
                Err(_) => {
                    is_valid = false;
                    break;
                }
            }
        }
        if !open || !is_valid {
            self.drop_connection(id);
            return;
        }
        self.flush(id);
    }

    fn handle_frame(&mut self, id: u64, kind: Kind, payload: &[u8]) -> io::Result<()> {
        if let Some(exec) = self.execs.get_mut(&id) {
            let attached = exec.container.as_ref().and_then(|name| self.containers.get(name));
            exec.handle_frame(kind, payload, attached);
            return Ok(());
        }
        if kind != Kind::Message {
            // Ignore input for a command that has exited.
            return Ok(());
        }
        let call: Call = serde_json::from_slice(payload)?;
        let result = self.call(id, call.request);
        if result.is_err() {
            self.reap_strays();
        }
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        protocol::encode_message(&mut connection.output, &Message::Reply { id: call.id, result })
    }

    fn call(&mut self, connection: u64, request: Request) -> Result<Reply, Failure> {
        match request {
            Request::Create(mut spec) => {
                let name = spec.record.name.clone();
                if !is_plain_name(&name) {
                    return Err(Failure::new(
                        FailureKind::Create,
                        format!("\"{name}\" is not a valid container name"),
                    ));
                }
                if !self.containers.contains_key(&name) {
                    if let Some(network) = &self.network {
                        spec.network_path =
                            format!("/proc/{}/fd/{}", std::process::id(), network.as_raw_fd());
                    }
                    let container =
                        Container::create(&self.shared, *spec, &self.cgroups, self.rootless.clone())?;
                    self.containers.insert(name, container);
                    self.update_task_weight();
                }
                Ok(Reply::Done)
            }
            Request::Launch { name } => self.launch(&name).map(|pid| Reply::Launched { pid }),
            Request::Start { name } => {
                let container = self.containers.get_mut(&name).ok_or_else(|| Failure::not_found(&name))?;
                container.start().map(Reply::Started)
            }
            Request::Renew { name, secrets } => self.renew(&name, &secrets).map(|()| Reply::Done),
            Request::Signal { name, signal } => {
                let container = self.containers.get(&name).ok_or_else(|| Failure::not_found(&name))?;
                container.signal(signal).map(|()| Reply::Done)
            }
            Request::Remove { name } => self.remove(&name).map(|()| Reply::Done),
            Request::Shutdown => {
                self.shut_down();
                Ok(Reply::Done)
            }
            Request::Exec(exec) if exec.args.is_empty() => {
                let name = &exec.name;
                if self.containers.get(name).is_some_and(|container| container.started.is_none()) {
                    self.launch(name)?;
                }

                let container = self.containers.get_mut(name).ok_or_else(|| Failure::not_found(name))?;
                self.execs.insert(connection, Session::attach(container, &exec)?);
                Ok(Reply::Done)
            }
            Request::Exec(exec) => {
                let container =
                    self.containers.get(&exec.name).ok_or_else(|| Failure::not_found(&exec.name))?;
                let session = Session::start(container, &self.cgroups, &exec)?;
                self.execs.insert(connection, session);
                Ok(Reply::Done)
            }
        }
    }

    fn launch(&mut self, name: &str) -> Result<u32, Failure> {
        let cgroups = &self.cgroups;
        let processes_max = self.processes_max();
        let siblings = self.containers.iter().filter(|(other, _)| *other != name);
        let frozen = siblings.map(|(_, sibling)| sibling.freeze_if_tracer(cgroups));
        let _frozen = frozen.collect::<Result<Vec<_>, _>>()?;
        let container = self.containers.get_mut(name).ok_or_else(|| Failure::not_found(name))?;
        // A failed launch can leave a fork of the shim behind, which must be gone before tracers resume.
        container.launch(cgroups, processes_max).inspect_err(|_| self.reap_strays())
    }

    /// Sets the CPU weight of a task that has none to the sum of its containers' weights, as if they were
    /// direct siblings of other tasks' containers.
    fn update_task_weight(&self) {
        if self.shared.record.cpu_units == 0 {
            let shares =
                self.containers.values().map(|container| container.spec.limits.cpu_shares).sum::<u64>();
            cgroup::set_cpu_shares(&self.cgroups, &self.shared.record.cgroup, shares.clamp(2, 262_144));
        }
    }

    /// Returns the task-wide process limit for rootless mode: this shim, its helpers, and the task's
    /// limit or else the sum of its containers'. Returns `None` if there is no limit or cgroups are available.
    fn processes_max(&self) -> Option<u64> {
        self.rootless.as_ref()?;
        let specs = self.containers.values().map(|container| &container.spec);
        let proxies = specs.clone().filter(|spec| !spec.ports.is_empty()).count();
        let limit = |pids: i64| u64::try_from(pids).ok().filter(|limit| *limit > 0);
        let of_task = limit(self.shared.record.limits.pids);
        of_task
            .or_else(|| specs.map(|spec| limit(spec.limits.pids)).sum())
            .map(|sum| sum + 1 + proxies as u64 + u64::from(self.uplink.is_some()))
    }

    /// Kills and reaps processes left by a failed launch or exec. An unreaped child inside a container would
    /// keep the container's init process from exiting, because its PID namespace waits for all members.
    fn reap_strays(&self) {
        let children = self.containers.values().flat_map(|container| [&container.init, &container.proxy]);
        let known: Vec<Pid> = children
            .filter_map(|child| child.as_ref().map(|child| child.pid))
            .chain(self.execs.values().filter_map(Session::pid))
            .chain(self.shared.pause_pid)
            .chain(self.uplink.as_ref().map(|uplink| uplink.0.pid))
            .collect();
        for stray in process::children().into_iter().filter(|pid| !known.contains(pid)) {
            let _ = rustix::process::kill_process(stray, Signal::KILL);
            let _ = rustix::process::waitpid(Some(stray), WaitOptions::empty());
        }
    }

    /// Recreates an exited container from its stored request, keeping its files. A previous shim may have
    /// created it, and then `secrets` must supply what that shim had in memory.
    fn renew(&mut self, name: &str, secrets: &BTreeMap<String, String>) -> Result<(), Failure> {
        let dir = self.shared.task.container(name);
        if self.containers.get(name).is_some_and(|container| container.exit.is_none()) {
            return Err(Failure::new(FailureKind::Start, "the container has not exited"));
        }
        let mut spec = match self.containers.get(name) {
            Some(container) => container.spec.clone(),
            None => layout::read_json::<protocol::CreateContainer>(&dir.request())
                .ok_or_else(|| Failure::not_found(name))?
                .with_secrets(secrets)?,
        };
        // Reuse the previous ports if they are still free.
        if let Some(started) = layout::read_json::<layout::StartedRecord>(&dir.started()) {
            spec.ports = started.ports;
        }
        match self.containers.remove(name) {
            Some(container) => container.release(),
            None => container::release_leftovers(&dir),
        }
        for record in [dir.started(), dir.init(), dir.exit()] {
            match std::fs::remove_file(record) {
                Err(err) if err.kind() != io::ErrorKind::NotFound => {
                    let message = format!("failed to restart {name}: {err}");
                    return Err(Failure::new(FailureKind::Unavailable, message));
                }
                _ => {}
            }
        }
        let container = Container::create(&self.shared, spec, &self.cgroups, self.rootless.clone())?;
        self.containers.insert(name.to_owned(), container);
        // A new shim has a new task cgroup, which needs its weight.
        self.update_task_weight();
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<(), Failure> {
        let failed = |err: io::Error| {
            Failure::new(FailureKind::Unavailable, format!("failed to remove {name}: {err}"))
        };
        let Some(mut container) = self.containers.remove(name) else {
            // The container was left by a previous shim.
            let dir = self.shared.task.container(name);
            let group =
                layout::read_json::<layout::ContainerRecord>(&dir.record()).map(|record| record.cgroup);
            return group.map_or(Ok(()), |group| {
                container::remove_leftovers(&dir, &group, &self.cgroups).map_err(failed)
            });
        };
        if container.started.is_some() && container.exit.is_none() {
            self.containers.insert(name.to_owned(), container);
            return Err(Failure::new(FailureKind::Stop, "the container is still running"));
        }
        // A container that was launched but never started has a waiting init process.
        container.kill(&self.cgroups);
        container.remove(&self.cgroups).map_err(failed)
    }

    fn shut_down(&mut self) {
        for exec in self.execs.values_mut() {
            exec.kill();
        }
        self.execs.clear();
        let mut containers = std::mem::take(&mut self.containers);
        for (name, container) in &mut containers {
            if let Some(exit) = container.kill(&self.cgroups) {
                self.notify_exit(name, exit, Durability::Process);
            }
        }
        for (name, container) in containers {
            if let Err(err) = container.remove(&self.cgroups) {
                log_line(&format!("{name}: failed to remove the container: {err}"));
            }
        }
        cgroup::kill_all(&self.cgroups, &self.shared.record.cgroup);
        cgroup::remove(&self.cgroups, &self.shared.record.cgroup);
        self.is_shutting_down = true;
    }

    /// Notifies all connected agents of an exit, and only then syncs the record if it must survive power
    /// loss.
    fn notify_exit(&mut self, name: &str, exit: ExitRecord, durability: Durability) {
        let ids: Vec<u64> =
            self.connections.keys().filter(|id| !self.execs.contains_key(*id)).copied().collect();
        for id in ids {
            if let Some(connection) = self.connections.get_mut(&id) {
                let message = Message::Exited { name: name.to_owned(), exit };
                if protocol::encode_message(&mut connection.output, &message).is_ok() {
                    self.flush(id);
                }
            }
        }
        if durability == Durability::Process {
            return;
        }
        let record = self.shared.task.container(name).exit();
        if let Err(err) = layout::sync(&record) {
            log_line(&format!("{name}: failed to sync {}: {err}", record.display()));
        }
    }

    fn finish_exec(&mut self, id: u64) {
        let (Some(exec), Some(connection)) = (self.execs.get_mut(&id), self.connections.get_mut(&id)) else {
            return;
        };
        if exec.try_finish(&mut connection.output) {
            connection.closing = true;
            self.execs.remove(&id);
            self.flush(id);
        }
    }

    fn flush(&mut self, id: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let mut broken = false;
        while !connection.output.is_empty() {
            match connection.stream.write(&connection.output) {
                Ok(0) => broken = true,
                Ok(written) => drop(connection.output.drain(..written)),
                Err(err) if err.kind() == io::ErrorKind::WouldBlock => break,
                Err(err) if err.kind() == io::ErrorKind::Interrupted => continue,
                Err(_) => broken = true,
            }
            if broken {
                break;
            }
        }
        let done = connection.closing && connection.output.is_empty();
        if broken || done || connection.output.len() > UNREAD_BYTES_MAX {
            self.drop_connection(id);
        }
    }

    fn drop_connection(&mut self, id: u64) {
        self.connections.remove(&id);
        let Some(mut exec) = self.execs.remove(&id) else { return };

        exec.kill();
        if let Some(container) = exec.container.and_then(|name| self.containers.get_mut(&name)) {
            container.to_session = None;
            let _ = container.signal(Signal::KILL.as_raw());
        }
    }
}
