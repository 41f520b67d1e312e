//! Latencies and failure rates of a simulated host.

/// Configuration of a simulated host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimConfig {
    /// The seed from which all latencies and failures are derived.
    pub seed: u64,
    /// Name of the host in its [`SimWorld`](super::SimWorld).
    pub instance: String,
    /// Latency of an image pull.
    pub pull_ms: LatencyRange,
    /// Latency of a container start.
    pub start_ms: LatencyRange,
    /// Delay between a stop signal and the exit of a container that honours it.
    pub stop_ms: LatencyRange,
    /// Pull failure rate, per 1000 pulls.
    pub pull_failure_permille: u32,
    /// Start failure rate, per 1000 starts.
    pub start_failure_permille: u32,
    /// Rate of containers that exit with code 1 immediately after starting, per 1000.
    pub start_exit_permille: u32,
}

impl Default for SimConfig {
    /// Returns latencies typical of a small container on an idle host, with no failures.
    fn default() -> Self {
        Self {
            seed: 0,
            instance: "i-sim".to_owned(),
            pull_ms: LatencyRange { min: 20, max: 120 },
            start_ms: LatencyRange { min: 30, max: 150 },
            stop_ms: LatencyRange { min: 5, max: 60 },
            pull_failure_permille: 0,
            start_failure_permille: 0,
            start_exit_permille: 0,
        }
    }
}

/// An inclusive range of durations in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LatencyRange {
    /// The minimum.
    pub min: u64,
    /// The maximum. A value below `min` is treated as `min`.
    pub max: u64,
}
