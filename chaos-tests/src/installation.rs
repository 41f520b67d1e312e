//! A test installation: `barque dev` in a temporary directory.

use crate::options::{CUSTOM_SCOPE, Options, Runtime, UNPRIVILEGED_ID};
use crate::ports::PortBlock;
use crate::processes::{self, Process};
use crate::slots::Slot;
use crate::switch::{self, Switch};
use crate::{binary, need, wait};
use nix::sys::signal::Signal;
use nix::unistd::geteuid;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Timeout for starting or stopping.
const TIMEOUT: Duration = Duration::from_secs(100);
/// Offset between the gRPC, Raft and AWS port ranges that `barque dev` allocates from `--ports-from`.
const PORTS_PER_KIND: u16 = 10;
/// Number of lines of each log printed when a test fails.
const TAIL_LINES: usize = 25;

/// The contents of `dev.json`.
#[derive(Debug, Clone, Deserialize)]
pub struct DevFile {
    /// Endpoint for AWS clients.
    pub aws: String,
    /// Endpoints for gRPC clients.
    pub grpc: Vec<String>,
    /// The masters.
    pub masters: Vec<MasterEntry>,
    /// The agents.
    pub agents: Vec<AgentEntry>,
    /// Access key ID for AWS clients.
    pub access_key_id: String,
    /// Secret access key.
    pub secret_access_key: String,
    /// The region.
    pub region: String,
    /// CA certificate for AWS clients, if TLS is enabled.
    pub ca: Option<PathBuf>,
    /// Client credentials for gRPC, if TLS is enabled.
    pub identity: Option<PathBuf>,
}

/// A master in `dev.json`.
#[derive(Debug, Clone, Deserialize)]
pub struct MasterEntry {
    /// Master name.
    pub name: String,
    /// Process ID, or 0 while it is not running.
    pub pid: u32,
    /// gRPC endpoint.
    pub grpc: String,
    /// AWS endpoint.
    pub aws: String,
    /// Raft address.
    pub raft: String,
    /// Availability zone.
    pub zone: String,
    /// Data directory.
    pub data_dir: PathBuf,
}

/// An agent in `dev.json`.
#[derive(Debug, Clone, Deserialize)]
pub struct AgentEntry {
    /// Agent name.
    pub name: String,
    /// Process ID, or 0 while it is not running.
    pub pid: u32,
    /// Availability zone.
    pub zone: String,
    /// Introspection endpoint.
    pub introspection: String,
    /// Monitoring endpoint.
    pub monitoring: String,
    /// Data directory.
    pub data_dir: PathBuf,
}

/// An installation that runs until it is dropped.
#[derive(Debug)]
pub struct Installation {
    options: Options,
    dev: Option<Child>,
    ports: PortBlock,
    switch: Option<Switch>,
    dir: TempDir,
    /// Initial binary, if it is not the binary under test.
    executable: Option<PathBuf>,
    /// `DOCKER_HOST` of the daemon that runs the containers, if it is not the host's.
    docker_host: Option<String>,
    _slots: Vec<Slot>,
}

impl Installation {
    /// Starts an installation and waits until it is ready.
    ///
    /// # Panics
    ///
    /// Panics with the tail of its logs if it does not become ready.
    pub async fn start(options: Options) -> Self {
        let slot = Slot::acquire().await;
        Self::start_with(options, vec![slot], None, None).await
    }

    /// Starts an installation beside which no other runs. Browser tests need this, because Chromium aborts its
    /// requests whenever a network interface of the host changes.
    pub async fn start_alone(options: Options) -> Self {
        Self::start_with(options, Slot::acquire_all().await, None, None).await
    }

    /// Starts an installation that uses the Docker daemon at `docker_host`.
    pub async fn start_with_engine(options: Options, docker_host: String) -> Self {
        let slot = Slot::acquire().await;
        Self::start_with(options, vec![slot], Some(docker_host), None).await
    }

    /// Starts a second installation that shares the first one's slot, because waiting for another slot could
    /// deadlock.
    pub async fn start_beside(_first: &Self, options: Options) -> Self {
        Self::start_with(options, Vec::new(), None, None).await
    }

    /// Starts an installation with the binary of another release.
    pub async fn start_with_binary(executable: PathBuf, options: Options) -> Self {
        let slot = Slot::acquire().await;
        Self::start_with(options, vec![slot], None, Some(executable)).await
    }

    async fn start_with(
        options: Options,
        slots: Vec<Slot>,
        docker_host: Option<String>,
        executable: Option<PathBuf>,
    ) -> Self {
        let dir = tempfile::Builder::new()
            .prefix("barque-chaos-")
            .tempdir()
            .expect("a temporary directory should be created");
        need::free_space(dir.path());
        let ports = PortBlock::reserve(dir.path());
        if options.runtime == Runtime::Docker {
            // This marker makes the cleanup code query the Docker daemon.
            fs::create_dir(dir.path().join("docker")).expect("the directory should be created");
        }
        let switch = options.switched.then(|| Switch::start(dir.path()));
        let mut installation =
            Self { options, dev: None, ports, switch, dir, executable, docker_host, _slots: slots };
        installation.route_to_masters();
        if !options.secrets.is_empty() {
            fs::create_dir(installation.data_dir()).expect("the directory should be created");
            let file = installation.data_dir().join("secrets.toml");
            let secrets = options.secrets.replace("@DIR", &installation.dir.path().display().to_string());
            fs::write(file, secrets).expect("the file should be writable");
        }
        if let Some((user, executable)) = installation.other_user() {
            fs::copy(binary::path(), executable).expect("the file should be copied");
            chown(installation.dir.path(), Some(user), Some(user)).expect("chown should succeed as root");
        }
        installation.restart().await;
        installation
    }

    /// Configures the switch to forward to the masters that `barque dev` will start.
    fn route_to_masters(&self) {
        let Some(switch) = &self.switch else { return };
        for number in 0..self.options.masters {
            for kind in 0..3 {
                let port = self.ports.first() + kind * PORTS_PER_KIND + number;
                switch.forward(&format!("master-{}", number + 1), port);
            }
        }
    }

    /// Starts `barque dev` on the same directory and ports, and waits until it is ready.
    ///
    /// # Panics
    ///
    /// Panics if it does not become ready.
    pub async fn restart(&mut self) {
        assert!(self.dev.is_none(), "barque dev is already running");
        // A killed `barque dev` leaves a stale file.
        let stale = fs::read(self.file_path()).ok();
        let output = File::create(self.dir.path().join("dev.out")).expect("the file should be created");
        let mut command = self.dev_command();
        command
            .stdin(Stdio::null())
            .stdout(output.try_clone().expect("the file handle should be cloned"))
            .stderr(output);
        self.dev = Some(command.process_group(0).spawn().expect("barque dev should start"));
        wait::until("barque dev is ready", TIMEOUT, async || {
            let exit_status = self.dev.as_mut().and_then(|dev| dev.try_wait().ok().flatten());
            assert!(exit_status.is_none(), "barque dev exited ({exit_status:?}):\n{}", self.output());
            let file = fs::read(self.file_path()).ok();
            if file.is_some() && file != stale { Ok(()) } else { Err(self.output()) }
        })
        .await;
    }

    /// Returns the `barque dev` command for this installation.
    #[must_use]
    pub fn dev_command(&self) -> Command {
        self.dev_command_from(self.ports.first())
    }

    /// Returns the `barque dev` command with a different first port.
    #[must_use]
    pub fn dev_command_from(&self, first_port: u16) -> Command {
        let Options { masters, agents, runtime, restarts, .. } = self.options;
        let mut command = match self.other_user() {
            None => Command::new(self.executable.as_deref().unwrap_or(binary::path())),
            Some((_, executable)) if let Some(host) = self.options.rootless_host => {
                let mut command = host.command(&executable);
                command.env("HOME", self.dir.path());
                command
            }
            Some((user, executable)) => {
                let mut command = Command::new(executable);
                command.uid(user).gid(user).env("HOME", self.dir.path());
                command
            }
        };
        command.arg("dev").arg("--data-dir").arg(self.data_dir());
        // Off by default, as in ECS. The agents inherit this variable.
        command.env("ECS_ENABLE_CONTAINER_METADATA", "true");
        if self.options.custom_scope {
            let [region, account] = CUSTOM_SCOPE;
            command.args(["--runtime", "auto", "--region", region, "--account", account]);
        } else {
            command.args(["--runtime", runtime.name()]);
        }
        command.args(["--masters", &masters.to_string()]);
        command.args(["--agents", &agents.to_string(), "--ports-from", &first_port.to_string()]);
        command.envs(self.docker_host.iter().map(|host| ("DOCKER_HOST", host)));
        if let Some(port) = self.options.otlp_port {
            command.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://127.0.0.1:{port}"));
            command.env("OTEL_BSP_SCHEDULE_DELAY", "100");
        }
        if self.options.mounts_python {
            for (path, _) in crate::python::for_containers().1 {
                command.args(["--allowed-paths", &path]);
            }
        }
        if self.options.tls {
            command.arg("--tls");
        }
        if self.options.runs_user_data {
            command.arg("--run-user-data");
        }
        if self.options.has_function_runtime {
            command
                .arg("--function-runtime=python3.13=000000000000.dkr.ecr.us-east-1.amazonaws.com/runtime:1");
        }
        if self.options.allows_kubernetes_nodes {
            command.arg("--kubernetes-nodes");
        }
        if self.options.demo {
            command.arg("--demo");
        } else {
            // Only the demo keeps the defaults that users get. The binary of an older release ignores the variables.
            command.env("BARQUE_DEV_NO_BACKUPS", (!self.options.has_backups).to_string());
            command.env("BARQUE_DEV_HEALTHY_AFTER", "0");
        }
        if !restarts {
            command.arg("--no-restart");
        }
        if self.options.switched {
            command.args(["--listen", &switch::BACKEND_ADDRESS.to_string()]);
        }
        command
    }

    /// Returns the UID to run as, if it differs from the test's, and a binary path that this user can access.
    fn other_user(&self) -> Option<(u32, PathBuf)> {
        (self.options.unprivileged && geteuid().is_root())
            .then(|| (UNPRIVILEGED_ID, self.dir.path().join("barque")))
    }

    /// Returns the output of `barque dev`.
    #[must_use]
    pub fn output(&self) -> String {
        fs::read_to_string(self.dir.path().join("dev.out")).unwrap_or_default()
    }

    /// Returns the data directory.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data".repeat(if self.options.long_data_dir { 50 } else { 1 }))
    }

    /// Returns a directory for the test's own files.
    #[must_use]
    pub fn scratch_dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the name of this installation's test image.
    #[must_use]
    pub fn image(&self) -> String {
        crate::image::name(self.dir.path())
    }

    /// Returns the reserved ports.
    #[must_use]
    pub fn ports(&self) -> &PortBlock {
        &self.ports
    }

    /// Returns the switch between the installation's processes.
    ///
    /// # Panics
    ///
    /// Panics if the installation was started without one.
    #[must_use]
    pub fn switch(&self) -> &Switch {
        self.switch.as_ref().expect("the installation should have a switch")
    }

    /// Returns the address that the masters bind.
    #[must_use]
    pub fn listen_address(&self) -> Ipv4Addr {
        if self.switch.is_some() { switch::BACKEND_ADDRESS } else { Ipv4Addr::LOCALHOST }
    }

    /// Returns the container runtime.
    #[must_use]
    pub fn runtime(&self) -> Runtime {
        self.options.runtime
    }

    /// Returns the path of `dev.json`.
    #[must_use]
    pub fn file_path(&self) -> PathBuf {
        self.data_dir().join("dev.json")
    }

    /// Reads `dev.json`.
    ///
    /// # Panics
    ///
    /// Panics if the file is missing or malformed.
    #[must_use]
    pub fn file(&self) -> DevFile {
        let text = fs::read(self.file_path()).expect("dev.json should exist while barque dev is running");
        serde_json::from_slice(&text).expect("dev.json should match its documented format")
    }

    /// Returns the master with the given name.
    ///
    /// # Panics
    ///
    /// Panics if there is none.
    #[must_use]
    pub fn master(&self, name: &str) -> MasterEntry {
        self.file().masters.into_iter().find(|master| master.name == name).expect("the master should exist")
    }

    /// Returns the agent with the given name.
    ///
    /// # Panics
    ///
    /// Panics if there is none.
    #[must_use]
    pub fn agent(&self, name: &str) -> AgentEntry {
        self.file().agents.into_iter().find(|agent| agent.name == name).expect("the agent should exist")
    }

    /// Returns the main process of each task's container. Empty for the simulated runtime.
    #[must_use]
    pub fn containers(&self) -> BTreeMap<String, Process> {
        match self.options.runtime {
            Runtime::Oci => processes::oci_containers(&self.data_dir()),
            Runtime::Docker => processes::docker_containers(&self.data_dir(), self.docker_host.as_deref()),
            Runtime::Sim => BTreeMap::new(),
        }
    }

    /// Sends a signal to `barque dev` and waits for it to exit.
    ///
    /// # Panics
    ///
    /// Panics if it is not running or does not exit.
    pub async fn stop(&mut self, signal: Signal) -> ExitStatus {
        let mut dev = self.dev.take().expect("barque dev should be running");
        let pid = i32::try_from(dev.id()).expect("a PID should fit in i32");
        Process::find(pid).expect("barque dev should be running").signal(signal);
        wait::until("barque dev exits", TIMEOUT, async || {
            dev.try_wait().ok().flatten().ok_or_else(|| "still running".to_owned())
        })
        .await
    }

    fn show_logs(&self) {
        let mut logs = vec![self.dir.path().join("dev.out")];
        let entries = fs::read_dir(self.data_dir().join("logs")).into_iter().flatten().flatten();
        logs.extend(entries.map(|entry| entry.path()));
        logs.sort();
        for log in logs {
            let text = fs::read_to_string(&log).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            let tail = &lines[lines.len().saturating_sub(TAIL_LINES)..];
            let name = log.file_name().unwrap_or_default().to_string_lossy();
            eprintln!("--- tail of {name}\n{}", tail.join("\n"));
        }
    }
}

/// Makes overlayfs work directories readable. The kernel leaves them accessible only to root, which prevents
/// their removal.
fn make_readable(dir: &Path) {
    if fs::read_dir(dir).is_err() {
        let _ = fs::set_permissions(dir, fs::Permissions::from_mode(0o700));
    }
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            make_readable(&entry.path());
        }
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show_logs();
        }
        if let Some(mut dev) = self.dev.take() {
            // Killed first so that it restarts nothing. Its children exit when their input closes, or are
            // killed below.
            let _ = dev.kill();
            let _ = dev.wait();
        }
        processes::clean_up(self.dir.path());
        make_readable(self.dir.path());
        if std::env::var_os("BARQUE_TEST_KEEP").is_some() {
            self.dir.disable_cleanup(true);
            crate::report::print(&format!("kept: {}", self.dir.path().display()));
        }
    }
}
