//! One container of the shim's task: made, launched, started, ended, removed.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::rc::Rc;

use barque_host::cgroup::{self, Setup};
use barque_host::host_ports::Bound;
use barque_runtime::LogSource;
use libcontainer::container::Container as Lib;
use libcontainer::container::builder::ContainerBuilder;
use libcontainer::syscall::syscall::SyscallType;
use nix::mount::{MntFlags, umount2};
use rustix::process::Pid;
use rustix::thread::ThreadNameSpaceType;
use serde_json::Value;

use super::child::Child;
use super::error::{ShimError, reason};
use super::join::{self, Target};
use super::ports::Row;
use super::program::Program;
use super::terminal::TerminalSocket;
use super::together::Together;
use super::userns::Rootless;
use super::{bundle, device_gate, network, note, ports, proxy, volume};
use crate::layout::{self, ContainerDir, ExitRecord, Network, StartedRecord, now_ms};
use crate::logfile::{LogWriter, Rotation};
use crate::process::ProcessIdentity;
use crate::protocol::{CreateContainer, Failure, FailureKind, target};
use crate::signal;

/// Most that is read of a container's output at once, so that one that talks much does not keep the others waiting.
const READ_BYTES_MAX: usize = 64 << 10;

/// A container as libcontainer has made it, what keeps its standard input open, and where its output comes from.
type Made = (Lib, Option<OwnedFd>, [Option<OwnedFd>; 2]);

/// A container.
pub(super) struct Container {
    pub(super) spec: CreateContainer,
    pub(super) dir: ContainerDir,
    log: LogWriter,
    rootless: Option<Rc<Rootless>>,
    /// What its programs come with.
    program: Program,
    /// Which devices its control group lets it have, as its configuration says it.
    devices: Value,
    namespaces: ThreadNameSpaceType,
    /// Reaches end of file once its first process is no longer a fork of the shim.
    executed: Option<UnixStream>,
    lib: Option<Lib>,
    pub(super) init: Option<Child>,
    /// Whether its processes are among others, so that they do not end with the first one.
    is_among_others: bool,
    /// Its terminal, or the write end of its standard input: open as long as it runs, if it asks for that.
    stdin: Option<OwnedFd>,
    /// Read ends of its standard output (of both, with a terminal) and error.
    outputs: [Option<OwnedFd>; 2],
    pub(super) started: Option<StartedRecord>,
    pub(super) exit: Option<ExitRecord>,
    ports: Vec<Row>,
    pub(super) proxy: Option<Child>,
    oom_kills_before: u64,
}

impl Container {
    /// Mounts its root and writes its configuration.
    pub(super) fn create(
        together: &Together,
        spec: CreateContainer,
        setup: &Setup,
        rootless: Option<Rc<Rootless>>,
    ) -> Result<Self, Failure> {
        let dir = together.task.container(&spec.record.name);
        let failed = |what: &str, err: &dyn std::fmt::Display| {
            Failure::new(FailureKind::Create, format!("{what}: {err}"))
        };
        bundle::mount_root(&dir, &spec, rootless.is_some())
            .map_err(|err| failed("cannot mount the image", &err))?;
        let configure = || -> Result<(Program, Value, LogWriter), Failure> {
            let cannot = |err: ShimError| Failure::new(FailureKind::Create, err);
            let user = bundle::settle(&dir, &spec).map_err(cannot)?;
            volume::fill(&spec.record.volumes, &dir.rootfs()).map_err(cannot)?;
            let config = if rootless.is_some() {
                bundle::rootless(&dir, &spec, &user, together)
            } else {
                bundle::config(&dir, &spec, &user, setup, together)
            };
            let mut config = config.map_err(cannot)?;
            let mut program = Program::take(&mut config, &spec, together.init.clone()).map_err(cannot)?;
            let other = (user.uid, user.gid) != (0, 0);
            program.is_rootless = rootless.is_some();
            program.appear_as = (rootless.is_some() && other).then_some((user.uid, user.gid));
            layout::write_json(&dir.0.join("config.json"), &config)
                .and_then(|()| fs::create_dir_all(dir.state()))
                .and_then(|()| layout::write_json(&dir.request(), &spec))
                .and_then(|()| layout::write_json(&dir.record(), &spec.record))
                .map_err(|err| failed("cannot write the configuration", &err))?;
            // After the record: a log without one is that of a container that has been removed, and nothing more comes.
            let rotation = Rotation {
                segment_bytes: spec.log_segment_bytes,
                segments: spec.log_segments,
                keeps_undelivered: spec.log_keeps_undelivered,
            };
            let log = LogWriter::open(&together.task.log(&spec.record.name), rotation)
                .map_err(|err| failed("cannot open the log", &err))?;
            Ok((program, config, log))
        };
        let (program, config, log) = match configure() {
            Ok(made) => made,
            Err(failure) => {
                let _ = fs::remove_file(dir.record());
                let _ = umount2(&dir.rootfs(), MntFlags::MNT_DETACH);
                return Err(failure);
            }
        };
        Ok(Self {
            spec,
            dir,
            log,
            rootless,
            program,
            devices: config["linux"]["resources"]["devices"].clone(),
            namespaces: join::namespaces(&config),
            executed: None,
            lib: None,
            init: None,
            is_among_others: !together.has_own_processes(),
            stdin: None,
            outputs: [None, None],
            started: None,
            exit: None,
            ports: Vec::new(),
            proxy: None,
            oom_kills_before: 0,
        })
    }

    /// Makes its first process, which waits for [`Self::start`]. Answers with its id.
    /// `processes_max` bounds the processes of its task where control groups cannot bound its own.
    pub(super) fn launch(&mut self, setup: &Setup, processes_max: Option<u64>) -> Result<u32, Failure> {
        let pid = match &self.init {
            Some(init) => init.pid.as_raw_nonzero().get().unsigned_abs(),
            None => self.make_first_process(setup, processes_max)?,
        };
        if let Some(rootless) = self.rootless.as_ref().filter(|_| self.spec.record.network != Network::Host) {
            network::connect(rootless, &self.spec, pid)
                .map_err(|err| Failure::new(FailureKind::Start, format!("no network: {err}")))?;
        }
        Ok(pid)
    }

    fn make_first_process(&mut self, setup: &Setup, processes_max: Option<u64>) -> Result<u32, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, reason(err));
        if self.exit.is_some() {
            return Err(Failure::new(FailureKind::Start, "the container has ended already"));
        }
        let volumes =
            volume::stage(&self.spec.record.volumes).map_err(|err| Failure::new(FailureKind::Start, err))?;
        self.program.processes_max = processes_max;
        self.oom_kills_before = cgroup::oom_kills(setup, &self.spec.record.cgroup);
        let builder = ContainerBuilder::new(self.spec.record.runtime_id.clone(), SyscallType::default())
            .with_executor(self.program.clone())
            .with_root_path(self.dir.state())
            .map_err(|err| failed(&err))?;
        let (executed, inherited) = UnixStream::pair().map_err(|err| failed(&err))?;
        executed.set_read_timeout(Some(join::EXEC_TIMEOUT)).map_err(|err| failed(&err))?;
        let (lib, stdin, outputs) =
            if self.spec.pseudo_terminal { self.with_terminal(builder)? } else { self.with_pipes(builder)? };
        // The container has them mounted by now.
        drop(volumes);
        drop(inherited);
        // Nothing of it runs yet.
        if let Some(group) = setup.dir("devices", &self.spec.record.cgroup) {
            let restrict =
                if *setup == Setup::V2 { device_gate::guard } else { device_gate::deny_host_console };
            restrict(&group, &self.devices).map_err(|err| Failure::new(FailureKind::Start, err))?;
        }
        let pid = lib.pid().and_then(|pid| Pid::from_raw(pid.as_raw()));
        let pid =
            pid.ok_or_else(|| Failure::new(FailureKind::Start, "the container has no first process"))?;
        let init = Child::new(pid).map_err(|err| failed(&err))?;
        let number = pid.as_raw_nonzero().get().unsigned_abs();
        if let Some(identity) = ProcessIdentity::of(number) {
            layout::write_json(&self.dir.init(), &identity).map_err(|err| failed(&err))?;
        }
        self.lib = Some(lib);
        self.executed = Some(executed);
        self.init = Some(init);
        self.stdin = stdin;
        self.outputs = outputs;
        Ok(number)
    }

    fn with_pipes(&self, builder: ContainerBuilder) -> Result<Made, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, reason(err));
        let pipe = || rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC).map_err(|err| failed(&err));
        let ((stdout, stdout_writer), (stderr, stderr_writer)) = (pipe()?, pipe()?);
        for output in [&stdout, &stderr] {
            rustix::io::ioctl_fionbio(output, true).map_err(|err| failed(&err))?;
        }
        let (stdin, kept) = if self.spec.interactive {
            let (reader, writer) = pipe()?;
            (reader, Some(writer))
        } else {
            (File::open("/dev/null").map_err(|err| failed(&err))?.into(), None)
        };
        let lib = builder
            .with_stdin(stdin)
            .with_stdout(stdout_writer)
            .with_stderr(stderr_writer)
            .as_init(&self.dir.0)
            .with_systemd(false)
            .build()
            .map_err(|err| failed(&err))?;
        Ok((lib, kept, [Some(stdout), Some(stderr)]))
    }

    fn with_terminal(&self, builder: ContainerBuilder) -> Result<Made, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, reason(err));
        let socket = TerminalSocket::listen(&self.dir.0, "terminal.sock")?;
        let lib = builder
            .with_console_socket(Some(&socket.path))
            .as_init(&self.dir.0)
            .with_systemd(false)
            .build()
            .map_err(|err| failed(&err))?;
        let terminal = socket.receive()?;
        let output = terminal.try_clone().map_err(|err| failed(&err))?;
        Ok((lib, Some(terminal), [Some(output), None]))
    }

    /// Binds its ports and lets its first process run. What is started already stays as it is.
    pub(super) fn start(&mut self) -> Result<StartedRecord, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, reason(err));
        if let Some(started) = &self.started {
            return Ok(started.clone());
        }
        let rootless = self.rootless.clone();
        let (Some(lib), Some(init)) = (&mut self.lib, &self.init) else {
            return Err(Failure::new(FailureKind::Start, "the container's first process has not been made"));
        };
        let mut published = self.spec.ports.clone();
        if let Some(ip) = self.spec.record.ip {
            let range = self.spec.dynamic_ports;
            let bound = ports::bind(&self.spec.ports, range)
                // One that is started again may have lost the ports that it had.
                .or_else(|_| ports::bind(&self.spec.record.ports, range))
                .map_err(|err| Failure::new(FailureKind::Start, err))?;
            published = bound.iter().map(|(port, _)| *port).collect();
            self.proxy = carry(ip, &bound, network(rootless.as_deref())).map_err(|err| failed(&err))?;
            self.ports = bound;
        }
        let started = StartedRecord {
            pid: init.pid.as_raw_nonzero().get().unsigned_abs(),
            started_at_ms: now_ms(),
            ports: published,
        };
        // Written first: a container that runs is never taken for one that was not started.
        let result = layout::keep_room(&self.dir.exit())
            .and_then(|()| layout::write_json(&self.dir.started(), &started))
            .map_err(|err| failed(&err))
            .and_then(|()| lib.start().map_err(|err| failed(&err)));
        if let Err(failure) = result {
            let _ = fs::remove_file(self.dir.started());
            self.stop_carrying();
            return Err(failure);
        }
        self.started = Some(started.clone());
        Ok(started)
    }

    /// Sends a signal to its first process. One that has ended gets none, and that is no error.
    pub(super) fn signal(&self, number: i32) -> Result<(), Failure> {
        if self.exit.is_some() {
            return Ok(());
        }
        let (Some(init), Some(_)) = (&self.init, &self.started) else {
            return Err(Failure::new(FailureKind::Stop, "the container is not running"));
        };
        // Not reaped yet, so the id is still its own.
        signal::send(init.pid, number)
            .map_err(|err| Failure::new(FailureKind::Stop, format!("cannot send signal {number}: {err}")))
    }

    /// Its outputs that are still open.
    pub(super) fn outputs(&self) -> impl Iterator<Item = (LogSource, BorrowedFd<'_>)> {
        let [stdout, stderr] = &self.outputs;
        [(LogSource::Stdout, stdout), (LogSource::Stderr, stderr)]
            .into_iter()
            .filter_map(|(source, fd)| Some((source, fd.as_ref()?.as_fd())))
    }

    /// Whether it has to wait until its log is delivered.
    pub(super) fn is_held(&self) -> bool {
        self.exit.is_none() && self.log.is_full()
    }

    /// Copies what it wrote into its log. False if there was nothing (more).
    pub(super) fn copy_output(&mut self, source: LogSource) -> bool {
        let slot = match source {
            LogSource::Stdout => 0,
            LogSource::Stderr => 1,
        };
        let Some(fd) = &self.outputs[slot] else { return false };
        let mut buffer = [0; READ_BYTES_MAX];
        let read = rustix::io::read(fd, &mut buffer);
        let at_ms = now_ms();
        let written = match read {
            Ok(0) => {
                self.outputs[slot] = None;
                self.log.finish(source, at_ms)
            }
            Ok(read) => self.log.write(source, at_ms, &buffer[..read]),
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => return false,
            // The end of a terminal.
            Err(_) => {
                self.outputs[slot] = None;
                self.log.finish(source, at_ms)
            }
        };
        if let Err(err) = written {
            // The container goes on without a log rather than stand still for it.
            note(&format!("{}: cannot write the log: {err}", self.spec.record.name));
        }
        self.outputs[slot].is_some()
    }

    /// Called when its first process may have ended; answers once, with how.
    pub(super) fn reap(&mut self, setup: &Setup) -> Option<ExitRecord> {
        let code = self.init.as_ref()?.try_reap()?;
        Some(self.ended(code, setup))
    }

    fn ended(&mut self, exit_code: i32, setup: &Setup) -> ExitRecord {
        self.init = None;
        self.stdin = None;
        self.stop_carrying();
        if self.is_among_others {
            cgroup::kill_all(setup, &self.spec.record.cgroup);
        }
        for source in [LogSource::Stdout, LogSource::Stderr] {
            while self.copy_output(source) {}
            // Whoever still holds the other end is not in the container any more.
            if let Err(err) = self.log.finish(source, now_ms()) {
                note(&format!("{}: cannot write the log: {err}", self.spec.record.name));
            }
        }
        self.outputs = [None, None];
        let oom_killed =
            exit_code == 137 && cgroup::oom_kills(setup, &self.spec.record.cgroup) > self.oom_kills_before;
        let exit = ExitRecord { exit_code, oom_killed, finished_at_ms: now_ms() };
        if let Err(err) = layout::write_json_in_room(&self.dir.exit(), &exit) {
            note(&format!("{}: cannot record the exit code {exit_code}: {err}", self.spec.record.name));
        }
        self.exit = Some(exit);
        exit
    }

    /// Starts the carrier of its ports anew if it has ended by itself.
    pub(super) fn revive_proxy(&mut self) {
        let ended = self.proxy.as_ref().is_some_and(|proxy| proxy.try_reap().is_some());
        if let (true, Some(ip)) = (ended, self.spec.record.ip) {
            self.proxy = carry(ip, &self.ports, network(self.rootless.as_deref())).ok().flatten();
        }
    }

    /// What an exec session joins. Waits until the first process has executed the init program: before that, a session
    /// with `SYS_PTRACE` could reach the host through it.
    pub(super) fn join_target<'a>(&'a self, setup: &'a Setup) -> Result<Target<'a>, Failure> {
        let (Some(first_process), Some(_), Some(mut executed)) =
            (&self.init, &self.started, self.executed.as_ref())
        else {
            return Err(Failure::new(FailureKind::Start, "the container is not running"));
        };
        executed.read_to_end(&mut Vec::new()).map_err(|err| {
            Failure::new(FailureKind::Start, format!("the container's program has not started: {err}"))
        })?;
        let cgroup = (setup, self.spec.record.cgroup.as_str());
        Ok(Target { first_process, namespaces: self.namespaces, cgroup, program: &self.program })
    }

    fn stop_carrying(&mut self) {
        if let Some(proxy) = self.proxy.take() {
            proxy.kill_and_reap();
        }
        self.ports.clear();
    }

    /// Kills it if it still runs. Answers with how it ended, if it ended now.
    pub(super) fn kill(&mut self, setup: &Setup) -> Option<ExitRecord> {
        let code = self.init.as_ref()?.kill_and_reap();
        Some(self.ended(code, setup))
    }

    /// Lets go of an ended container, but for its files.
    pub(super) fn retire(mut self) {
        if let Some(lib) = &mut self.lib {
            let _ = lib.delete(true);
        }
        retire_leftovers(&self.dir);
    }

    /// Removes everything of it but its log. Its first process must have ended.
    pub(super) fn remove(mut self, setup: &Setup) -> io::Result<()> {
        if let Some(lib) = &mut self.lib {
            // Whatever it does not remove is removed below.
            let _ = lib.delete(true);
        }
        remove_leftovers(&self.dir, &self.spec.record.cgroup, setup)
    }
}

/// Lets go of an ended container whose shim is gone, but for its files.
pub(super) fn retire_leftovers(dir: &ContainerDir) {
    let _ = fs::remove_dir_all(dir.state());
    let _ = umount2(&dir.rootfs(), MntFlags::MNT_DETACH);
}

/// Removes what a container left on disk and in the kernel; its record first, so that it is gone for everybody.
pub(super) fn remove_leftovers(dir: &ContainerDir, group: &str, setup: &Setup) -> io::Result<()> {
    match fs::remove_file(dir.record()) {
        Err(err) if err.kind() != io::ErrorKind::NotFound => return Err(err),
        _ => {}
    }
    let _ = umount2(&dir.rootfs(), MntFlags::MNT_DETACH);
    cgroup::kill_all(setup, group);
    cgroup::remove(setup, group);
    layout::remove_tree(&dir.0)
}

/// Where the bridge is, if not where this process is.
fn network(rootless: Option<&Rootless>) -> Option<&File> {
    rootless?.network.as_ref()
}

fn carry(ip: std::net::Ipv4Addr, bound: &[Row], network: Option<&File>) -> io::Result<Option<Child>> {
    if bound.is_empty() {
        return Ok(None);
    }
    let rows = bound.iter().flat_map(|(port, row)| {
        row.iter().enumerate().map(move |(further, bound)| (target(ip, port, further), bound))
    });
    let targets: Vec<(SocketAddr, &Bound)> = rows.collect();
    proxy::spawn(&targets, network).and_then(Child::new).map(Some)
}
