//! Developer commands, and the rules of the repository as code.
//!
//! ```text
//! cargo xtask verify      read-only: format, clippy, the README's test command, a share of the slow tests; `--full` runs all
//! cargo xtask fix         its mutating twin: format, clippy --fix, generated files
//! cargo xtask tidy        the rules alone, with figures about file sizes
//! cargo xtask bench       measures how fast Barque is, alone and beside others
//! cargo xtask counts      instructions of their hot paths, beside those recorded
//! cargo xtask fuzz        hostile input for everything that reads any
//! cargo xtask proto-lock  freezes the protocol after an addition
//! ```
//!
//! # Invariants
//! - A rule is a function over paths and text, so that each one is tested with a fixture that breaks it: a rule that
//!   cannot fail is a defect.
//! - Each finding says what to do instead.
//! - `verify` changes no file that git knows, and stops at the first failure.
//! - What CI runs is what the README tells people to run: the test command is read from the README.
//!
//! # Not here
//! Tests of behaviour (each crate's own, `chaos-tests`); the generator of AWS shapes (`barque-shapegen`).
//!
//! # Map
//! [`counts`] instructions under callgrind, [`earlier`] builds the program of another commit, [`fuzz`] builds and starts fuzzers, [`layers`] who may import whom, [`tidy`] rules over files, [`panics`] why tests failed, [`proto`] the frozen protocol, [`steps`] running commands
//! with a summary, [`worlds`] simulations, [`readme`] what the README says.
//! [`golden`] freezes golden files, [`mutants`] checks that the simulators detect defects, [`scratch`] builds copies of the sources.

pub mod counts;
pub mod earlier;
pub mod fuzz;
pub mod golden;
pub mod layers;
pub mod mutants;
pub mod panics;
pub mod proto;
pub mod readme;
pub mod scratch;
pub mod steps;
mod stuck;
pub mod tidy;
pub mod verify;
pub mod worlds;

use std::path::PathBuf;

/// Something in the repository that breaks a rule.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// The file, from the workspace's root; or the crate.
    pub path: String,
    /// The line, from 1; 0 where the whole file is meant.
    pub line: usize,
    /// What is wrong and what to do instead.
    pub message: String,
}

impl Finding {
    /// About a line, counted from 1.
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

/// The workspace's root on the machine that built this program.
#[must_use]
pub fn root() -> PathBuf {
    let here = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(3).map_or(here.clone(), Into::into)
}
