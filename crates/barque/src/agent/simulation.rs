//! How simulated machines behave.

use barque_runtime_sim::{SimConfig, Span};
use serde::{Deserialize, Serialize};

/// The part `[simulation]` of an agent's file. Everything is drawn from the seed: the same seed, the same fleet.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Simulation {
    /// Where all draws come from.
    seed: u64,
    /// How long a pull takes: the least and the most.
    pull_ms: Option<[u64; 2]>,
    /// How long a start takes: the least and the most.
    start_ms: Option<[u64; 2]>,
    /// How long a stop takes: the least and the most.
    stop_ms: Option<[u64; 2]>,
    /// Pulls that fail, of a thousand.
    pull_failure_permille: u32,
    /// Starts that fail, of a thousand.
    start_failure_permille: u32,
    /// Containers that end right after their start, of a thousand.
    start_exit_permille: u32,
}

impl Simulation {
    /// As the runtime wants it.
    pub(super) fn config(&self) -> SimConfig {
        let usual = SimConfig::default();
        let span = |given: Option<[u64; 2]>, usual: Span| {
            given.map_or(usual, |[least, most]| Span { min: least, max: most.max(least) })
        };
        SimConfig {
            seed: self.seed,
            pull_ms: span(self.pull_ms, usual.pull_ms),
            start_ms: span(self.start_ms, usual.start_ms),
            stop_ms: span(self.stop_ms, usual.stop_ms),
            pull_failure_permille: self.pull_failure_permille,
            start_failure_permille: self.start_failure_permille,
            start_exit_permille: self.start_exit_permille,
            instance: usual.instance,
        }
    }
}
