//! What the code may do at any time and hardly ever does: simulations see to it that it happens.
//!
//! A batch of one, a leader that says it does not lead, a retry that waits longest: all of it is allowed, and what breaks by it is a bug
//! that would show once in a year. Where the code has such a choice it asks [`buggify!`]. Simulations have the feature `switches`;
//! everywhere else the answer is a constant, and the compiler removes the question.
//!
//! ```
//! let most = if barque_buggify::buggify!(WritesOneChange) { 1 } else { 1024 };
//! # assert_eq!(most, 1024);
//! ```
//!
//! # Invariants
//! - A point changes when or how often something allowed happens, never what is right: no rule of a world knows of points.
//! - Each world draws which of them it has and how often they fire, from its seed. Threads outside of worlds have none.
//! - Once a world mends everything, nothing rare happens any more.
//!
//! # Not here
//! Defects, which must be found: `chaos-tests/mutants`. Anything in pure crates: they are functions of their arguments, and whoever calls them
//! may call them differently.

#[cfg(feature = "switches")]
mod chance;

#[cfg(feature = "switches")]
pub use chance::{Chance, fires};

/// Whether to do something rare now: never, without the feature `switches`.
#[cfg(not(feature = "switches"))]
#[inline]
#[must_use]
pub const fn fires(_point: Point) -> bool {
    false
}

/// Whether to do the rare thing of this [`Point`] now.
#[macro_export]
macro_rules! buggify {
    ($point:ident) => {
        $crate::fires($crate::Point::$point)
    };
}

macro_rules! points {
    ($(#[doc = $about:literal] $name:ident,)+) => {
        /// Something rare and allowed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Point {
            $(#[doc = $about] $name,)+
        }

        impl Point {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// What happens, as worlds count it.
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
    /// the log is written change by change
    WritesOneChange,
    /// the log is read entry by entry
    ReadsOneEntry,
    /// a worker has room for one job
    NarrowQueue,
    /// snapshots are taken eight times as often
    SnapshotsOften,
    /// a proposal is forwarded alone
    ForwardsOne,
    /// a forwarded proposal is given up at once
    GivesUpEarly,
    /// a leader says that it does not lead
    DeniesLeading,
    /// a leader does not know whether it has taken a proposal
    UnsureWhatItTook,
    /// a leader hands over without need
    HandsOver,
    /// a watcher comes too late
    ForgetsChanges,
    /// a plan is left in the middle
    LeavesPlan,
    /// a master ends a session without need
    EndsSession,
    /// an agent is told everything where news would do
    TellsAll,
    /// an agent asks for everything anew
    AsksForAll,
    /// a report is sent twice
    ReportsTwice,
    /// an agent waits longest before it tries again
    WaitsLongest,
}
