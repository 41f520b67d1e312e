use alloc::string::String;
use alloc::vec::Vec;

/// A container health check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthCheck {
    /// `CMD` and arguments, or `CMD-SHELL` and a shell command line.
    pub command: Vec<String>,
    /// Seconds between checks: 5 to 300, 30 if unset.
    pub interval_s: u32,
    /// Timeout of a check in seconds: 2 to 60, 5 if unset.
    pub timeout_s: u32,
    /// Consecutive failures after which the container is UNHEALTHY: 1 to 10, 3 if unset.
    pub retries: u32,
    /// Seconds after the start in which failures do not count: 0 to 300.
    pub start_period_s: Option<u32>,
}
