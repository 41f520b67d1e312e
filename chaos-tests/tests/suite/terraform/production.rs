//! Takes the example stack through its whole life with real containers.

use super::{COMMAND_TIMEOUT, initialize, terraform};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, command_line, image, python, report};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn stack_serves_logs_scales_and_runs_its_schedule() {
    require(&[Need::Terraform, Need::Root, Need::AwsClients, Need::Programs(&["wrk", "curl"])]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    initialize(&installation, "../deploy/examples/terraform");
    let run = |arguments: &[&str]| {
        let output = terraform(&installation, arguments);
        let is_summary = |line: &&str| line.contains(" complete! ") || line.starts_with("No changes.");
        let summary = output.lines().find(is_summary).unwrap_or_default();
        report::print(&format!("terraform {}: {summary}", arguments.join(" ")));
    };

    run(&["apply", "-auto-approve", "-target=aws_ecr_repository.web"]);
    let image = push_image(&installation);
    let port = installation.ports().extra(0);
    let variables = format!("image = \"{image}\"\nlistener_port = {port}\n");
    std::fs::write(installation.scratch_dir().join("terraform.tfvars"), variables).unwrap();
    run(&["apply", "-auto-approve"]);
    run(&["plan", "-detailed-exitcode"]);
    let outputs: serde_json::Value =
        serde_json::from_str(&terraform(&installation, &["output", "-json"])).unwrap();
    let url = outputs["url"]["value"].as_str().unwrap();
    check(&installation, &["serves", url, "1"]);
    check(&installation, &["scales", url, "1"]);

    let second = ["-var=release=2", "-var=sweep_schedule=rate(1 minute)"];
    run(&[&["apply", "-auto-approve"], &second[..]].concat());
    run(&[&["plan", "-detailed-exitcode"], &second[..]].concat());
    check(&installation, &["serves", url, "2"]);
    check(&installation, &["runs_schedule", url, "2"]);
    run(&[&["destroy", "-auto-approve"], &second[..]].concat());
}

/// Pushes the application to the stack's repository, and returns the image's name.
fn push_image(installation: &Installation) -> String {
    let archive = image::archive_with_command(installation.scratch_dir(), &["shop"]).display().to_string();
    let push = ["image", "push", &installation.image(), "--archive", &archive, "--as", "shop/web:1"];
    command_line::text(installation, &push).trim().to_owned()
}

fn check(installation: &Installation, arguments: &[&str]) {
    let file = installation.file();
    let mut command = python::command(&file, &file.aws);
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/python/production_stack.py")).args(arguments);
    let output = command.output_within(COMMAND_TIMEOUT).unwrap();
    String::from_utf8_lossy(&output.stdout).lines().for_each(report::print);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}
