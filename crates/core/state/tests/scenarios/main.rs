//! What each command does, told as short stories. One file per aggregate.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[path = "../support/mod.rs"]
mod support;

mod account_setting;
mod cluster;
mod device;
mod image;
mod instance;
mod network;
mod protection;
mod report;
mod request;
mod security_group;
mod service;
mod stop;
mod tag;
mod task;
mod task_definition;
mod user;
mod waiting;

use barque_state::builder::Builder;
use expect_test::Expect;
use support::tell;

/// Plays a story in a fresh world with the cluster `default`; what it returns is compared. The state is sound after it.
fn check(story: impl FnOnce(&mut Builder) -> String, expected: Expect) {
    let mut world = Builder::new("default");
    let text = story(&mut world);
    expected.assert_eq(&text);
    assert_eq!(world.state().check(), Vec::<String>::new());
}

fn cluster_name(name: &str) -> barque_model::ClusterName {
    barque_model::ClusterName::new(name).unwrap()
}
