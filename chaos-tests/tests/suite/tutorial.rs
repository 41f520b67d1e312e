//! Runs the commands of the tutorial and the README against `barque dev --demo`.
//!
//! In a `console` code block, a line that starts with `$ ` is a command and the following lines are its
//! expected output. The command must succeed and print each of those lines, in any order. `...` stands for
//! omitted lines.

use barque_test_support::need::UNPRIVILEGED_ID;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, RootlessHost, Runtime, binary, command_line, python};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

const TUTORIAL: &str = include_str!("../../../deploy/docs/tutorial.md");
const README: &str = include_str!("../../../README.md");

/// The port of the pages' load balancers. The test uses ports of its own instead.
const PUBLISHED_PORT: &str = "8000";

/// Read-only commands. They are repeated until their output matches, whereas all other commands run once.
const QUERIES: [&str; 4] =
    ["barque status", "barque exec db -- pg_isready", "barque exec db -- psql -U postgres -Atc", "curl "];

struct Step {
    command: String,
    expected: Vec<&'static str>,
}

fn steps(page: &'static str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```console\n").skip(1) {
        for line in block.lines().take_while(|line| *line != "```") {
            if let Some(command) = line.strip_prefix("$ ") {
                steps.push(Step { command: command.to_owned(), expected: Vec::new() });
            } else if !["", "..."].contains(&line) {
                steps.last_mut().unwrap().expected.push(line);
            }
        }
    }
    steps
}

/// Splits a line into words, and masks those that differ between runs: IDs, dynamic ports, ages, and the
/// numbers of hosts and zones.
fn normalize(line: &str) -> Vec<&str> {
    let is_number = |word: &str| word.parse::<u32>().is_ok();
    let mut previous = "";
    let words = line.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty());
    words
        .map(|word| {
            let is_id = word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
            let is_port = word.len() == 5 && is_number(word);
            let is_age = word.strip_suffix(['s', 'm']).is_some_and(is_number);
            let is_location = ["agent", "master", "east"].contains(&std::mem::replace(&mut previous, word));
            if is_id || is_port || is_age || is_location { "*" } else { word }
        })
        .collect()
}

/// Returns the first expected line that `output` lacks. A line that is expected twice must occur twice.
fn missing_line<'a>(expected: &[&'a str], output: &str) -> Option<&'a str> {
    let mut lines: Vec<Vec<&str>> = output.lines().map(normalize).collect();
    expected.iter().copied().find(|expected| {
        let position = lines.iter().position(|line| *line == normalize(expected));
        position.map(|position| lines.swap_remove(position)).is_none()
    })
}

/// Runs one step in a shell that has the variables of earlier steps, as the user of the installation. Returns its output.
fn run(installation: &Installation, user: Option<u32>, port: u16, step: &Step) -> anyhow::Result<String> {
    let dir = installation.scratch_dir();
    let command = step.command.replace(PUBLISHED_PORT, &port.to_string());
    let script =
        format!("set -aeuo pipefail\ntouch variables\nsource ./variables\n{command}\nexport -p > variables");

    // An unprivileged installation has a copy of the binary in its directory.
    let path = format!("{}:{}:/usr/bin:/bin", dir.display(), binary::path().parent().unwrap().display());
    let client = command_line::command(installation);
    let mut shell = Command::new("bash");
    shell
        .envs(client.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .env("PATH", path)
        .env("HOME", dir);
    if let Some(user) = user {
        shell.uid(user).gid(user);
    }

    let output = shell.args(["-c", &script]).current_dir(dir).stdin(Stdio::null()).output_with_timeout()?;
    let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    anyhow::ensure!(output.status.success(), "`{command}` failed with {}:\n{text}", output.status);

    let text = text.replace(&format!(":{port}/"), &format!(":{PUBLISHED_PORT}/"));
    match missing_line(&step.expected, &text) {
        Some(line) => anyhow::bail!("`{command}` did not print `{line}`:\n{text}"),
        None => Ok(text),
    }
}

/// Loads an image of this host's PostgreSQL under the name that the tutorial downloads. Like that image, it starts as root,
/// gives its directory to another user, and switches to that user.
fn load_postgres(installation: &Installation) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("python/postgres_image.py");
    let mut python = Command::new(python::program());
    let made =
        python.arg(script).arg(installation.scratch_dir()).arg("postgres:17").output_with_timeout().unwrap();
    assert!(made.status.success(), "{made:?}");

    let archive = installation.scratch_dir().join("postgres.tar");
    command_line::text(installation, &["image", "load", archive.to_str().unwrap()]);
}

/// Follows both pages, and prints the transcript.
async fn follow_pages(options: Options) {
    let installation = Installation::start(Options { demo: true, ..options }).await;
    wait::until_true("the demo is running", async || installation.output().contains("`demo` is running"))
        .await;
    load_postgres(&installation);

    let user = options.unprivileged.then_some(UNPRIVILEGED_ID);
    for (page, port) in [(TUTORIAL, installation.ports().extra(0)), (README, installation.ports().extra(1))] {
        assert!(
            page.contains("cargo run -- dev --demo"),
            "the page starts Barque differently than this test"
        );
        let steps = steps(page);
        assert!(steps.iter().any(|step| !step.expected.is_empty()), "the page shows no output");

        for step in steps {
            let run = || run(&installation, user, port, &step);
            let output = if QUERIES.iter().any(|query| step.command.starts_with(query)) {
                wait::until(&step.command, TIMEOUT, async || run()).await
            } else {
                run().unwrap()
            };
            print!("$ {}\n{output}", step.command);
        }
    }
}

#[tokio::test]
#[ignore = "ci: needs root, bash, curl and PostgreSQL"]
async fn documented_commands_work_as_root() {
    require(&[Need::Root, Need::Programs(&["bash", "curl", "pg_ctlcluster"])]);

    follow_pages(Options::new(Runtime::Oci)).await;
}

#[tokio::test]
#[ignore = "ci: needs root, bash, curl, PostgreSQL and the helpers of rootless containers"]
async fn documented_commands_work_as_an_ordinary_user() {
    let programs = Need::Programs(&["bash", "curl", "pg_ctlcluster", "newuidmap", "pasta", "slirp4netns"]);
    require(&[Need::Root, Need::UserNamespaces, programs]);

    follow_pages(Options::new(Runtime::Oci).on_rootless_host(RootlessHost::Pasta)).await;
}

#[test]
fn comparison_ignores_only_values_that_differ_between_runs() {
    let line = "3569cd38  web:2  RUNNING  agent-1  us-east-1a  59422->8080  1s";
    let output = "76e277dd web:2 RUNNING agent-2 us-east-1b 33394->8080 12s";
    assert_eq!(missing_line(&[line], output), None);
    assert_eq!(missing_line(&[line, line], output), Some(line));
    for (from, to) in [("RUNNING", "PENDING"), ("web:2", "web:1"), ("8080", "80")] {
        assert_eq!(missing_line(&[line], &output.replace(from, to)), Some(line));
    }
}
