//! The `oci` runtime: containers with nothing but the kernel.
//!
//! ```text
//! agent ── OciRuntime ──unix socket── shim (one per task, own session) ── first process of each container
//!              │                        ├─ log files, exit records            (libcontainer)
//!              └─ images, bridge        └─ port carrier (one per container that publishes ports)
//! ```
//!
//! **Invariants**
//! - A shim needs nobody: it keeps output, exit codes and ports while the agent is dead. The agent finds it again by
//!   the records in the task's directory.
//! - Every record on disk is there whole or not at all, and says who it speaks of by process id *and* start time.
//! - The end of a container is recorded, then told to every agent that is connected, then synced to disk.
//! - A container whose shim has died is killed and recorded with exit code -1: nobody reads its output, and nobody
//!   can learn how it ends.
//! - No interface, mount, address or layer is held by more than a directory that exists: whatever dies, the next start
//!   or the next taker clears up.
//! - Who the agent is decides how tasks run: as root with root's means, else each in a user namespace. Nothing runs
//!   another program of root to get around that.
//!
//! # Without root
//! ```text
//! agent ──unix socket── shim: root in the task's user namespace, in the network of the host
//!                         ├─ first processes: namespaces below the shim's
//!                         └─ port carriers: sockets of the host, but in the task's network, where its bridge is
//! ```
//! - **Users**: the namespace has one user and one group, the agent's own. Files of an image all belong to it. A container
//!   that is to run as `web` (1000) appears as 1000 and has the same files; further groups are left out. Programs that
//!   change to another user inside fail, and so does `chown`.
//! - **Limits** on CPU and memory are not enforced: control groups are root's. Processes are bounded for the containers of
//!   a task together (`RLIMIT_NPROC` of the namespace), and no end is known to be for memory.
//! - **Network**: published ports work, from 1024 on; `host` and `none` work. Behind the bridge there is no way out: not
//!   to the world, to this machine or to another task.
//! - **Privileged** containers are refused, and not advertised.
//! - It needs user namespaces for plain users, and overlayfs, `/proc` and `/sys` in them (Linux 5.14): [`probe`] tries.
//!
//! **Not here**: user namespaces for an agent that is root (containers' root is the host's root, without most of its
//! capabilities), control groups that systemd has delegated to a user, ranges of further ids (`newuidmap`), and a way
//! out without root. `deploy/docs/concepts/isolation.md` describes how containers are confined.
//!
//! Map: [`OciConfig`], [`OciRuntime`], [`probe`]; `host` what the runtime knows; `volumes` and `names` what containers have of each other; `shim` the process, `zygote` who forks it; `protocol` what the two say; `layout` what is on
//! disk; `process` the kernel's side; `prepare` how a request is decided; `cdi` what comes with GPUs; `recovery` containers without a shim, `orphans` shims without a directory; `images` the clean-up; `access` files and ports of running containers.

mod cdi;

mod access;
mod client;
mod config;
mod descriptor;
mod error;
mod etc_files;
mod exec;
mod host;
mod images;
mod layout;
mod logfile;
mod names;

mod orphans;
mod prepare;
mod probe;
mod process;
mod protocol;
mod recovery;
mod runtime;
mod shim;
mod signal;
mod volumes;
mod zygote;

pub use config::OciConfig;

pub use logfile::Rotation;
pub use orphans::orphaned_tasks;
pub use probe::{ProbeError, Support, probe};

pub use runtime::OciRuntime;

pub use shim::shim_main;
