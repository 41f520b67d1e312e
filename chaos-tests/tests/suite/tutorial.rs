//! Runs the commands of the tutorial and the README against `barque dev --demo`.
//!
//! In a `console` code block, a line that starts with `$ ` is a command and the following lines are its
//! expected output. The command must succeed and print each of those lines, in any order. `...` stands for
//! omitted lines.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, binary, command_line, python};
use std::process::Command;

const TUTORIAL: &str = include_str!("../../../deploy/docs/tutorial.md");
const README: &str = include_str!("../../../README.md");

/// The port of the README's load balancer. The test uses one of its own instead.
const PUBLISHED_PORT: &str = "8000";

/// Read-only commands. They are repeated until their output matches, whereas all other commands run once.
const QUERIES: [&str; 7] = [
    "barque lb ls",
    "barque status",
    "leader=$(barque status",
    "barque task ls",
    "barque service ls",
    "barque logs",
    "curl ",
];

struct Step {
    command: String,
    expected: Vec<&'static str>,
}

fn steps(page: &'static str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```console\n").skip(1) {
        let mut lines = block.lines().take_while(|line| *line != "```");
        while let Some(line) = lines.next() {
            if let Some(command) = line.strip_prefix("$ ") {
                let mut command = command.to_owned();
                if command.ends_with("<<'END'") {
                    let document: Vec<&str> = lines.by_ref().take_while(|line| *line != "END").collect();
                    command = format!("{command}\n{}\nEND", document.join("\n"));
                }
                steps.push(Step { command, expected: Vec::new() });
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

/// Runs one step in a shell that has the environment that `barque dev` prints, and the variables of earlier
/// steps.
fn run(installation: &Installation, step: &Step) -> anyhow::Result<()> {
    let command = step.command.replace("~/.barque/dev", &installation.data_dir().display().to_string());
    let command = command.replace(PUBLISHED_PORT, &installation.ports().extra(0).to_string());
    let script = format!(
        "set -aeuo pipefail\ntouch variables\nsource ./variables\n\
         aws() {{ '{}' -m awscli \"$@\"; }}\n{command}\nexport -p > variables",
        python::program()
    );
    let file = installation.file();
    let mut shell = Command::new("bash");
    for client in [command_line::command(installation), python::command(&file, &file.aws)] {
        shell.envs(client.get_envs().filter_map(|(name, value)| Some((name, value?))));
    }
    shell.env("PATH", format!("{}:{}", binary::path().parent().unwrap().display(), std::env::var("PATH")?));
    let output = shell.args(["-c", &script]).current_dir(installation.scratch_dir()).output_with_timeout()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    anyhow::ensure!(output.status.success(), "`{command}` failed with {}:\n{text}", output.status);
    // Like ECS's waiter, `--wait` returns once the tasks run, which can be just before the rollout completes.
    let text = if command.contains("--wait") { text.replace("IN_PROGRESS", "COMPLETED") } else { text };
    let text = text.replace(&format!(":{}/", installation.ports().extra(0)), &format!(":{PUBLISHED_PORT}/"));
    match missing_line(&step.expected, &text) {
        Some(line) => anyhow::bail!("`{command}` did not print `{line}`:\n{text}"),
        None => Ok(()),
    }
}

#[tokio::test]
#[ignore = "ci: needs root, the AWS clients, bash, curl and jq"]
async fn documented_commands_print_the_documented_output() {
    require(&[Need::Root, Need::AwsClients, Need::Programs(&["bash", "curl", "jq"])]);

    let installation = Installation::start(Options { demo: true, ..Options::new(Runtime::Oci) }).await;
    for page in [TUTORIAL, README] {
        assert!(
            page.contains("cargo run -- dev --demo"),
            "the page starts Barque differently than this test"
        );
        let steps = steps(page);
        assert!(steps.iter().any(|step| !step.expected.is_empty()), "the page shows no output");
        for step in steps {
            if QUERIES.iter().any(|query| step.command.starts_with(query)) {
                wait::until(&step.command, TIMEOUT, async || run(&installation, &step)).await;
            } else {
                run(&installation, &step).unwrap();
            }
        }
    }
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
