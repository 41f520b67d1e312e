use alloc::vec::Vec;

/// Whether a container is started again in place when it ends, without a new task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartPolicy {
    /// Whether it is.
    pub enabled: bool,
    /// Exit codes after which it is not.
    pub ignored_exit_codes: Vec<i32>,
    /// Seconds it must have run to be started again: 60 to 1800, 300 if unset.
    pub attempt_period_s: Option<u32>,
}
