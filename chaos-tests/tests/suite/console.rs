//! Tests of the web console, over HTTP and in Chromium.

use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, binary, python};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn sessions_are_single_use_restricted_and_revocable() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents().with_tls()).await;
    let link = wait::until("barque dev prints a link", TIMEOUT, async || {
        let output = installation.output();
        output.split_whitespace().find(|word| word.contains("/ui/sign-in#")).map(str::to_owned).ok_or(output)
    })
    .await;
    let binary = binary::path().to_string_lossy();
    let file = installation.file_path();
    python::script(&installation.file(), "console_sessions.py", &[&binary, &file.to_string_lossy(), &link]);
}

async fn run_in_browser(scenario: &str, options: Options) {
    require(&[Need::Browser]);

    let installation = Installation::start_alone(options).await;
    let file = installation.file_path();
    python::script(&installation.file(), "console_frame.py", &[scenario, &file.to_string_lossy()]);
}

fn one_master() -> Options {
    Options { masters: 1, ..Options::new(Runtime::Sim) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn topology_is_to_scale_and_shows_a_drain() {
    run_in_browser("topology", one_master()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn supports_keyboards_themes_and_phones() {
    run_in_browser("keyboard_and_themes", one_master()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn browser_contains_hostile_input_and_ended_sessions() {
    run_in_browser("security", one_master().with_tls()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn page_survives_the_loss_of_its_master() {
    run_in_browser("failover", Options::new(Runtime::Sim).no_restart()).await;
}
