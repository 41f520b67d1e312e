//! Scenario tests for each command, with one file per aggregate.
#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

#[path = "../support/mod.rs"]
mod support;

mod account_setting;
mod capacity_provider;
mod cluster;
mod completion;
mod device;
mod iam;
mod image;
mod instance;
mod network;
mod protection;
mod report;
mod request;
mod routing;
mod security_group;
mod service;
mod stop;
mod store;
mod tag;
mod task;
mod task_definition;
mod vpc;
mod waiting;

use barque_state::builder::Builder;
use expect_test::Expect;
use support::apply_and_show;

/// Runs a scenario on a fresh state with the cluster `default`, compares its output and checks the state's
/// invariants.
fn check(scenario: impl FnOnce(&mut Builder) -> String, expected: Expect) {
    let mut world = Builder::new("default");
    let text = scenario(&mut world);
    expected.assert_eq(&text);
    assert_eq!(world.state().check(), Vec::<String>::new());
}

fn cluster_name(name: &str) -> barque_model::ClusterName {
    barque_model::ClusterName::new(name).unwrap()
}
