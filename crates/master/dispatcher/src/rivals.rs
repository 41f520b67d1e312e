//! Detects two agents of one incarnation by their session numbers: a virtual machine that was cloned with its memory, or agents of an
//! earlier release.

use barque_model::limits::SESSIONS_PER_START;

/// Whether a session with the number `other`, which comes while the one with the number `known` is there, is another agent's. An agent
/// never uses a number twice, and one that has started again does not go on as the one that it was before.
pub(crate) fn are_rivals(known: u64, other: u64) -> bool {
    other == known || other / SESSIONS_PER_START < known / SESSIONS_PER_START
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_that_connects_or_starts_again_is_no_rival_of_itself() {
        let start = 3 * SESSIONS_PER_START;
        assert!(!are_rivals(start, start + 1) && !are_rivals(start + 1, start), "a hello may come late");
        assert!(!are_rivals(start + 7, start + SESSIONS_PER_START));
        assert!(are_rivals(start, start), "two that began with the same copy");
        assert!(are_rivals(start + SESSIONS_PER_START, start + 7), "the older one lives on beside its copy");
    }
}
