//! One test program, so that all share the world.
#![expect(clippy::unwrap_used, reason = "a test that panics has failed, which is what it is for")]

mod availability;
mod batches;
mod breaker;
mod capacity;
mod cleanup;
mod daemon;
mod disconnect;
mod examples;
mod fargate;
mod guarantees;
mod healthy_after;
mod kept;
mod properties;
mod protection;
mod rebalance;
mod scenarios;
mod stages;
mod task_sets;
mod wake;
mod world;
