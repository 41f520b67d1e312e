//! `cargo xtask verify`: the checks that CI runs, in two tiers.
//!
//! The default tier runs the README's test command, the lints, and a share of the slow scenarios. The share rotates
//! daily, so a local run checks the same share as the CI run that follows it. The full tier runs everything.

use std::io;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;

use crate::steps::{Step, run_with_background};
use crate::{cgroup_v2, counts, readme};

/// The default tier runs one in this many slow scenarios.
const SCENARIO_SHARES: usize = 12;

/// Maximum time without output. Even the longest test or build prints something within two minutes.
const TEST_SILENCE_MAX: Duration = Duration::from_secs(10 * 60);

/// Slow scenarios are the ignored tests of `chaos-tests`. One skipped test needs the binary that `chaos upgrade-from` builds, and
/// the others belong to `cargo xtask machines` and to [`PACKAGING_TESTS`].
const SLOW_SCENARIOS: &str = "cargo test --package chaos-tests --test suite -- --ignored \
                              --skip upgrade::from_an_earlier_commit --skip separate_machines:: --skip packaging::";

/// Scenarios that wait several minutes for Kubernetes, schedules and alarms. Only the full tier runs them.
const LONG_SCENARIOS: [&str; 4] =
    ["kubernetes::", "schedules::", "service_scaling::", "terraform::production::"];

/// Tests of the packages, which need tools that only the full tier installs.
const PACKAGING_TESTS: &str =
    "cargo test --package chaos-tests --test suite -- --ignored --test-threads 1 packaging::";

/// Runs the tests whose names contain the text that is appended to this command.
const MACHINE_TESTS: &str = "cargo test --package chaos-tests --test suite -- --ignored --nocapture --test-threads 1 separate_machines::";

/// Options of `cargo xtask verify`.
#[derive(Debug, Args)]
pub struct Options {
    /// Run everything: all slow scenarios and mutants, cgroup v2 under QEMU, the runbooks on separate machines, the upgrade from the pinned commit, long simulations and rustdoc.
    #[arg(long)]
    full: bool,
    /// Select the share of slow scenarios [default: days since 1970 in UTC].
    #[arg(long, conflicts_with = "full")]
    round: Option<usize>,
}

/// Runs the selected tier and prints a summary. Returns whether every step passed.
#[must_use]
pub fn run(options: &Options) -> bool {
    let text = std::fs::read_to_string(crate::root().join("README.md")).unwrap_or_default();
    let Some(mut test_command) = readme::test_command(&text) else {
        println!("verify: FAILED: README.md contains no command that starts with `cargo test`");
        return false;
    };
    test_command.insert(2, "--no-fail-fast".to_owned());
    let mut test = tests(Step::of("test", test_command));
    if options.full {
        test.env.push(("PROPTEST_CASES", "512"));
    }
    let mut steps = vec![Step::new("fmt", "cargo fmt --all --check"), test];
    // Tests mostly wait, so builds run concurrently with them, at the lowest priority to keep test timeouts
    // meaningful.
    let mut background_steps =
        vec![Step::new("clippy", "nice -n 19 cargo clippy --quiet --workspace --all-targets -- -D warnings")];
    if options.full {
        add_full_tier(&mut steps, &mut background_steps);
    } else {
        let round = options.round.unwrap_or_else(today);
        steps.push(xtask("slow-share", &format!("slow-share {round}")));
    }
    run_with_background("verify", &steps, &background_steps)
}

fn add_full_tier(steps: &mut Vec<Step>, background_steps: &mut Vec<Step>) {
    let mut doc = Step::new("doc", "nice -n 19 cargo doc --workspace --no-deps --quiet");
    doc.env.push(("RUSTDOCFLAGS", "-D warnings"));
    background_steps.push(doc);
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    if cgroup_v2::is_available() || required.split(',').any(|requirement| requirement == "qemu") {
        steps.push(xtask("cgroup-v2", "cgroup-v2"));
    } else {
        println!("verify: skipped: QEMU or BusyBox is not installed, so cgroup v2 is not tested");
    }
    steps.extend([
        tests(Step::new("slow-scenarios", &format!("{SLOW_SCENARIOS} --test-threads 1"))),
        tests(Step::new("packaging", PACKAGING_TESTS)),
        xtask("machines", "machines"),
        xtask("upgrade", "chaos upgrade-from"),
        xtask("logic-simulation", "chaos run --seeds 2000"),
        xtask("full-stack-simulation", "chaos run --full-stack --seeds 200 --seconds 60"),
        xtask("mutants", "chaos mutants"),
    ]);
    if counts::can_count() {
        steps.push(xtask("counts", "counts"));
    } else {
        println!("verify: skipped: valgrind is not installed, so instructions are not counted");
    }
}

/// Runs the slow scenarios of one round, after the test command has built them. Returns whether they passed.
#[must_use]
pub fn run_slow_share(round: usize) -> bool {
    let run = || -> io::Result<bool> {
        let listing = command(SLOW_SCENARIOS).arg("--list").output()?;
        let names = String::from_utf8_lossy(&listing.stdout).into_owned();
        let mut names: Vec<&str> = names.lines().filter_map(|line| line.strip_suffix(": test")).collect();
        names.retain(|name| !LONG_SCENARIOS.iter().any(|prefix| name.starts_with(prefix)));
        let selected = share(&names, round);
        // Without a name, libtest would run every test.
        if selected.is_empty() {
            return Err(io::Error::other(format!(
                "no scenario was selected; {}",
                String::from_utf8_lossy(&listing.stderr)
            )));
        }
        Ok(command(SLOW_SCENARIOS).args(["--nocapture", "--exact"]).args(selected).status()?.success())
    };
    run().unwrap_or_else(|error| {
        println!("failed to run the slow scenarios of round {round}: {error}");
        false
    })
}

/// Builds the binary and runs the tests on separate machines whose names start with `prefix`. Returns whether
/// they passed.
#[must_use]
pub fn run_machine_tests(prefix: &str) -> bool {
    ["cargo build", &format!("{MACHINE_TESTS}{prefix}")]
        .into_iter()
        .all(|line| command(line).status().is_ok_and(|status| status.success()))
}

/// Every `SCENARIO_SHARES`th name, so that a round samples several files.
fn share<'a>(names: &[&'a str], round: usize) -> Vec<&'a str> {
    names.iter().copied().skip(round % SCENARIO_SHARES).step_by(SCENARIO_SHARES).collect()
}

fn today() -> usize {
    let days = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60);
    usize::try_from(days).unwrap_or(0)
}

fn command(line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).current_dir(crate::root());
    command
}

fn tests(mut step: Step) -> Step {
    // Tests print why they were skipped, and libtest would capture that for passing tests.
    step.env.push(("RUST_TEST_NOCAPTURE", "1"));
    step.silence_max = TEST_SILENCE_MAX;
    step
}

fn xtask(name: &'static str, arguments: &str) -> Step {
    Step::new(name, &format!("cargo xtask {arguments}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_rounds_run_every_scenario_once() {
        let names: Vec<String> = (0..30).map(|number| format!("scenario_{number:02}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut run: Vec<&str> =
            (100..100 + SCENARIO_SHARES).flat_map(|round| share(&names, round)).collect();
        run.sort_unstable();
        assert_eq!(run, names);
    }
}
