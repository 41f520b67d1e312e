//! Tests that certificates raise an alarm before they expire.

use crate::health::until_output;
use chaos_tests::command_line::{self, DEGRADED, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::fault::Faults;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, python};
use std::process::Command;

const DAY_S: i64 = 24 * 60 * 60;

async fn start() -> Installation {
    Installation::start(Options { masters: 1, ..Options::without_agents().with_tls() }).await
}

/// Issues a certificate to the operator `ann` as of `age_days` ago, and returns its path.
fn issue(installation: &Installation, lifetime_days: u32, age_days: i64) -> String {
    let dir = installation.scratch_dir();
    let faults = Faults::new(dir, "issuer", dir);
    faults.shift_clock(-age_days * DAY_S);

    let mut command = command_line::command(installation);
    command.args(["authority", "operator", "ann", "--root", "--days", &lifetime_days.to_string()]);
    command.arg("--authority").arg(installation.data_dir().join("authority.pem"));
    let output = command.envs(faults.environment()).output_with_timeout().unwrap();
    assert!(output.status.success(), "{output:?}");

    let path = dir.join("ann.pem");
    std::fs::write(&path, output.stdout).unwrap();
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_certificate_raises_an_alarm_when_it_is_used() {
    let installation = &start().await;

    for (lifetime_days, age_days) in [(1, 0), (365, 300)] {
        let identity = issue(installation, lifetime_days, age_days);
        text(installation, &["status", "--identity", &identity]);
    }

    let identity = issue(installation, 365, 360);
    text(installation, &["cluster", "ls", "--identity", &identity]);
    until_output(installation, &["status"], DEGRADED, &["`barque authority operator ann --root`"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: needs aws and openssl"]
async fn imported_certificate_raises_an_alarm_until_it_is_deleted() {
    require(&[Need::AwsClients, Need::Programs(&["openssl"])]);

    let installation = &start().await;
    let dir = installation.scratch_dir();
    let request =
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=example.com -days 5 -keyout key.pem -out site.pem";
    let output =
        Command::new("openssl").args(request.split(' ')).current_dir(dir).output_with_timeout().unwrap();
    assert!(output.status.success(), "{output:?}");

    let file = installation.file();
    let acm = |arguments: &[&str]| {
        let output = python::aws_raw(&file, &file.aws, &[&["acm", "--output", "text"], arguments].concat());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    };

    let [certificate, key] =
        ["site.pem", "key.pem"].map(|name| format!("fileb://{}", dir.join(name).display()));
    let arn = acm(&["import-certificate", "--certificate", &certificate, "--private-key", &key]);
    until_output(installation, &["status"], DEGRADED, &["the ACM certificate"]).await;

    acm(&["delete-certificate", "--certificate-arn", &arn]);
    until_output(installation, &["status"], 0, &[]).await;
}
