use alloc::vec::Vec;

/// Policy for restarting a container in place when it exits, without starting a new task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartPolicy {
    /// Whether restarts are enabled.
    pub enabled: bool,
    /// Exit codes that do not trigger a restart.
    pub ignored_exit_codes: Vec<i32>,
    /// Minimum run time in seconds before a restart is attempted: 60 to 1800, 300 if unset.
    pub attempt_period_s: Option<u32>,
}
