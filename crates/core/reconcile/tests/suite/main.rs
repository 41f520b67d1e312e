//! A single test binary, so that all tests share the `World` simulation.
#![expect(clippy::unwrap_used, reason = "a panic is the intended way for a test to fail")]

mod availability;
mod batches;
mod breaker;
mod capacity;
mod cleanup;
mod daemon;
mod disconnect;
mod examples;
mod fargate;
mod full_disk;
mod guarantees;
mod healthy_after;
mod listeners;
mod properties;
mod protection;
mod rebalance;
mod release;
mod routing;
mod scenarios;
mod stages;
mod task_sets;
mod view_cache;
mod volumes;
mod wake;
mod world;
