//! The operations on one real master without agents: instances are registered and tasks reported by the tests.

mod access;
mod definitions;
#[path = "../../../replica/tests/fixture/mod.rs"]
mod fixture;
mod history;
mod instances;
mod lists;
mod masters;
mod run_task;
mod services;
mod tasks;
mod world;
