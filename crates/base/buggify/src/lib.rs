//! Forces rare but legal behaviour in simulations.
//!
//! A batch of one, a leader that denies leadership and a retry with the maximum backoff are all legal, but
//! bugs that depend on them would rarely show in production. Code that has such a choice calls [`buggify!`]
//! with a [`Point`] that names the behaviour. Simulations enable the `switches` feature; in other builds the
//! macro is a constant and the compiler removes the branch.
//!
//! ```
//! let limit = if barque_buggify::buggify!(WritesOneChange) { 1 } else { 1024 };
//! # assert_eq!(limit, 1024);
//! ```
//!
//! # Invariants
//! - A point changes when or how often legal behaviour occurs, never what is correct: no simulation invariant
//!   refers to points.
//! - Each simulation derives its enabled points and their rates from its seed. Points never fire on threads
//!   outside a simulation.
//! - No point fires after a simulation has repaired all faults.
//!
//! # Not here
//! Injected defects that tests must detect (`chaos-tests/mutants`). Points in pure crates: their results
//! depend only on their arguments, which callers can vary.

#[cfg(feature = "switches")]
mod injector;

#[cfg(feature = "switches")]
pub use injector::{Injector, fires};

/// Returns whether the point fires. Always `false` without the `switches` feature.
#[cfg(not(feature = "switches"))]
#[inline]
#[must_use]
pub const fn fires(_point: Point) -> bool {
    false
}

/// Evaluates to `true` if the rare behaviour of the given [`Point`] should occur now.
#[macro_export]
macro_rules! buggify {
    ($point:ident) => {
        $crate::fires($crate::Point::$point)
    };
}

macro_rules! points {
    ($(#[doc = $about:literal] $name:ident,)+) => {
        /// A rare but legal behaviour that simulations can trigger.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Point {
            $(#[doc = $about] $name,)+
        }

        impl Point {
            /// All points.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// Returns the label under which simulations count this point.
            #[must_use]
            pub const fn about(self) -> &'static str {
                match self {
                    $(Self::$name => concat!("buggify:", $about),)+
                }
            }
        }
    };
}

points! {
    /// the log is written one change at a time
    WritesOneChange,
    /// the log is read one entry at a time
    ReadsOneEntry,
    /// a worker queue has capacity for one job
    ShrinksWorkerQueue,
    /// snapshots are taken eight times as often
    SnapshotsOften,
    /// a proposal is forwarded without batching
    ForwardsOne,
    /// a forwarded proposal times out immediately
    ForwardTimesOut,
    /// a leader denies leadership
    DeniesLeadership,
    /// a leader reports a proposal's outcome as unknown
    ReportsUnknownOutcome,
    /// a leader transfers leadership unnecessarily
    TransfersLeadership,
    /// a watcher lags behind the change history
    DropsChangeHistory,
    /// a plan is abandoned midway
    AbandonsPlan,
    /// a master closes a session unnecessarily
    EndsSession,
    /// an agent is sent a full sync instead of a delta
    SendsFullSync,
    /// an agent requests a full sync
    RequestsFullSync,
    /// a report is sent twice
    ReportsTwice,
    /// an agent uses the maximum retry backoff
    UsesMaxBackoff,
}
