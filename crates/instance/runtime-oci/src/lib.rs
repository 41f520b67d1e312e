//! The `oci` runtime, which runs containers without a daemon.
//!
//! ```text
//! agent ── OciRuntime ──unix socket── shim (one per task, own session) ── init process of each container
//!              │                        ├─ log files, exit records          (libcontainer)
//!              └─ images, bridge        └─ NAT rules and port proxy (per container that publishes ports)
//! ```
//!
//! **Invariants**
//! - A shim is independent of the agent: it keeps capturing output, recording exit codes and serving ports
//!   while the agent is down. The agent reconnects using the records in the task's directory.
//! - A shim does not outlive its task: it exits once its containers have exited and no agent is connected,
//!   and the agent disconnects when the task stops. Logs and exit codes are then read from the task's
//!   directory.
//! - The values of secrets are only in the memory of the shim and in the container's environment. To restart a
//!   container, a new shim needs them from the agent again.
//! - Records are written atomically, and identify a process by PID *and* start time.
//! - A container's exit is recorded, then sent to every connected agent, then synced to disk.
//! - A container whose shim has died is killed and recorded with exit code -1, because its output and exit
//!   status can no longer be collected.
//! - Every interface, mount, address and layer has an owning directory on disk. After a crash, resources
//!   whose directory no longer exists are released at the next start or allocation.
//! - If the agent is root, tasks run with root privileges. Otherwise each task runs in its own user
//!   namespace. The only setuid helpers are `newuidmap` and `newgidmap`.
//!
//! # Rootless mode
//!
//! ```text
//! agent ──unix socket── shim: root in the task's user namespace, in the host's network namespace
//!                         ├─ init processes: namespaces nested in the shim's
//!                         ├─ pasta or slirp4netns: translates the task's packets to host sockets
//!                         └─ port proxies: hold host sockets, but run in the task's network namespace
//! ```
//!
//! - **Users**: after [`acquire_subordinate_ids`], containers have the user's subordinate IDs. Otherwise the agent's
//!   user owns all files of an image, and switching users inside a container fails, as does `chown`.
//! - **Limits** on CPU and memory are not enforced, because cgroups require root. The process limit applies
//!   to all containers of a task together (`RLIMIT_NPROC` of the namespace), and OOM kills are not detected.
//! - **Network**: published ports from 1024 up work, as do the modes `host` and `none`. Each task has its own
//!   bridge, and reaches other tasks only through the ports that they publish on the host.
//! - **Privileged** containers are rejected, and the capability is not advertised.
//! - The kernel must allow unprivileged user namespaces, with overlayfs, `/proc` and `/sys` mounts in them
//!   (Linux 5.14). [`probe`] checks this.
//!
//! **Not here**: user namespaces for an agent that is root (root in a container is the host's root, without
//! most of its capabilities), and cgroups delegated by systemd.
//! `deploy/docs/concepts/isolation.md` describes how containers are confined.
//!
//! **Modules**
//! - Entry points: [`OciConfig`], [`OciRuntime`], [`probe`].
//! - State: `host` in memory, `layout` and `logfile` on disk, `images` for image garbage collection.
//! - Container setup: `prepare`, `volumes`, `names`, `etc_files`, and `cdi` for GPUs.
//! - Shims: `shim` is the process, `zygote` forks it, and `client` calls it using `protocol`.
//! - Running containers: `exec`, `pause`, and `access` for files and ports.
//! - Recovery: `recovery` for containers without a shim, `orphans` for shims without a directory.
//! - System interfaces: `process`, `signal`, `descriptor`, `subordinate`.

mod cdi;

mod access;
mod client;
mod config;
mod descriptor;
mod disk;
mod error;
mod etc_files;
mod exec;
mod host;
mod images;
mod layout;
mod local_driver;
mod locks;
mod logfile;
mod names;

mod orphans;
mod pause;
mod prepare;
mod probe;
mod process;
mod protocol;
mod recovery;
mod runtime;
mod shared_volumes;
mod shim;
mod signal;
mod subordinate;
mod volumes;
mod zygote;

pub use config::OciConfig;

pub use logfile::Rotation;
pub use orphans::orphaned_tasks;
pub use probe::{ProbeError, Support, probe};

pub use runtime::OciRuntime;
pub use shared_volumes::shared_volume_names;

pub use shim::shim_main;
pub use subordinate::{SubordinateIdError, acquire_subordinate_ids};
