//! Builds and runs the benchmarks, whose output goes directly to the terminal.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, ensure};

/// The Python benchmarks, each with its path in `crates/dev/bench`.
const SCRIPTS: [(&str, &str); 10] = [
    ("compare", "compare.py"),
    ("console", "console.py"),
    ("control-loops", "control_loops.py"),
    ("instructions", "instructions"),
    ("logs", "logs.py"),
    ("proxy", "proxy.py"),
    ("published-ports", "published_ports.py"),
    ("registry", "registry.py"),
    ("soak", "soak"),
    ("write-cost", "write_cost.py"),
];

/// The Python benchmarks whose arguments name two existing builds.
const COMPARISONS: [&str; 2] = ["compare", "instructions"];

/// Replaces this process with the Python benchmark that the first argument names, or else with `barque-bench`.
///
/// # Errors
///
/// Returns an error if the build fails or the benchmark cannot be started.
pub fn run(arguments: &[String]) -> anyhow::Result<()> {
    let script = SCRIPTS.iter().find(|(name, _)| arguments.first().is_some_and(|first| first == name));
    let mut command = match script {
        Some((name, path)) => script_command(name, path, &arguments[1..])?,
        None => suites_command(arguments)?,
    };

    Err(command.exec()).with_context(|| format!("failed to run {}", command.get_program().display()))
}

fn suites_command(arguments: &[String]) -> anyhow::Result<Command> {
    // Benchmarks measure the distributed binary, but `--quick` avoids its long build.
    let profile = if arguments.iter().any(|argument| argument == "--quick") { "release" } else { "dist" };

    // Build both together so that the measured binary is never stale and shared dependencies are built once.
    let mut command = Command::new(build(profile, &["barque", "barque-bench"])?.join("barque-bench"));
    command.args(arguments);
    Ok(command)
}

fn script_command(name: &str, path: &str, options: &[String]) -> anyhow::Result<Command> {
    let python = std::env::var_os("BARQUE_TEST_PYTHON").unwrap_or_else(|| "python3".into());
    let mut command = Command::new(python);
    command.arg("-B").arg(crate::root().join("crates/dev/bench").join(path));

    let skips_build = options.iter().any(|option| ["--barque", "--help", "-h"].contains(&option.as_str()));
    if !skips_build && !COMPARISONS.contains(&name) {
        // `write-cost` probes functions that the `dist` profile would inline.
        command.arg(build("release", &["barque"])?.join("barque"));
    }

    // The value of `--barque` becomes the script's positional argument.
    command.args(options.iter().filter(|option| *option != "--barque"));
    Ok(command)
}

/// Builds packages, and returns the directory of their binaries.
fn build(profile: &str, packages: &[&str]) -> anyhow::Result<PathBuf> {
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--profile", profile, "--features", "barque/jemalloc"]);
    cargo.args(packages.iter().flat_map(|package| ["--package", package]));
    ensure!(cargo.status().context("failed to run cargo")?.success(), "the build failed");

    let target = cargo_metadata::MetadataCommand::new().no_deps().exec()?.target_directory;
    Ok(target.join(profile).into())
}
