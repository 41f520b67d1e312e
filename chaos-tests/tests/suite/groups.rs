//! Tests Auto Scaling groups with boto3. Their instances are agents that the leader starts.

use chaos_tests::command_line::text;
use chaos_tests::need::{Need, require};
use chaos_tests::python::script;
use chaos_tests::{Installation, Options};

async fn run_scenario(options: Options, scenario: &str) -> Installation {
    require(&[Need::AwsClients]);

    let installation = Installation::start(options).await;
    script(&installation.file(), "groups.py", &[scenario]);
    installation
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs curl and the AWS clients"]
async fn user_data_starts_task_with_instance_role() {
    require(&[Need::Programs(&["curl"])]);

    run_scenario(Options { masters: 1, runs_user_data: true, ..Options::without_agents() }, "user-data")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn reservation_alarm_shrinks_busy_group_after_tasks_move() {
    run_scenario(Options::without_agents(), "alarm").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn capacity_provider_scales_group_without_root() {
    let installation = run_scenario(Options::without_agents().as_unprivileged_user(), "provider").await;
    assert!(text(&installation, &["group", "ls"]).contains("workers:$Default"));
    assert!(text(&installation, &["group", "show", "workers"]).contains("managed scaling"));
}
