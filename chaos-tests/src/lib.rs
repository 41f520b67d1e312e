//! Harness for the end-to-end tests in `tests/`, which run Barque as real processes with real containers.
//!
//! An [`Installation`] is a `barque dev` with its own directory and ports. Tests call it as users do
//! ([`api`], [`wire`], [`frames`], [`command_line`], the AWS CLI), inject faults ([`processes`]) and wait for
//! conditions ([`wait`]).
//!
//! **Invariants**
//! - Tests use only public interfaces: the command line, gRPC, the AWS protocol, `dev.json` and the process
//!   table.
//! - Nothing sleeps except [`wait::until`], which polls a condition.
//! - Everything that a test starts is stopped with it, even if it fails. The next run cleans up after a
//!   killed test.
//! - By default, at most two installations run on a host at once, across all test processes.
//! - A missing prerequisite fails the test, so a test that has one is not in the default tier.
//!
//! **Not here**: tests of a single crate (they live in that crate), and simulated faults.
//!
//! **Modules**
//! - [`installation`] and [`options`] start and stop Barque; [`binary`] locates the executable.
//! - [`machines`] boots Debian machines with their own network, file system and systemd.
//! - [`ports`] and [`slots`] isolate tests from each other.
//! - [`engine`] runs a Docker daemon that tests can kill; [`fault`] injects host faults under a master;
//!   [`switch`] injects network faults.
//! - [`history`] records client operations during faults and checks their consistency.
//! - [`scenarios`] runs the scenarios for the README's claims; [`conformance`] runs the cases in
//!   `/chaos-tests/conformance`; [`runbook`] runs the procedures in `/deploy/docs`.
//! - [`image`] builds the test image; [`need`] checks prerequisites; [`report`] prints measurements;
//!   [`terminal`] drives a pseudo-terminal; [`load`] sends HTTP requests with `wrk`.

pub mod agent;
pub mod api;
pub mod binary;
mod cargo;
pub mod command_line;
pub mod command_timeout;
pub mod conformance;
pub mod engine;
pub mod fault;
pub mod frames;
pub mod history;
pub mod image;
pub mod installation;
pub mod kubernetes;
pub mod load;
pub mod machines;
pub mod master;
pub mod need;
pub mod options;
pub mod ports;
pub mod processes;
pub mod python;
pub mod report;
pub mod runbook;
pub mod scenarios;
pub mod slots;
pub mod switch;
pub mod terminal;
pub mod wire;
pub mod workload;

pub use barque_test_support::wait;
pub use installation::Installation;
pub use options::{CUSTOM_SCOPE, Options, RootlessHost, Runtime};
