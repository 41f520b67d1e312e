//! What every master does for agents: sessions, assignments, who is alive, streams.
//!
//! ```text
//! agent --Session--> this master --(reports)--> propose ReportTasks --> acknowledge
//!                        |  ^--(changes of the state)-- assignments COMPLETE, then INCREMENTAL
//!                        '--Vouch each second--> leader --(silence)--> propose SetInstancesConnected
//! ```
//!
//! **Invariants**
//! - An agent is told only what the log says: assignments are read from the applied state, their generation is a log index.
//!   So any master serves any agent, and a change of leader touches no session.
//! - A batch of reports is acknowledged only after it is committed. A batch that comes twice is applied once, because
//!   status only moves up.
//! - Only the leader, with a quorum behind it, declares an agent lost, and only after it has itself waited for the whole
//!   silence since it began to lead. While a master is late with its sessions, many agents are, or crowds of them look for a master,
//!   it waits four times as long.
//! - A heartbeat is acknowledged only by a master that the leader has heard of lately: an agent never stays with one that is
//!   cut off from the others.
//! - A master whose state differs from the majority's halts, the leader too.
//! - Only the incarnation that the instance records gets its assignments. Of two sessions of that incarnation the one with the greater
//!   number lives.
//!
//! **Not here**: which task goes where (`barque-placement`), what happens to the tasks of a lost instance
//! (`barque-reconcile`), what an agent does (`barque-agent`).
//!
//! Map: [`Dispatcher`] the handle, `session` one agent's session, `assignment` what it is told, `reports` commits what it says, `router`
//! wakes the sessions that a change concerns, `vouch` tells the leader who was heard of, `judgement` what he makes of it by the rules of
//! `liveness` and `agreement` (whose state is the odd one), `lateness` whether this master listens in time,
//! `admission` which agent holds an instance, `rivals` and `duplicates` detect and report copies of agents,
//! `release` which program each
//! master is, `names` where services are, `security_groups` who is in them, `follower` keeps both up to date, `streams` logs, exec and images.

mod admission;
mod agreement;
mod assignment;
mod config;
mod dispatcher;
mod duplicates;
mod follower;
mod inner;
mod judgement;
mod lateness;
mod liveness;
mod names;
mod peer;
mod peers;
mod release;
mod reports;
mod rivals;
mod router;
mod security_groups;
mod session;
mod sessions;
pub mod simulation;
mod streams;
mod subscriber;
mod task_network;
mod vouch;

pub use config::DispatcherConfig;
pub use dispatcher::Dispatcher;
