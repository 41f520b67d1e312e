//! Tests of the replicated settings that need no separate machines.

use crate::health::until_output;
use chaos_tests::command_line::{DEGRADED, failure, text};
use chaos_tests::master::Master;
use chaos_tests::{Installation, Options, processes};
use std::fs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_are_set_again_after_their_key_is_replaced() {
    let installation =
        &Installation::start(Options { masters: 1, ..Options::without_agents() }.no_restart()).await;
    let path = Master::config_of(installation, "master-1");
    let set = ["config", "set", "stopped_tasks_max=9", "--config", path.to_str().unwrap()];
    text(installation, &set);

    let config = fs::read_to_string(&path).unwrap();
    fs::write(&path, config.replace(&installation.file().secret_access_key, &"x".repeat(40))).unwrap();
    processes::kill_now(installation.master("master-1").pid);
    let _master = Master::restart(installation, "master-1");

    until_output(installation, &["status"], DEGRADED, &["a key that this master lacks"]).await;

    // A forced change that is invalid must leave the settings in place, because their key may still be found.
    failure(installation, &["config", "set", "stopped_tasks_max=many", "--force", "--config", set[4]]);
    failure(installation, &set);

    text(installation, &[&set[..], &["--force"]].concat());
    until_output(installation, &["status"], 0, &[]).await;
}
