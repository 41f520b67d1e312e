//! The hidden `barque proxy` command, and how an agent starts it.

use crate::agent::AgentFile;
use crate::error::Error;
use crate::{descriptors, logging, systemd};
use barque_proxy::{Launcher, Supervisor};
use barque_proxy_api::ProxyLink;
use barque_runtime::Runtime;
use clap::Args;
use std::fs::{self, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use tokio::runtime::Builder;

/// The running binary, even if an update has replaced its file.
pub(crate) const CURRENT_EXE: &str = "/proc/self/exe";
/// The default number of threads, if the host has that many cores.
const THREADS_DEFAULT: usize = 4;
/// The size beyond which the log is rotated when a process starts.
const LOG_BYTES_MAX: u64 = 1 << 20;

/// The default of `ingress_reserved_ports`: SSH, Docker, the overlay network, and the ports of masters and agents.
pub const RESERVED_PORTS_DEFAULT: [u16; 11] =
    [22, 2375, 2376, 4789, 7010, 7020, 7030, 7050, 7060, 51678, 51679];

/// Options of `barque proxy`.
#[derive(Debug, Args)]
pub struct ProxyOptions {
    /// Path of the listening control socket that is passed as standard input
    #[arg(long, value_name = "PATH")]
    socket: PathBuf,
    /// Number of threads that serve connections
    #[arg(long, value_name = "NUMBER")]
    threads: NonZeroUsize,
    /// Run the proxy as a process that is not a child of the caller, and exit
    #[arg(long)]
    detach: bool,
}

pub fn run(options: &ProxyOptions) -> Result<(), Error> {
    if options.detach {
        // An agent that replaces its binary could not reap the proxy afterwards.
        return Ok(command(&options.socket, options.threads.get()).spawn().map(drop)?);
    }
    // Signals for the agent's terminal or process group must not reach the proxy. This fails only for a
    // process that leads a group, which an agent's proxy does not.
    let _ = nix::unistd::setsid();
    let _ = nix::sys::prctl::set_name(c"barque-proxy");
    descriptors::raise_limit();
    let confined = barque_proxy::confine(options.socket.parent().unwrap_or(Path::new(".")));
    logging::start(logging::Level::Info);
    if let Err(error) = confined {
        tracing::warn!(%error, "failed to drop some privileges");
    }
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut builder = Builder::new_current_thread();
    if options.threads.get() > 1 {
        builder = Builder::new_multi_thread();
        builder.worker_threads(options.threads.get());
    }
    let runtime = builder.enable_all().thread_name("proxy").build()?;

    // The directory of the socket is now the working directory, and may be the root directory.
    let socket = Path::new(".").join(options.socket.file_name().unwrap_or_default());
    Ok(runtime.block_on(barque_proxy::serve(listener, &socket))?)
}

fn command(socket: &Path, threads: usize) -> Command {
    let mut command = Command::new(CURRENT_EXE);
    command.arg0("barque").arg("proxy").arg("--socket").arg(socket).arg("--threads").arg(threads.to_string());
    systemd::detach(&mut command);
    command
}

fn directory(config: &AgentFile) -> PathBuf {
    let dir = config.data_dir.join("proxy");
    std::path::absolute(&dir).unwrap_or(dir)
}

/// Returns the supervisor of an agent's proxy.
pub(crate) fn supervisor(config: &AgentFile, link: ProxyLink, runtime: Arc<dyn Runtime>) -> Supervisor {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let threads = config.ingress_threads.map_or(cores.min(THREADS_DEFAULT), NonZeroUsize::get);
    // Any replacement of the file counts as another build, also one with the same version number.
    let file =
        fs::metadata(CURRENT_EXE).map(|file| (file.ino(), file.size(), file.mtime())).unwrap_or_default();
    let build = format!("{:x}s{:x}m{:x}t{threads}", file.0, file.1, file.2);
    // With the machine's ID, a copy of the data directory alone does not reveal the private keys.
    let machine_id = fs::read("/etc/machine-id").unwrap_or_default();
    let secret = [b"barque proxy configuration of machine ".as_slice(), &machine_id].concat();
    Supervisor {
        dir: directory(config),
        secret,
        link,
        runtime,
        reserved_ports: reserved_ports(config),
        launcher: Box::new(Program { build, threads }),
    }
}

/// Returns the configured ports, and those in the agent's other settings.
fn reserved_ports(config: &AgentFile) -> Vec<u16> {
    let addresses = config.masters.iter().chain(&config.monitoring_addr).chain([&config.introspection_addr]);
    // A master on another host may be behind a port such as 443.
    let is_local = |address: &SocketAddr| address.ip().is_loopback() || address.ip().is_unspecified();
    let own =
        addresses.filter_map(|address| address.parse().ok()).filter(is_local).chain(config.ingress_dns_addr);
    let configured = config.ingress_reserved_ports.as_deref().unwrap_or(&RESERVED_PORTS_DEFAULT);
    configured.iter().copied().chain(own.map(|address| address.port())).collect()
}

/// Ends the proxy and the DNS standby of an agent whose tasks are being stopped, and deletes its configuration.
pub(crate) async fn stop(config: &AgentFile) {
    barque_proxy::stop(&directory(config)).await;
    barque_agent::stop_dns_standby(&config.data_dir).await;
}

/// Returns whether the proxy of an agent responds and serves a load balancer. The agent itself need not be running.
pub async fn is_serving(config: &AgentFile) -> bool {
    // During a drill, floating addresses must leave the host as they would if it were lost.
    !barque_host::fault::is_host_cut_off() && barque_proxy::is_serving(&directory(config)).await
}

/// Starts this binary as a proxy.
struct Program {
    build: String,
    threads: usize,
}

impl Launcher for Program {
    fn build(&self) -> &str {
        &self.build
    }

    fn launch(&self, listener: UnixListener, path: &Path) -> io::Result<()> {
        let log = path.with_file_name("proxy.log");
        if fs::metadata(&log).is_ok_and(|file| file.len() > LOG_BYTES_MAX) {
            fs::rename(&log, log.with_extension("log.1"))?;
        }
        let log = OpenOptions::new().create(true).append(true).open(log);
        let mut command = tokio::process::Command::from(command(path, self.threads));
        command.arg("--detach").current_dir("/").stdin(OwnedFd::from(listener)).stdout(Stdio::null());
        // Tokio reaps the child. A failure shows as the end of the control connection.
        command.stderr(log.map_or_else(|_| Stdio::null(), Stdio::from)).spawn().map(drop)
    }
}
