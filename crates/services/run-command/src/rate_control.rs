//! Rate control: how many more invocations of a command may be sent.

/// A command's `MaxConcurrency` and `MaxErrors` as numbers of invocations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of scripts that run at once; at least 1.
    pub concurrency: usize,
    /// The number of errors that is tolerated.
    pub errors: usize,
}

/// The numbers of a command's invocations that rate control depends on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// Sent and not finished, whether or not their agents are connected.
    pub active: usize,
    /// Sent to a connected agent that has not acknowledged them yet.
    pub unacknowledged: usize,
    /// Started, including those that have finished since.
    pub acknowledged: usize,
    /// Failed, or killed at the execution timeout.
    pub errors: usize,
}

/// What to do with the invocations that have not been sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// Send up to this many now.
    Send(usize),
    /// Send none, ever. Those that are running finish.
    Terminate,
}

impl Limits {
    /// Resolves limits such as `10` and `25%` for a number of targets. Percentages are rounded down, and a
    /// malformed limit is the strictest one.
    #[must_use]
    pub fn new(max_concurrency: &str, max_errors: &str, target_count: usize) -> Self {
        let resolve = |limit: &str| match limit.strip_suffix('%') {
            Some(percent) => percent.parse::<usize>().unwrap_or(0).saturating_mul(target_count) / 100,
            None => limit.parse().unwrap_or(0),
        };
        Self { concurrency: resolve(max_concurrency).max(1), errors: resolve(max_errors) }
    }

    /// Decides how the command proceeds. Delivery ramps up as on AWS: one invocation is sent first, and each
    /// acknowledgement admits two more.
    #[must_use]
    pub fn decide(self, progress: Progress) -> Decision {
        if progress.errors > self.errors {
            return Decision::Terminate;
        }
        let ramp = (progress.acknowledged + 1).saturating_sub(progress.unacknowledged);
        Decision::Send(ramp.min(self.concurrency.saturating_sub(progress.active)))
    }
}
