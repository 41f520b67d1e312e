//! How fast a simulated machine is, and how often it fails.

/// A simulated machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimConfig {
    /// Where every latency and failure comes from.
    pub seed: u64,
    /// Name of the machine in its [`SimWorld`](super::SimWorld).
    pub instance: String,
    /// Time that asking the registry for an image takes.
    pub pull_ms: Span,
    /// Time that starting a container takes.
    pub start_ms: Span,
    /// Time between a stop signal and the end of a container that heeds it.
    pub stop_ms: Span,
    /// Pulls of 1000 that fail.
    pub pull_failure_permille: u32,
    /// Starts of 1000 that fail.
    pub start_failure_permille: u32,
    /// Containers of 1000 that end with code 1 as soon as they have started.
    pub start_exit_permille: u32,
}

impl Default for SimConfig {
    /// About what a small container takes on an idle machine; nothing fails.
    fn default() -> Self {
        Self {
            seed: 0,
            instance: "i-sim".to_owned(),
            pull_ms: Span { min: 20, max: 120 },
            start_ms: Span { min: 30, max: 150 },
            stop_ms: Span { min: 5, max: 60 },
            pull_failure_permille: 0,
            start_failure_permille: 0,
            start_exit_permille: 0,
        }
    }
}

/// A range of durations in milliseconds, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// Shortest.
    pub min: u64,
    /// Longest; below `min` it counts as `min`.
    pub max: u64,
}
