//! The lifecycle of one container in a shim: create, launch, start, exit and remove.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::rc::Rc;

use barque_host::cgroup::{self, CgroupLayout, Frozen};
use barque_host::host_ports::BoundPort;
use barque_host::network::Publication;
use barque_runtime::LogSource;
use libcontainer::container::Container as Lib;
use libcontainer::container::builder::ContainerBuilder;
use libcontainer::syscall::syscall::SyscallType;
use nix::mount::{MntFlags, umount2};
use rustix::process::Pid;
use rustix::thread::ThreadNameSpaceType;
use serde_json::Value;

use super::child::Child;
use super::error::{ShimError, error_chain};
use super::init::START_SIGNAL;
use super::join::{self, Target};
use super::ports::BoundRange;
use super::program::Program;
use super::shared::SharedResources;
use super::terminal::TerminalSocket;
use super::userns::Rootless;
use super::{bundle, device_filter, file_system, log_line, network, ports, proxy, sysctl, volume};
use crate::layout::{self, ContainerDir, ContainerRecord, ExitRecord, Network, StartedRecord, now_ms};
use crate::logfile::{LogWriter, Rotation};
use crate::process::ProcessIdentity;
use crate::protocol::{self, CreateContainer, Failure, FailureKind, Kind};
use crate::signal;

/// Maximum size of one read of a container's output, so that a verbose container cannot starve the others.
const READ_BYTES_MAX: usize = 64 << 10;

/// A libcontainer container, the descriptor that keeps its standard input open, and its output descriptors.
type Built = (Lib, Option<OwnedFd>, [Option<OwnedFd>; 2]);

/// A container managed by the shim.
pub(super) struct Container {
    pub(super) spec: CreateContainer,
    pub(super) dir: ContainerDir,
    log: LogWriter,
    rootless: Option<Rc<Rootless>>,
    /// The confinement settings for the container's processes.
    program: Program,
    /// The device cgroup rules from the OCI configuration.
    devices: Value,
    namespaces: ThreadNameSpaceType,
    lib: Option<Lib>,
    pub(super) init: Option<Child>,
    /// Whether the PID namespace is shared, so that other processes survive the exit of the init process.
    shares_pid_namespace: bool,
    /// The terminal or the write end of standard input, kept open while the container runs if it requests
    /// that.
    stdin: Option<OwnedFd>,
    /// Read ends of standard output and standard error. With a terminal, the first carries both.
    outputs: [Option<OwnedFd>; 2],
    /// The frames of output and exit that the attached session has yet to receive, if there is one.
    pub(super) to_session: Option<Vec<u8>>,
    pub(super) started: Option<StartedRecord>,
    pub(super) exit: Option<ExitRecord>,
    /// Declared before `ports`, so that the rules are dropped while the ports are still reserved.
    nat: Option<Publication>,
    ports: Vec<BoundRange>,
    pub(super) proxy: Option<Child>,
    oom_kills_before: u64,
}

impl Container {
    /// Mounts the container's root and writes its configuration.
    pub(super) fn create(
        shared: &SharedResources,
        spec: CreateContainer,
        cgroups: &CgroupLayout,
        rootless: Option<Rc<Rootless>>,
    ) -> Result<Self, Failure> {
        let dir = shared.task.container(&spec.record.name);
        let failed = |operation: &str, err: &dyn std::fmt::Display| {
            Failure::new(FailureKind::Create, format!("{operation}: {err}"))
        };
        shared.prepare_disk(&spec.record).map_err(|err| failed("failed to prepare the task's disk", &err))?;
        bundle::mount_root(&dir, &shared.writable(&spec.record), &spec, rootless.is_some())
            .map_err(|err| failed("failed to mount the image", &err))?;
        let configure = || -> Result<(Program, Value, LogWriter), Failure> {
            let create_error = |err: ShimError| Failure::new(FailureKind::Create, err);
            let user = bundle::prepare_root(&dir, &spec).map_err(create_error)?;
            file_system::mount_all(&spec.record.volumes).map_err(create_error)?;
            volume::populate(&spec.record.volumes, &dir.rootfs()).map_err(create_error)?;
            let has_single_user = rootless.as_ref().is_some_and(|rootless| rootless.has_single_user);
            let config = if rootless.is_some() {
                bundle::rootless_config(&dir, &spec, &user, shared, has_single_user)
            } else {
                bundle::config(&dir, &spec, &user, cgroups, shared)
            };
            let mut config = config.map_err(create_error)?;
            let mut program = Program::take(&mut config, &spec, shared.init.clone()).map_err(create_error)?;
            let is_non_root = (user.uid, user.gid) != (0, 0);
            program.has_single_user = has_single_user;
            program.mapped_user = (has_single_user && is_non_root).then_some((user.uid, user.gid));
            layout::write_json(&dir.0.join("config.json"), &config)
                .and_then(|()| fs::create_dir_all(dir.state()))
                .and_then(|()| layout::write_json(&dir.request(), &spec.without_secrets()))
                .and_then(|()| layout::write_json(&dir.record(), &spec.record))
                .map_err(|err| failed("failed to write the configuration", &err))?;
            // Open the log after writing the record, because readers treat a log without a record as that of
            // a removed container and stop following it.
            let rotation = Rotation {
                segment_bytes: spec.log_segment_bytes,
                segments: spec.log_segments,
                retains_undelivered: spec.log_retains_undelivered,
            };
            let log = LogWriter::open(&shared.task.log(&spec.record.name), rotation)
                .map_err(|err| failed("failed to open the log", &err))?;
            Ok((program, config, log))
        };
        let (program, config, log) = match configure() {
            Ok(configured) => configured,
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
            lib: None,
            init: None,
            shares_pid_namespace: !shared.has_private_pid_namespaces(),
            stdin: None,
            outputs: [None, None],
            to_session: None,
            started: None,
            exit: None,
            nat: None,
            ports: Vec::new(),
            proxy: None,
            oom_kills_before: 0,
        })
    }

    /// Creates the init process, which waits for [`Self::start`], and returns its PID. `processes_max` limits
    /// the task's processes when cgroups are unavailable.
    pub(super) fn launch(
        &mut self,
        cgroups: &CgroupLayout,
        processes_max: Option<u64>,
    ) -> Result<u32, Failure> {
        let pid = match &self.init {
            Some(init) => init.pid.as_raw_nonzero().get().unsigned_abs(),
            None => self.create_init_process(cgroups, processes_max)?,
        };
        if let Some(rootless) = self.rootless.as_ref().filter(|_| self.spec.record.network != Network::Host) {
            network::connect(rootless, &self.spec, pid).map_err(|err| {
                Failure::new(FailureKind::Start, format!("failed to set up the container network: {err}"))
            })?;
        }
        Ok(pid)
    }

    fn create_init_process(
        &mut self,
        cgroups: &CgroupLayout,
        processes_max: Option<u64>,
    ) -> Result<u32, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, error_chain(err));
        if self.exit.is_some() {
            return Err(Failure::new(FailureKind::Start, "the container has already exited"));
        }
        let volumes =
            volume::stage(&self.spec.record.volumes).map_err(|err| Failure::new(FailureKind::Start, err))?;
        self.program.processes_max = processes_max;
        self.oom_kills_before = cgroup::oom_kills(cgroups, &self.spec.record.cgroup);
        let builder = ContainerBuilder::new(self.spec.record.runtime_id.clone(), SyscallType::default())
            .with_executor(self.program.clone())
            .with_root_path(self.dir.state())
            .map_err(|err| failed(&err))?;
        // The socket reaches end of file once the process has called `execve` and is no longer a fork of the shim.
        let (mut executed, inherited) = UnixStream::pair().map_err(|err| failed(&err))?;
        executed.set_read_timeout(Some(join::EXEC_TIMEOUT)).map_err(|err| failed(&err))?;
        let (mut lib, stdin, outputs) =
            if self.spec.pseudo_terminal { self.with_terminal(builder)? } else { self.with_pipes(builder)? };
        // The container has mounted the volumes, so the staging mounts can be released.
        drop(volumes);
        drop(inherited);
        // Restrict devices now, before any container code runs.
        if let Some(group) = cgroups.dir("devices", &self.spec.record.cgroup) {
            let restrict = if *cgroups == CgroupLayout::V2 {
                device_filter::restrict
            } else {
                device_filter::deny_host_console
            };
            restrict(&group, &self.devices).map_err(|err| Failure::new(FailureKind::Start, err))?;
        }
        lib.start().map_err(|err| failed(&err))?;
        executed.read_to_end(&mut Vec::new()).map_err(|err| {
            Failure::new(FailureKind::Start, format!("the container's init program has not started: {err}"))
        })?;
        let pid = lib.pid().and_then(|pid| Pid::from_raw(pid.as_raw()));
        let pid = pid.ok_or_else(|| Failure::new(FailureKind::Start, "the container has no init process"))?;
        let init = Child::new(pid).map_err(|err| failed(&err))?;
        let raw_pid = pid.as_raw_nonzero().get().unsigned_abs();
        if let Some(identity) = ProcessIdentity::from_pid(raw_pid) {
            layout::write_json(&self.dir.init(), &identity).map_err(|err| failed(&err))?;
        }
        self.lib = Some(lib);
        self.init = Some(init);
        self.stdin = stdin;
        self.outputs = outputs;
        Ok(raw_pid)
    }

    fn with_pipes(&self, builder: ContainerBuilder) -> Result<Built, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, error_chain(err));
        let pipe = || rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC).map_err(|err| failed(&err));
        let (stdout, stdout_writer) = pipe()?;
        let (stderr, stderr_writer) = pipe()?;
        for output in [&stdout, &stderr] {
            rustix::io::ioctl_fionbio(output, true).map_err(|err| failed(&err))?;
        }
        let (stdin, stdin_writer) = if self.spec.interactive {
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
        Ok((lib, stdin_writer, [Some(stdout), Some(stderr)]))
    }

    fn with_terminal(&self, builder: ContainerBuilder) -> Result<Built, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, error_chain(err));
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

    /// Begins to copy the output to a session, and returns the terminal or the write end of standard input.
    pub(super) fn attach(&mut self) -> Result<OwnedFd, Failure> {
        let stdin = self.stdin.take_if(|_| self.started.is_none()).ok_or_else(|| {
            Failure::new(FailureKind::Start, "the container is not interactive, or has already started")
        })?;

        self.to_session = Some(Vec::new());
        Ok(stdin)
    }

    /// Binds the container's ports and lets its init process run. The call is idempotent.
    pub(super) fn start(&mut self) -> Result<StartedRecord, Failure> {
        let failed = |err: &dyn std::error::Error| Failure::new(FailureKind::Start, error_chain(err));
        if let Some(started) = &self.started {
            return Ok(started.clone());
        }
        let rootless = self.rootless.clone();
        let Some(init) = &self.init else {
            return Err(Failure::new(
                FailureKind::Start,
                "the container's init process has not been created",
            ));
        };
        sysctl::apply_to_interface(&self.spec, init).map_err(|err| Failure::new(FailureKind::Start, err))?;
        let mut published = self.spec.ports.clone();
        if let Some(ip) = self.spec.record.ip {
            let range = self.spec.dynamic_ports;
            let excluded = &self.spec.excluded_host_ports;
            let bound = ports::bind(&self.spec.ports, range, excluded)
                // A restarted container's previous ports may have been taken.
                .or_else(|_| ports::bind(&self.spec.record.ports, range, excluded))
                .map_err(|err| Failure::new(FailureKind::Start, err))?;
            published = bound.iter().map(|(port, _)| *port).collect();
            let nat = ports::publish(self.spec.nat.as_ref(), ip, &bound);
            self.proxy =
                spawn_proxy(ip, &bound, bridge_netns(rootless.as_deref())).map_err(|err| failed(&err))?;
            (self.nat, self.ports) = (nat, bound);
        }
        let started = StartedRecord {
            pid: init.pid.as_raw_nonzero().get().unsigned_abs(),
            started_at_ms: now_ms(),
            ports: published,
        };
        // Write the record first, so that a running container is never mistaken for one that has not started.
        let result = layout::preallocate(&self.dir.exit())
            .and_then(|()| layout::write_json(&self.dir.started(), &started))
            .map_err(|err| failed(&err))
            .and_then(|()| signal::send(init.pid, START_SIGNAL).map_err(|err| failed(&err)));
        if let Err(failure) = result {
            let _ = fs::remove_file(self.dir.started());
            self.release_ports();
            return Err(failure);
        }
        self.started = Some(started.clone());
        Ok(started)
    }

    /// Sends a signal to the init process. Succeeds without effect if the container has exited.
    pub(super) fn signal(&self, number: i32) -> Result<(), Failure> {
        if self.exit.is_some() {
            return Ok(());
        }
        let (Some(init), Some(_)) = (&self.init, &self.started) else {
            return Err(Failure::new(FailureKind::Stop, "the container is not running"));
        };
        // The process has not been reaped, so its PID cannot have been reused.
        signal::send(init.pid, number)
            .map_err(|err| Failure::new(FailureKind::Stop, format!("failed to send signal {number}: {err}")))
    }

    /// Returns the outputs that are still open.
    pub(super) fn outputs(&self) -> impl Iterator<Item = (LogSource, BorrowedFd<'_>)> {
        let [stdout, stderr] = &self.outputs;
        [(LogSource::Stdout, stdout), (LogSource::Stderr, stderr)]
            .into_iter()
            .filter_map(|(source, fd)| Some((source, fd.as_ref()?.as_fd())))
    }

    /// Returns whether output must wait until the log has been delivered.
    pub(super) fn is_blocked_on_log(&self) -> bool {
        self.exit.is_none() && self.log.is_full()
    }

    /// Copies available output to the log. Returns `false` if there is nothing more to read now.
    pub(super) fn copy_output(&mut self, source: LogSource) -> bool {
        let (slot, kind) = match source {
            LogSource::Stdout => (0, Kind::Stdout),
            LogSource::Stderr => (1, Kind::Stderr),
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
            Ok(read) => {
                if let Some(frames) = &mut self.to_session {
                    protocol::encode(frames, kind, &buffer[..read]);
                }
                self.log.write(source, at_ms, &buffer[..read])
            }
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => return false,
            // A terminal reports its end as an error.
            Err(_) => {
                self.outputs[slot] = None;
                self.log.finish(source, at_ms)
            }
        };
        if let Err(err) = written {
            // Drop the output rather than block the container.
            log_line(&format!("{}: failed to write the log: {err}", self.spec.record.name));
        }
        self.outputs[slot].is_some()
    }

    /// Reaps the init process if it has exited. Returns the exit record exactly once.
    pub(super) fn reap(&mut self, cgroups: &CgroupLayout) -> Option<ExitRecord> {
        let code = self.init.as_ref()?.try_reap()?;
        Some(self.record_exit(code, cgroups))
    }

    fn record_exit(&mut self, exit_code: i32, cgroups: &CgroupLayout) -> ExitRecord {
        self.init = None;
        self.stdin = None;
        self.release_ports();
        if self.shares_pid_namespace {
            // A process that keeps forking could otherwise escape.
            let _frozen = Frozen::new(cgroups, &self.spec.record.cgroup);
            cgroup::kill_all(cgroups, &self.spec.record.cgroup);
        }
        for source in [LogSource::Stdout, LogSource::Stderr] {
            while self.copy_output(source) {}
            // Any process that still holds the write end is outside the container.
            if let Err(err) = self.log.finish(source, now_ms()) {
                log_line(&format!("{}: failed to write the log: {err}", self.spec.record.name));
            }
        }
        self.outputs = [None, None];
        if let Some(frames) = &mut self.to_session {
            protocol::encode(frames, Kind::Exited, exit_code.to_string().as_bytes());
        }
        let oom_killed =
            exit_code == 137 && cgroup::oom_kills(cgroups, &self.spec.record.cgroup) > self.oom_kills_before;
        let exit = ExitRecord { exit_code, oom_killed, finished_at_ms: now_ms() };
        if let Err(err) = layout::write_json_preallocated(&self.dir.exit(), &exit) {
            log_line(&format!(
                "{}: failed to record the exit code {exit_code}: {err}",
                self.spec.record.name
            ));
        }
        self.exit = Some(exit);
        exit
    }

    /// Restarts the port proxy if it has exited unexpectedly.
    pub(super) fn restart_proxy_if_exited(&mut self) {
        let has_exited = self.proxy.as_ref().is_some_and(|proxy| proxy.try_reap().is_some());
        if let (true, Some(ip)) = (has_exited, self.spec.record.ip) {
            self.proxy = spawn_proxy(ip, &self.ports, bridge_netns(self.rootless.as_deref())).ok().flatten();
        }
    }

    /// Freezes the container if it could trace the processes of its siblings. While a sibling is launched, its
    /// first process is a privileged fork of the shim, which would give the tracer control of the host.
    pub(super) fn freeze_if_tracer(&self, cgroups: &CgroupLayout) -> Result<Option<Frozen>, Failure> {
        let is_tracer = self.shares_pid_namespace && !self.spec.privileged && self.program.can_trace;
        let ContainerRecord { name, cgroup, .. } = &self.spec.record;
        is_tracer.then(|| Frozen::new(cgroups, cgroup)).transpose().map_err(|err| {
            Failure::new(FailureKind::Start, format!("failed to pause {name}, which has SYS_PTRACE: {err}"))
        })
    }

    /// Returns the target that an exec session joins.
    pub(super) fn join_target<'a>(&'a self, cgroups: &'a CgroupLayout) -> Result<Target<'a>, Failure> {
        let (Some(first_process), Some(_)) = (&self.init, &self.started) else {
            return Err(Failure::new(FailureKind::Start, "the container is not running"));
        };
        let cgroup = (cgroups, self.spec.record.cgroup.as_str());
        Ok(Target { first_process, namespaces: self.namespaces, cgroup, program: &self.program })
    }

    /// Releases the host ports. Data that the container has already sent is still delivered.
    fn release_ports(&mut self) {
        if let Some(Err(err)) = self.nat.as_mut().map(Publication::withdraw) {
            log_line(&format!("{}: failed to remove the NAT rules: {err}", self.spec.record.name));
        }
        if let Some(proxy) = self.proxy.take() {
            proxy::stop(&proxy);
        }
        self.ports.clear();
    }

    /// Kills the container if it is still running, and then returns its exit record.
    pub(super) fn kill(&mut self, cgroups: &CgroupLayout) -> Option<ExitRecord> {
        let code = self.init.as_ref()?.kill_and_reap();
        Some(self.record_exit(code, cgroups))
    }

    /// Releases an exited container's runtime state but keeps its files.
    pub(super) fn release(mut self) {
        if let Some(lib) = &mut self.lib {
            let _ = lib.delete(true);
        }
        release_leftovers(&self.dir);
    }

    /// Removes everything except the container's log. The init process must have exited.
    pub(super) fn remove(mut self, cgroups: &CgroupLayout) -> io::Result<()> {
        if let Some(lib) = &mut self.lib {
            // Anything that this leaves behind is removed below.
            let _ = lib.delete(true);
        }
        remove_leftovers(&self.dir, &self.spec.record.cgroup, cgroups)
    }
}

/// Releases the runtime state of an exited container from a previous shim, but keeps its files.
pub(super) fn release_leftovers(dir: &ContainerDir) {
    let _ = fs::remove_dir_all(dir.state());
    let _ = umount2(&dir.rootfs(), MntFlags::MNT_DETACH);
}

/// Removes a container's files, mounts and cgroup. The record is removed first, so that all readers see the
/// container as gone.
pub(super) fn remove_leftovers(dir: &ContainerDir, group: &str, cgroups: &CgroupLayout) -> io::Result<()> {
    match fs::remove_file(dir.record()) {
        Err(err) if err.kind() != io::ErrorKind::NotFound => return Err(err),
        _ => {}
    }
    let _ = umount2(&dir.rootfs(), MntFlags::MNT_DETACH);
    cgroup::kill_all(cgroups, group);
    cgroup::remove(cgroups, group);
    layout::remove_tree(&dir.0)
}

/// Returns the network namespace of the bridge, if it is not this process's own.
fn bridge_netns(rootless: Option<&Rootless>) -> Option<&File> {
    rootless?.network.as_ref()
}

fn spawn_proxy(
    ip: std::net::Ipv4Addr,
    bound: &[BoundRange],
    network: Option<&File>,
) -> io::Result<Option<Child>> {
    if bound.is_empty() {
        return Ok(None);
    }
    let targets: Vec<(SocketAddr, &BoundPort)> =
        ports::forwards(ip, bound).map(|(forward, socket)| (forward.target.into(), socket)).collect();
    proxy::spawn(&targets, network).and_then(Child::new).map(Some)
}
