//! Tests with real containers. Each test has its own directory, and all run in a dedicated network namespace.
//!
//! The harness has its own `main` because this binary is also the shim: when started as `oci-shim`, it
//! becomes one before any thread exists.
//!
//! As root, the suite runs twice, the second time in an unprivileged subprocess whose containers are in user
//! namespaces. On cgroup v1 hosts, the tests that
//! depend on cgroups run once more under cgroup v2, without controllers. `cargo xtask cgroup-v2` runs the limit,
//! isolation and statistics tests in a virtual machine that has only cgroup v2.
//!
//! A test whose prerequisite this host lacks is reported as ignored, which `cargo xtask verify` counts as a failure.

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

use barque_test_support::need::{self, Need, UNPRIVILEGED_ID};
use libtest_mimic::{Arguments, Completion, Trial};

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
    let is_first_run = !is_under_version_2 && std::env::var_os(AS_USER).is_none();
    let has_root = need::check(&[Need::Root]).is_ok();
    if has_root && is_first_run {
        world::enter_own_network();
    }

    let mut trials = Vec::new();
    if is_under_version_2 {
        let names = [cases::UNDER_VERSION_2.as_slice(), &isolation::UNDER_VERSION_2].concat();
        let tests = root_tests().into_iter().filter(|(name, _)| names.contains(name));
        trials.extend(tests.map(|test| trial(test, Need::Root).with_kind("version 2")));
    }
    if is_first_run {
        trials.extend(root_tests().into_iter().map(|test| trial(test, Need::Root)));
    }
    if rootless {
        let tests = rootless_tests().into_iter();
        trials.extend(tests.map(|test| trial(test, Need::UserNamespaces).with_kind("rootless")));
    }
    let mut has_passed = !libtest_mimic::run(&arguments, trials).has_failed();

    if !rootless && is_first_run && !arguments.list {
        if has_root && world::can_have_version_2() {
            has_passed &= rerun(UNDER_VERSION_2, |_| {});
        }
        has_passed &= run_unprivileged();
    }
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Wraps a test so that it is ignored without `privilege` or without the programs that it runs.
fn trial((name, test): (&'static str, world::Test), privilege: Need) -> Trial {
    let programs = match name {
        "outbound_traffic_is_masqueraded" => Need::Programs(&["nft"]),
        "seccomp_is_as_strict_as_dockers" => Need::Docker,
        "nginx_serves_without_root" => Need::Programs(&[software::NGINX]),
        "postgresql_keeps_its_data_in_a_volume" => Need::Programs(&["pg_ctlcluster"]),
        _ if name.starts_with("ports::") && privilege == Need::Root => {
            Need::Programs(&["ip", "nft", "iptables"])
        }
        _ => Need::Programs(&[]),
    };

    Trial::ignorable_test(name, move || {
        if let Err(missing) = need::check(&[privilege, programs]) {
            return Ok(Completion::ignored_with(missing));
        }

        world::compile_guest();
        world::run(test())?;
        Ok(Completion::Completed)
    })
}

fn root_tests() -> Vec<(&'static str, world::Test)> {
    if world::is_in_guest() {
        return [guest_tests(false), cgroups::all()].concat();
    }
    [cases::all(), isolation::all(), cgroups::all(), software::all(), ports::root_tests()].concat()
}

fn rootless_tests() -> Vec<(&'static str, world::Test)> {
    if world::is_in_guest() {
        return guest_tests(true);
    }

    let root_only = [cases::NEEDS_ROOT.as_slice(), &isolation::NEEDS_ROOT].concat();
    let mut tests = [cases::all(), isolation::all(), ports::rootless_tests()].concat();
    tests.retain(|(name, _)| root_only.iter().all(|(other, _)| other != name));
    tests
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
