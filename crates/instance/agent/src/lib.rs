//! The agent of one container instance: keeps a session with a master, runs the tasks it is assigned, reports.
//!
//! ```text
//! masters <--session--> Session --orders--> Supervisor --> a worker per task --> Runtime
//!                          ^                                     |
//!                          '------------- Outbox <---- reports --'     Checkpoint: who we are, how far tasks are
//! ```
//!
//! **Invariants**
//! - Nothing is started twice: not across restarts of the agent, a change of master, or the loss of the checkpoint. What runs
//!   is found by the runtime's list, and what is found is not started.
//! - No order older than one already followed is followed: per task and for the instance as a whole, across restarts.
//! - A report is kept until a master has committed it. A task's end is on the disk before it is reported.
//! - A copy of a data directory runs nothing (`origin`), and after a reboot no task resumes before a master has accepted the agent.
//! - When the agent ends, however it ends, containers run on.
//! - No globals: thousands of agents may run in one process.
//!
//! **Not here**: the life of a task (`barque-task-engine`), what it takes to run a container (`barque-runtime`), what should
//! run (`barque-state`, told by `barque-dispatcher`).
//!
//! Map: `agent` puts the parts together; `session` finds a master and speaks with it; `assignment` decides what to follow;
//! `engine` carries it out; `outbox` queues status reports; `checkpoint` remembers; `stream` serves logs, images, ways into containers
//! and what operators want of the machine; `introspection` answers on the machine itself, `endpoint` to the containers;
//! `task_network` knows the other machines, `security_groups` what may reach tasks; `log_delivery` sends what containers write where it
//! should go, `firelens` to a container of their task; `cleanup` clears away; `names` answers containers who ask for services; `usage` tells what they use;
//! `machine`, `gpu` and `clock` ask the kernel; `policy` says what tasks may ask of the machine, `operator` what people may, `secret`
//! what tasks get from it, `registry` who asks for their images; `binary` is what can come in the place of the agent;
//! `config` and `error` are what a caller sees.

mod agent;
mod assignment;
mod binary;
mod checkpoint;
mod cleanup;
mod clock;
mod config;
mod endpoint;
mod engine;
mod environment_file;
mod error;
mod firelens;
mod gpu;
mod host;
mod introspection;
mod log_delivery;
mod machine;
mod names;
mod naming;
mod operator;
mod origin;
mod outbox;
mod policy;
mod registry;
mod role;
mod secret;
mod security_groups;
mod session;
mod session_view;
pub mod simulation;
mod stream;
mod task_network;
mod usage;

pub use crate::checkpoint::StateLocation;
pub use agent::Agent;
pub use binary::{AgentBinary, Candidate};
pub use checkpoint::MemoryCheckpoint;
pub use cleanup::Cleanup;
pub use config::{
    AgentConfig, AwsLogs, ImageLoader, LoadedImage, RESERVED_PORTS_DEFAULT, RequestRate, Timing,
};
pub use error::{AgentError, ProviderError};
pub use gpu::{Gpu, find as find_gpus};
pub use host::Host;
pub use operator::OperatorPolicy;
pub use policy::TaskPolicy;
pub use registry::{RegistryAuth, RegistryAuthError};
pub use role::RoleCredentials;
pub use secret::{Secrets, environment_variables};

/// The `stoppedReason` of a task that was reported as RUNNING but is no longer known to the checkpoint or the
/// runtime.
pub const CONTAINERS_GONE_REASON: &str =
    "The task had started, but its containers are no longer on the instance";
