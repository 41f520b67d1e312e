//! Detects two agents of one incarnation by their session numbers: a virtual machine cloned with its memory.

use barque_model::limits::SESSIONS_PER_START;

/// Returns whether session `other`, arriving while session `known` exists, belongs to a different agent. An
/// agent never reuses a number, and after a restart it never returns to the numbers of an earlier run.
pub(crate) fn is_duplicate_agent(known: u64, other: u64) -> bool {
    other == known || other / SESSIONS_PER_START < known / SESSIONS_PER_START
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconnect_or_restart_is_not_duplicate() {
        let start = 3 * SESSIONS_PER_START;
        assert!(
            !is_duplicate_agent(start, start + 1) && !is_duplicate_agent(start + 1, start),
            "a hello may arrive late"
        );
        assert!(!is_duplicate_agent(start + 7, start + SESSIONS_PER_START));
        assert!(is_duplicate_agent(start, start), "two agents started from the same copy");
        assert!(
            is_duplicate_agent(start + SESSIONS_PER_START, start + 7),
            "the older agent is still running alongside its copy"
        );
    }
}
