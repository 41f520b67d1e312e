//! Tests encrypted task traffic in the guest of [`cgroup_v2`], whose kernel has WireGuard.

use crate::cgroup_v2;
use anyhow::{Context as _, ensure};
use cargo_metadata::Message;
use std::path::Path;
use std::process::{Command, Stdio};

/// The test of `barque init` and `join`, in the suite of `chaos-tests`.
const INIT_TEST: &str = "init_encrypts_task_traffic_if_the_kernel_allows_it";

/// Builds `barque`, unless `BARQUE_TEST_BINARY` names one, and runs the tests.
///
/// # Errors
///
/// Fails if a prerequisite is missing or a test fails.
pub fn run(root: &Path) -> anyhow::Result<()> {
    for program in ["wg", "tcpdump"] {
        ensure!(
            Command::new(program).arg("--version").output().is_ok(),
            "wireguard-tools and tcpdump are required"
        );
    }
    let arguments = cgroup_v2::set_arguments(root)?;
    let suite = build_suite(root)?;

    // This run also creates the machines' file system, for which the guest has no network.
    let status =
        Command::new(&suite).args(["--ignored", INIT_TEST]).current_dir(root.join("chaos-tests")).status()?;
    ensure!(status.success(), "{INIT_TEST} failed on this host");

    let quoted = suite.replace('\'', r"'\''");
    let script = format!(
        r#"{arguments}"$2" -u "$3/wireguard.py" "$1" && echo 'guest: traffic passed'
        BARQUE_TEST_BINARY=$1 '{quoted}' --ignored {INIT_TEST} && echo 'guest: init passed'"#
    );
    let console = cgroup_v2::run_in_guest(root, &script, 2)?;
    for expected in ["guest: traffic passed", "responds through WireGuard", "guest: init passed"] {
        ensure!(console.iter().any(|line| line.ends_with(expected)), "a test failed; see the console above");
    }
    Ok(())
}

fn build_suite(root: &Path) -> anyhow::Result<String> {
    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--no-run", "--workspace", "--message-format", "json-render-diagnostics"]);
    let output = cargo.current_dir(root).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "failed to build the tests");

    let mut messages = Message::parse_stream(output.stdout.as_slice()).flatten();
    let suite = messages.find_map(|message| {
        let Message::CompilerArtifact(artifact) = message else { return None };
        artifact.executable.filter(|_| artifact.target.src_path.ends_with("chaos-tests/tests/suite/main.rs"))
    });
    Ok(suite.context("Cargo did not report the suite of chaos-tests")?.into_string())
}
