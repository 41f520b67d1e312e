//! Tests of the operations against one real master without agents. The tests register instances and report
//! task states themselves.

mod access;
mod definitions;
mod history;
mod instances;
mod lists;
mod masters;
mod run_task;
mod services;
mod tasks;
mod world;
