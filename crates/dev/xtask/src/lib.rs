//! Developer commands, and the repository's rules as automated checks.
//!
//! ```text
//! cargo xtask verify      the CI tier of the tests; `--full` runs everything, and `--shard NAME` a part of it
//! cargo xtask fix         applies fixes: format, clippy --fix, generated files
//! cargo xtask tidy        only the repository rules, with file size statistics
//! cargo xtask bench       benchmarks, alone and compared with other systems
//! cargo xtask cgroup-v2   the limit, isolation and statistics tests on cgroup v2, under QEMU
//! cargo xtask counts      instruction counts of hot paths, compared with the recorded ones
//! cargo xtask fuzz        fuzzes the input parsers
//! cargo xtask machines    the installation guide and the runbooks, on separate machines
//! cargo xtask latency     the faults of experiments, with delayed packets, under QEMU
//! cargo xtask nfs         file systems on an NFS export, under QEMU
//! cargo xtask wireguard   encrypted task traffic, under QEMU
//! cargo xtask package     builds the Debian package, the tarball and the container image
//! cargo xtask proto-lock  freezes the protocol after an addition
//! ```
//!
//! # Invariants
//! - Each rule is a function of paths and text, and is tested with a fixture that violates it. A rule that
//!   cannot fail is a defect.
//! - Each finding states the remedy.
//! - `verify` modifies no tracked file and never counts a test that did not run as passed.
//! - CI runs what the README documents: the test command is read from the README.
//!
//! # Not here
//! Behavioural tests (in each crate and in `chaos-tests`); the generator of AWS shapes (`barque-shapegen`).
//!
//! # Map
//! - [`tidy`] checks files, [`layers`] checks dependencies between crates, and [`readme`] reads commands from
//!   the README.
//! - [`proto`] freezes the protocol and [`golden`] freezes golden files.
//! - [`verify`] runs the tiers, [`steps`] runs and logs commands, and [`panics`] extracts why tests failed.
//! - [`worlds`] runs the simulators, [`mutants`] checks that they detect defects, and [`fuzz`] builds and
//!   runs fuzzers.
//! - [`counts`] counts instructions under callgrind, and [`cgroup_v2`], [`latency`], [`nfs`] and [`wireguard`] run tests in a virtual
//!   machine.
//! - [`package`] builds the release artifacts, and [`mod@bench`] runs the benchmarks.
//! - [`scratch`] builds copies of the sources.

pub mod bench;
pub mod cgroup_v2;
pub mod counts;
pub mod fuzz;
pub mod golden;
pub mod latency;
pub mod layers;
pub mod mutants;
pub mod nfs;
pub mod package;
pub mod panics;
pub mod proto;
pub mod readme;
pub mod scratch;
pub mod steps;
mod stuck;
pub mod tidy;
pub mod verify;
pub mod wireguard;
pub mod worlds;

use std::path::PathBuf;

/// A violation of a repository rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// Path relative to the workspace root, or a crate name.
    pub path: String,
    /// One-based line number, or 0 for the whole file.
    pub line: usize,
    /// The problem and its remedy.
    pub message: String,
}

impl Finding {
    /// Creates a finding for a one-based line number.
    #[must_use]
    pub fn new(path: &str, line: usize, message: impl Into<String>) -> Self {
        Self { path: path.into(), line, message: message.into() }
    }
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.path, self.message),
            line => write!(f, "{}:{line}: {}", self.path, self.message),
        }
    }
}

/// Returns the workspace root on the host that built this binary.
#[must_use]
pub fn root() -> PathBuf {
    let manifest_dir = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    manifest_dir.ancestors().nth(3).map_or(manifest_dir.clone(), Into::into)
}
