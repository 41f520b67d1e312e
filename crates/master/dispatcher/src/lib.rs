//! The agent-facing side of every master: sessions, assignments, liveness and streams.
//!
//! ```text
//! agent --Session--> this master --(reports)--> propose ReportTasks --> acknowledge
//!                        |  ^--(state changes)-- assignments COMPLETE, then INCREMENTAL
//!                        '--liveness report each second--> leader --(heartbeat timeout)--> propose SetInstancesConnected
//! ```
//!
//! **Invariants**
//! - An agent receives only committed state: assignments are read from the applied state, and their
//!   generation is a log index. Any master can therefore serve any agent, and a leader change does not affect
//!   sessions.
//! - A batch of reports is acknowledged only after it is committed. A duplicate batch has no effect, because
//!   task status only advances.
//! - Only a leader that holds its lease declares an agent lost, and only after a full heartbeat timeout has
//!   passed during its own leadership. The timeout is four times as long while a master is overloaded, or
//!   many agents are late or reconnecting.
//! - A heartbeat is acknowledged only by a master that has recently reported to the leader, so an agent never
//!   stays with a partitioned master.
//! - A master whose state differs from the majority's halts, even if it is the leader.
//! - Only the incarnation recorded on the instance receives its assignments. Of two sessions of that
//!   incarnation, the one with the higher number survives.
//!
//! **Not here**: task placement (`barque-placement`), the tasks of lost instances (`barque-reconcile`), the
//! agent itself (`barque-agent`).
//!
//! **Modules**
//! - [`Dispatcher`] is the handle.
//! - `session` runs one agent's session, `assignment` computes its assignments, `reports` commits its
//!   reports, and `router` wakes the sessions that a change affects.
//! - `liveness_report` reports agent heartbeats to the leader. `failure_detector` evaluates these reports
//!   using `liveness` and `digest_check` (the state digest check). `overload` detects that this master is
//!   overloaded.
//! - `admission` decides which agent owns an instance. `session_conflict` and `duplicates` detect and report
//!   duplicate agents.
//! - `names` serves service addresses and `security_groups` group members; `publisher` keeps both up to date.
//! - `release` reports each master's binary. `streams` carries logs, exec and images.

mod admission;
mod assignment;
mod config;
mod digest_check;
mod dispatcher;
mod drill;
mod duplicates;
mod failure_detector;
mod inner;
mod liveness;
mod liveness_report;
mod names;
mod overload;
mod peer;
mod peers;
mod publisher;
mod release;
mod reports;
mod router;
mod security_groups;
mod session;
mod session_conflict;
mod sessions;
pub mod simulation;
mod streams;
mod subscriber;
mod task_network;
mod vpcs;

pub use admission::{is_cluster_available, no_grant};
pub use config::DispatcherConfig;
pub use dispatcher::Dispatcher;
