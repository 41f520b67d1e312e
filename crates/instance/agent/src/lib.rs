//! The agent of one container instance: maintains a session with a master, runs the assigned tasks and
//! reports their status.
//!
//! ```text
//! masters <--session--> Session --assignments--> Supervisor --> one worker per task --> Runtime
//!                          ^                                          |
//!                          '------------- Outbox <------ reports -----'    Checkpoint: identity, task progress
//! ```
//!
//! **Invariants**
//! - No container is started twice, even after an agent restart, a change of master or the loss of the
//!   checkpoint. The agent adopts the containers that the runtime lists.
//! - An assignment older than one already applied is ignored, per task and per instance, across restarts.
//! - A report is retained until a master has committed it. A task's exit is persisted before it is reported.
//! - An agent on a copied data directory runs no tasks (`origin`). After a reboot, no task resumes until a
//!   master has accepted the agent.
//! - Secrets from the masters are held only in memory, and no report or log line contains them.
//! - Containers keep running when the agent exits or crashes.
//! - There is no global state, so thousands of agents can run in one process.
//!
//! **Not here**: the task lifecycle (`barque-task-engine`), running containers (`barque-runtime`), and the
//! desired state (`barque-state`, sent by `barque-dispatcher`).
//!
//! **Modules**
//! - Startup: `agent`, `config`, `error`, and `binary` for agent updates.
//! - Communication with masters: `session`, `session_view`, `assignment`, `outbox`, `stream`, `usage`.
//! - Tasks: `engine`, `checkpoint`, and `cleanup` for task and image garbage collection.
//! - Task inputs: `task_secrets`, `builtin_registry` and `task_client` from the masters; `secret`,
//!   `environment_file`, `registry` and `role` from the host.
//! - Networking: `task_network`, `security_groups`, and `names` for DNS service discovery.
//! - Load balancing: `proxy` exchanges the proxy's configuration and status with the masters.
//! - Lambda: `function` holds the code and the invocations of functions.
//! - Logs: `log_delivery`, `firelens`.
//! - Local HTTP APIs: `endpoint` for task metadata, `introspection`, and `naming` for the names that they
//!   expose.
//! - Host detection: `host`, `machine`, `gpu`, `clock`, `origin`.
//! - Authorization: `policy` for tasks, `operator` for remote operators.
//! - Testing: [`simulation`] exposes the pure logic to the simulator.

mod agent;
mod assignment;
mod binary;
mod builtin_registry;
mod checkpoint;
mod cleanup;
mod clock;
mod config;
mod endpoint;
mod engine;
mod environment_file;
mod error;
mod fault;
mod file_system;
mod firelens;
mod function;
mod gpu;
mod host;
mod host_shutdown;
mod introspection;
mod liveness;
mod log_delivery;
mod machine;
mod names;
mod naming;
mod operator;
mod origin;
mod outbox;
mod policy;
mod pool;
mod proxy;
mod readiness;
mod registry;
mod role;
mod secret;
mod secret_files;
mod security_groups;
mod session;
mod session_view;
pub mod simulation;
mod stream;
mod task_client;
mod task_network;
mod task_secrets;
mod usage;
mod vpcs;

pub use crate::checkpoint::StateLocation;
pub use agent::Agent;
pub use binary::{AgentBinary, Candidate};
pub use checkpoint::MemoryCheckpoint;
pub use cleanup::Cleanup;
pub use config::{
    AgentConfig, AwsLogs, ImageLoader, IngressAddress, LoadedImage, RESERVED_PORTS_DEFAULT, RequestRate,
    Timing,
};
pub use error::{AgentError, ProviderError};
pub use gpu::{Gpu, find as find_gpus};
pub use host::Host;
pub use liveness::LivenessProbe;
pub use log_delivery::OwnLog;
pub use names::{DnsStandbyLauncher, serve_dns_standby, stop_dns_standby};
pub use operator::OperatorPolicy;
pub use policy::TaskPolicy;
pub use readiness::Readiness;
pub use registry::{RegistryAuth, RegistryAuthError};
pub use role::RoleCredentials;
pub use secret::{Secrets, environment_variables};
pub use secret_files::remove_secret_files;
pub use session::FailureLog;

/// The `stoppedReason` of a task that was reported as RUNNING but is no longer known to the checkpoint or the
/// runtime.
pub const CONTAINERS_GONE_REASON: &str =
    "The task had started, but its containers are no longer on the instance";
