//! Settings for simulated hosts.

use barque_runtime_sim::{LatencyRange, SimConfig};
use serde::{Deserialize, Serialize};

/// The `[simulation]` table of the agent configuration file. The fleet's behaviour is determined by the seed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Simulation {
    /// RNG seed.
    seed: u64,
    /// Minimum and maximum duration of an image pull.
    pull_ms: Option<[u64; 2]>,
    /// Minimum and maximum duration of a container start.
    start_ms: Option<[u64; 2]>,
    /// Minimum and maximum duration of a container stop.
    stop_ms: Option<[u64; 2]>,
    /// Failed pulls per thousand.
    pull_failure_permille: u32,
    /// Failed starts per thousand.
    start_failure_permille: u32,
    /// Containers per thousand that exit immediately after starting.
    start_exit_permille: u32,
}

impl Simulation {
    /// Converts the table to the simulated runtime's configuration.
    pub(super) fn config(&self) -> SimConfig {
        let defaults = SimConfig::default();
        let span = |range: Option<[u64; 2]>, defaults: LatencyRange| {
            range.map_or(defaults, |[min_ms, max_ms]| LatencyRange { min: min_ms, max: max_ms.max(min_ms) })
        };
        SimConfig {
            seed: self.seed,
            pull_ms: span(self.pull_ms, defaults.pull_ms),
            start_ms: span(self.start_ms, defaults.start_ms),
            stop_ms: span(self.stop_ms, defaults.stop_ms),
            pull_failure_permille: self.pull_failure_permille,
            start_failure_permille: self.start_failure_permille,
            start_exit_permille: self.start_exit_permille,
            instance: defaults.instance,
        }
    }
}
