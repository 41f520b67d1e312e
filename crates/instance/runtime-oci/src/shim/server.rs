//! The shim's one loop: whatever happens to its containers, commands and connections, in the order it happens.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::rc::Rc;

use barque_host::cgroup::{self, Setup};
use barque_runtime::{LogSource, is_plain_name};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::process::{Pid, Signal, WaitOptions};

use super::container::{self, Container};
use super::exec::{BACKLOG_BYTES_MAX, Session};
use super::note;
use super::together::Together;
use super::userns::Rootless;
use crate::layout::{self, ExitRecord};
use crate::process;
use crate::protocol::{self, Call, Failure, FailureKind, Kind, Message, Reply, Request};

/// An agent that leaves this much unread is not reading: its connection is closed, and it asks again.
const UNREAD_BYTES_MAX: usize = 4 << 20;

/// How often a log is looked at that keeps its container waiting.
const HELD_LOOK: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

/// Something to wait for.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    Listener,
    Connection(u64),
    Output(String, LogSource),
    Init(String),
    Proxy(String),
    ExecOutput(u64, usize),
    ExecInput(u64),
    ExecEnd(u64),
}

/// What a record has to outlive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Durability {
    /// Every process.
    Process,
    /// A power cut, too.
    Power,
}

struct Connection {
    stream: UnixStream,
    input: Vec<u8>,
    output: Vec<u8>,
    /// Close once the output is written.
    closing: bool,
}

/// A shim at work.
pub(super) struct Server {
    together: Together,
    setup: Setup,
    rootless: Option<Rc<Rootless>>,
    /// The network that the containers of the task share, if they do. It is there for as long as this is open.
    network: Option<File>,
    listener: UnixListener,
    connections: BTreeMap<u64, Connection>,
    containers: BTreeMap<String, Container>,
    /// Commands, by the connection that asked for them.
    execs: BTreeMap<u64, Session>,
    next_connection: u64,
    ending: bool,
}

impl Server {
    pub(super) fn new(
        together: Together,
        setup: Setup,
        (rootless, network): (Option<Rc<Rootless>>, Option<File>),
        listener: UnixListener,
    ) -> Self {
        Self {
            together,
            setup,
            rootless,
            network,
            listener,
            connections: BTreeMap::new(),
            containers: BTreeMap::new(),
            execs: BTreeMap::new(),
            next_connection: 0,
            ending: false,
        }
    }

    /// Serves until it is told to shut down and has said so, or nobody needs it any more.
    pub(super) fn run(mut self) -> io::Result<()> {
        while !(self.is_deserted()
            || self.ending && self.connections.values().all(|connection| connection.output.is_empty()))
        {
            for source in self.wait()? {
                self.handle(&source);
            }
        }
        // An agent that comes now waits for the end of this process, and starts another.
        drop(self.listener);
        // Perhaps none ever does. Empty groups take memory, and with version 1 each makes the next one slower.
        if self.together.record.limits.is_some() {
            cgroup::remove(&self.setup, &self.together.record.cgroup);
        }
        Ok(())
    }

    /// All containers have ended and said so to the disk, and the agent that was there has gone: what the next one wants to
    /// know, it reads. While an agent is there, the shim stays: it may be asked for another container of the task.
    fn is_deserted(&self) -> bool {
        let ended = |container: &Container| container.exit.is_some() && container.outputs().next().is_none();
        let has_been_visited = self.next_connection > 0;
        has_been_visited && self.connections.is_empty() && self.containers.values().all(ended)
    }

    fn wait(&self) -> io::Result<Vec<Source>> {
        let mut waiting: Vec<(Source, BorrowedFd<'_>, PollFlags)> =
            vec![(Source::Listener, self.listener.as_fd(), PollFlags::IN)];
        for (id, connection) in &self.connections {
            let mut flags = PollFlags::empty();
            let held = self.execs.get(id).is_some_and(|exec| exec.to_stdin.len() > BACKLOG_BYTES_MAX);
            flags.set(PollFlags::IN, !held && !connection.closing);
            flags.set(PollFlags::OUT, !connection.output.is_empty());
            waiting.push((Source::Connection(*id), connection.stream.as_fd(), flags));
        }
        let mut is_holding = false;
        for (name, container) in &self.containers {
            let is_held = container.is_held();
            is_holding |= is_held;
            for (source, fd) in container.outputs().filter(|_| !is_held) {
                waiting.push((Source::Output(name.clone(), source), fd, PollFlags::IN));
            }
            let ends = [
                (Source::Init(name.clone()), &container.init),
                (Source::Proxy(name.clone()), &container.proxy),
            ];
            for (source, child) in ends {
                waiting.extend(child.as_ref().map(|child| (source, child.fd(), PollFlags::IN)));
            }
        }
        for (id, exec) in &self.execs {
            let unread = self.connections.get(id).map_or(0, |connection| connection.output.len());
            waiting.extend(exec.end_fd().map(|fd| (Source::ExecEnd(*id), fd, PollFlags::IN)));
            waiting.extend(exec.input_fd().map(|fd| (Source::ExecInput(*id), fd, PollFlags::OUT)));
            if unread < BACKLOG_BYTES_MAX {
                waiting.extend(
                    exec.output_fds().map(|(slot, fd)| (Source::ExecOutput(*id, slot), fd, PollFlags::IN)),
                );
            }
        }
        let mut polled: Vec<PollFd<'_>> =
            waiting.iter().map(|(_, fd, flags)| PollFd::from_borrowed_fd(*fd, *flags)).collect();
        match rustix::event::poll(&mut polled, is_holding.then_some(&HELD_LOOK)) {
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

    fn handle(&mut self, source: &Source) {
        match source {
            Source::Listener => self.accept(),
            Source::Connection(id) => self.serve(*id),
            Source::Output(name, source) => {
                if let Some(container) = self.containers.get_mut(name) {
                    container.copy_output(*source);
                }
            }
            Source::Init(name) => {
                let setup = &self.setup;
                let exit = self.containers.get_mut(name).and_then(|container| container.reap(setup));
                if let Some(exit) = exit {
                    self.tell_exit(name, exit, Durability::Power);
                }
            }
            Source::Proxy(name) => {
                if let Some(container) = self.containers.get_mut(name) {
                    container.revive_proxy();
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
            Source::ExecEnd(id) => self.finish_exec(*id),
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
        let mut sound = true;
        loop {
            let Some(connection) = self.connections.get_mut(&id) else { return };
            match protocol::decode(&mut connection.input) {
                Ok(Some((kind, payload))) => sound &= self.frame(id, kind, &payload).is_ok(),
                Ok(None) => break,
                Err(_) => {
                    sound = false;
                    break;
                }
            }
        }
        if !open || !sound {
            self.drop_connection(id);
            return;
        }
        self.flush(id);
    }

    fn frame(&mut self, id: u64, kind: Kind, payload: &[u8]) -> io::Result<()> {
        if let Some(exec) = self.execs.get_mut(&id) {
            exec.frame(kind, payload);
            return Ok(());
        }
        if kind != Kind::Message {
            // Input for a command that has ended.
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
                        format!("\"{name}\" is no name of a container"),
                    ));
                }
                if !self.containers.contains_key(&name) {
                    if let Some(network) = &self.network {
                        spec.network_path =
                            format!("/proc/{}/fd/{}", std::process::id(), network.as_raw_fd());
                    }
                    let container =
                        Container::create(&self.together, *spec, &self.setup, self.rootless.clone())?;
                    self.containers.insert(name, container);
                    self.weigh_task();
                }
                Ok(Reply::Done)
            }
            Request::Launch { name } => {
                let (setup, processes_max) = (&self.setup, self.processes_max());
                let container = self.containers.get_mut(&name).ok_or_else(|| Failure::not_found(&name))?;
                container.launch(setup, processes_max).map(|pid| Reply::Launched { pid })
            }
            Request::Start { name } => {
                let container = self.containers.get_mut(&name).ok_or_else(|| Failure::not_found(&name))?;
                container.start().map(Reply::Started)
            }
            Request::Renew { name } => self.renew(&name).map(|()| Reply::Done),
            Request::Signal { name, signal } => {
                let container = self.containers.get(&name).ok_or_else(|| Failure::not_found(&name))?;
                container.signal(signal).map(|()| Reply::Done)
            }
            Request::Remove { name } => self.remove(&name).map(|()| Reply::Done),
            Request::Shutdown => {
                self.shut_down();
                Ok(Reply::Done)
            }
            Request::Exec(exec) => {
                let container =
                    self.containers.get(&exec.name).ok_or_else(|| Failure::not_found(&exec.name))?;
                let session = Session::start(container, &self.setup, &exec)?;
                self.execs.insert(connection, session);
                Ok(Reply::Done)
            }
        }
    }

    /// A task that has no weight of its own weighs as much as its containers together, as if they stood side by side
    /// with those of other tasks.
    fn weigh_task(&self) {
        if self.together.record.cpu_units == 0 {
            let shares =
                self.containers.values().map(|container| container.spec.limits.cpu_shares).sum::<u64>();
            cgroup::set_cpu_shares(&self.setup, &self.together.record.cgroup, shares.clamp(2, 262_144));
        }
    }

    /// Without control groups, processes can only be counted together: this shim, its carriers of ports, and as many as
    /// all containers of the task may have. `None` if one may have any number, or if there are control groups.
    fn processes_max(&self) -> Option<u64> {
        self.rootless.as_ref()?;
        let specs = self.containers.values().map(|container| &container.spec);
        let carriers = specs.clone().filter(|spec| !spec.ports.is_empty()).count();
        let bounds = specs.map(|spec| u64::try_from(spec.limits.pids).ok().filter(|bound| *bound > 0));
        bounds.sum::<Option<u64>>().map(|sum| sum + 1 + carriers as u64)
    }

    /// Ends the processes that a failed launch or command has left. A zombie of ours inside a container keeps the
    /// container's first process from ending: its namespace waits until somebody has reaped it.
    fn reap_strays(&self) {
        let of_containers =
            self.containers.values().flat_map(|container| [&container.init, &container.proxy]);
        let known: Vec<Pid> = of_containers
            .filter_map(|child| child.as_ref().map(|child| child.pid))
            .chain(self.execs.values().filter_map(Session::pid))
            .chain(self.together.first_process)
            .collect();
        for stray in process::children().into_iter().filter(|pid| !known.contains(pid)) {
            let _ = rustix::process::kill_process(stray, Signal::KILL);
            let _ = rustix::process::waitpid(Some(stray), WaitOptions::empty());
        }
    }

    /// Makes an ended container anew from what was asked for it, on the files that it has left. Its shim may be another one by now.
    fn renew(&mut self, name: &str) -> Result<(), Failure> {
        let dir = self.together.task.container(name);
        if self.containers.get(name).is_some_and(|container| container.exit.is_none()) {
            return Err(Failure::new(FailureKind::Start, "the container has not ended"));
        }
        let mut spec: protocol::CreateContainer =
            layout::read_json(&dir.request()).ok_or_else(|| Failure::not_found(name))?;
        // It keeps the ports that it had, if they are still free.
        if let Some(started) = layout::read_json::<layout::StartedRecord>(&dir.started()) {
            spec.ports = started.ports;
        }
        match self.containers.remove(name) {
            Some(container) => container.retire(),
            None => container::retire_leftovers(&dir),
        }
        for record in [dir.started(), dir.init(), dir.exit()] {
            match std::fs::remove_file(record) {
                Err(err) if err.kind() != io::ErrorKind::NotFound => {
                    let message = format!("cannot start {name} again: {err}");
                    return Err(Failure::new(FailureKind::Unavailable, message));
                }
                _ => {}
            }
        }
        let container = Container::create(&self.together, spec, &self.setup, self.rootless.clone())?;
        self.containers.insert(name.to_owned(), container);
        // With another shim the task's group is another one too.
        self.weigh_task();
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<(), Failure> {
        let failed =
            |err: io::Error| Failure::new(FailureKind::Unavailable, format!("cannot remove {name}: {err}"));
        let Some(mut container) = self.containers.remove(name) else {
            // Left by a shim before this one.
            let dir = self.together.task.container(name);
            let group =
                layout::read_json::<layout::ContainerRecord>(&dir.record()).map(|record| record.cgroup);
            return group.map_or(Ok(()), |group| {
                container::remove_leftovers(&dir, &group, &self.setup).map_err(failed)
            });
        };
        if container.started.is_some() && container.exit.is_none() {
            self.containers.insert(name.to_owned(), container);
            return Err(Failure::new(FailureKind::Stop, "the container still runs"));
        }
        // One that was made but never started is waiting.
        container.kill(&self.setup);
        container.remove(&self.setup).map_err(failed)
    }

    fn shut_down(&mut self) {
        for exec in self.execs.values_mut() {
            exec.kill();
        }
        self.execs.clear();
        let mut containers = std::mem::take(&mut self.containers);
        for (name, container) in &mut containers {
            if let Some(exit) = container.kill(&self.setup) {
                self.tell_exit(name, exit, Durability::Process);
            }
        }
        for (name, container) in containers {
            if let Err(err) = container.remove(&self.setup) {
                note(&format!("{name}: cannot be removed: {err}"));
            }
        }
        cgroup::kill_all(&self.setup, &self.together.record.cgroup);
        cgroup::remove(&self.setup, &self.together.record.cgroup);
        self.ending = true;
    }

    /// Tells every agent, and only then waits for the disk, if the record is to outlive a power cut.
    fn tell_exit(&mut self, name: &str, exit: ExitRecord, durability: Durability) {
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
        let record = self.together.task.container(name).exit();
        if let Err(err) = layout::sync(&record) {
            note(&format!("{name}: cannot sync {}: {err}", record.display()));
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
        if let Some(mut exec) = self.execs.remove(&id) {
            exec.kill();
        }
    }
}
