//! Helpers that the tests of all crates share.
//!
//! # Invariants
//! - A test that lacks a prerequisite fails. It never returns early, because it would be reported as passed.
//! - Only tests and development tools depend on this crate.
//!
//! # Not here
//! Real `barque` processes (`chaos-tests`); the selection of tests by tier (`xtask`).
//!
//! # Map
//! - [`need`] checks prerequisites.
//! - [`wait`] polls for conditions.
//! - `master` starts in-process masters. It needs the feature `master`.

#[cfg(feature = "master")]
pub mod aws;
#[cfg(feature = "master")]
pub mod master;
pub mod need;
pub mod wait;
