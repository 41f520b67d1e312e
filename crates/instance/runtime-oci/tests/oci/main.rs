//! Tests with real containers. Each test has its own directory, and all run in a dedicated network namespace.
//!
//! The harness has its own `main` because this binary is also the shim: when started as `oci-shim`, it
//! becomes one before any thread exists.
//!
//! As root, the suite runs twice, the second time in an unprivileged subprocess whose containers are in user
//! namespaces. `BARQUE_REQUIRE` calls these runs `root` and `rootless`. On cgroup v1 hosts, the tests that
//! depend on cgroups run once more under cgroup v2, without controllers. `cargo xtask cgroup-v2` runs the limit,
//! isolation and statistics tests in a virtual machine that has only cgroup v2.

#![expect(clippy::unwrap_used, reason = "test code with a custom harness")]

#[macro_use]
mod cases;
mod cgroups;
mod isolation;
mod ports;
mod shims;
mod software;
mod world;

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Trial};

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    if args.next().is_some_and(|first| first == "oci-shim") {
        return barque_runtime_oci::shim_main(args);
    }
    let arguments = Arguments::from_args();
    let is_under_version_2 = std::env::var_os(UNDER_VERSION_2).is_some();
    if is_under_version_2 {
        world::enter_version_2();
    }
    let rootless = world::is_rootless();
    let skipped = world::skip_reason();
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    let requires = |name: &str| required.split(',').any(|requirement| requirement == name);
    if rootless && std::env::var_os(AS_USER).is_none() {
        if requires("root") {
            eprintln!("BARQUE_REQUIRE requires root");
            return ExitCode::FAILURE;
        }
        println!("skipped: the root tests, because this process is not root");
    }
    if let Some(reason) = &skipped {
        if requires(if rootless { "rootless" } else { "root" }) {
            eprintln!("BARQUE_REQUIRE requires these tests, but they cannot run: {reason}");
            return ExitCode::FAILURE;
        }
        println!("skipped: {reason}");
    } else if !rootless && !is_under_version_2 {
        world::enter_own_network();
    }
    let is_selected = |(name, _): &(&str, world::Test)| {
        !is_under_version_2
            || cases::UNDER_VERSION_2.contains(name)
            || isolation::UNDER_VERSION_2.contains(name)
    };
    let all = available_tests(rootless, is_under_version_2, requires("programs"));
    let trials = all.into_iter().filter(is_selected).map(|(name, test)| {
        let needs_root = cases::NEEDS_ROOT
            .iter()
            .chain(&isolation::NEEDS_ROOT)
            .find(|(case, _)| rootless && *case == name);
        if let (Some((_, reason)), None, false) = (needs_root, &skipped, arguments.list) {
            println!("skipped: {name}: {reason}");
        }
        let test = move || world::run(test()).map_err(Into::into);
        let trial = Trial::test(name, test).with_ignored_flag(skipped.is_some() || needs_root.is_some());
        match (rootless, is_under_version_2) {
            (true, _) => trial.with_kind("rootless"),
            (false, true) => trial.with_kind("version 2"),
            (false, false) => trial,
        }
    });
    let conclusion = libtest_mimic::run(&arguments, trials.collect());
    let runs_subprocesses = !rootless && !is_under_version_2 && !arguments.list;
    if runs_subprocesses && world::can_have_version_2() && !rerun(UNDER_VERSION_2, |_| {}) {
        return ExitCode::FAILURE;
    }
    if runs_subprocesses && !run_unprivileged() {
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

/// Returns the tests that apply to this process's privileges and environment.
fn available_tests(
    rootless: bool,
    is_under_version_2: bool,
    requires_programs: bool,
) -> Vec<(&'static str, world::Test)> {
    let mut all =
        if world::is_in_guest() { guest_tests(rootless) } else { [cases::all(), isolation::all()].concat() };
    if !rootless {
        all.extend(cgroups::all());
    }
    if !rootless && !is_under_version_2 && !world::is_in_guest() {
        all.extend(software::available(requires_programs));
    }
    if !world::is_in_guest() {
        all.extend(ports::available(requires_programs));
    }
    all
}

/// Returns the tests for the guest of `cargo xtask cgroup-v2`, apart from [`cgroups::all`]. The guest has no
/// Docker Engine.
fn guest_tests(rootless: bool) -> Vec<(&'static str, world::Test)> {
    let all = cases::all();
    let find = |name: &&str| *all.iter().find(|(other, _)| other == name).unwrap();
    if rootless {
        return cases::ROOTLESS_IN_GUEST.iter().map(find).collect();
    }
    let cases = cases::UNDER_VERSION_2.iter().chain(&cases::NEED_CONTROLLERS).map(find);
    let isolation = isolation::all().into_iter().filter(|(name, _)| !name.contains("docker"));
    cases.chain(isolation).chain(cgroups::guest::all()).collect()
}

/// Set for the subprocess that runs under cgroup v2.
const UNDER_VERSION_2: &str = "BARQUE_TEST_UNDER_VERSION_2";

/// Set for the subprocess that [`run_unprivileged`] runs.
const AS_USER: &str = "BARQUE_TEST_AS_USER";
/// The UID and GID of the conventional unprivileged account.
const UNPRIVILEGED_ID: u32 = 65_534;

/// Reruns the suite as an unprivileged user, in the same network namespace as the root tests. Returns `false`
/// on failure.
fn run_unprivileged() -> bool {
    let home = tempfile::tempdir().unwrap();
    std::os::unix::fs::chown(home.path(), Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID)).unwrap();
    rerun(AS_USER, |command| {
        command
            .uid(UNPRIVILEGED_ID)
            .gid(UNPRIVILEGED_ID)
            .current_dir("/")
            .env("HOME", home.path())
            .env("TMPDIR", home.path());
    })
}

/// Reruns this binary with the same arguments and `variable` set. Returns `false` on failure.
fn rerun(variable: &str, configure: impl FnOnce(&mut Command)) -> bool {
    // Use `/proc/self/exe`, because the binary's real path may be inaccessible to other users.
    let mut command = Command::new("/proc/self/exe");
    command.args(std::env::args_os().skip(1)).env(variable, "1");
    configure(&mut command);
    command.status().is_ok_and(|status| status.success())
}
