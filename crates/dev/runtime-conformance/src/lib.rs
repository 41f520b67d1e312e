//! Hosts the test suite that checks every container runtime against the contract of
//! `barque_runtime::Runtime`.
//!
//! The suite is in `tests/conformance`. It has its own crate because it depends on all runtimes.
//!
//! **Invariants**: test cases use a runtime only through its public interface.
//!
//! **Not here**: tests of a single runtime (that runtime's crate), end-to-end tests of task definitions
//! (`chaos-tests`).
