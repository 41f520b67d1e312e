//! Log drivers: take what containers write to where their task definitions want it.
//!
//! ```text
//! lines of a log --> Joiner --> Buffer --> Destination: CloudWatch Logs, syslog, GELF, Fluentd
//!                    messages   bounded    batches, again until they are taken
//! ```
//!
//! **Invariants**
//! - At least once: [`Progress::delivered`] moves only behind what was taken. Whoever begins a log anew after it sends some lines twice
//!   and leaves none out.
//! - What waits is bounded. In mode `non-blocking` a message that finds no room is dropped and counted, and a line among the others says
//!   so; in mode `blocking` whoever gives lines waits.
//! - An option that a driver does not know is an error.
//!
//! **Not here**: where lines are kept until they are delivered (`barque-runtime`), which container wants what, whose credentials sign,
//! and where the last delivery ended (`barque-agent`).

mod awslogs;
mod buffer;
mod delivery;
mod destination;
mod error;
mod fluentd;
mod gelf;
mod joiner;
mod options;
mod pattern;
mod socket;
mod syslog;

pub use awslogs::CloudWatch;
pub use delivery::{Delivery, Progress};
pub use error::LogDriverError;
pub use options::{Container, is_blocking};

/// The drivers that are here, by the names that Docker and ECS give them.
pub const DRIVERS: [&str; 4] = ["awslogs", "fluentd", "gelf", "syslog"];
