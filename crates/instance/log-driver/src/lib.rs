//! Log drivers, which forward container output to the destination in the task definition.
//!
//! ```text
//! log lines --> Joiner --> Buffer --> Destination: the masters, CloudWatch Logs, syslog, GELF, Fluentd
//!               messages   bounded    batches, retried until accepted
//! ```
//!
//! **Invariants**
//! - Delivery is at least once: [`Progress::delivered`] advances only past accepted messages. Resuming from
//!   that position may duplicate lines but never skips any.
//! - Buffering is bounded. The producer waits while the buffer is full, because the lines are still in the log
//!   files. The `mode` only decides whether the runtime may delete undelivered files.
//! - Unknown driver options are rejected.
//! - A driver connects only to the destinations that its [`Access`] allows.
//!
//! **Not here**: storing lines until they are delivered (`barque-runtime`); choosing each container's driver
//! and credentials, and persisting the delivery position (`barque-agent`).

mod access;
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
mod store;
mod syslog;

pub use access::Access;
pub use awslogs::{CloudWatch, Stream};
pub use delivery::{Delivery, Progress};
pub use error::{LogDriverError, redact};
pub use options::{Container, is_blocking};
pub use store::{Event, LogStore};

/// The supported drivers, by their Docker and ECS names.
pub const DRIVERS: [&str; 4] = ["awslogs", "fluentd", "gelf", "syslog"];
