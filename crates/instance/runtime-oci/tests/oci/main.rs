//! Real containers, each test in a directory of its own, all in a network namespace of their own.
//!
//! The harness is our own `main`, because this program is its own shim: started as `oci-shim` it becomes one, before
//! any thread exists.
//!
//! As root it does everything twice: the second time in a process of a plain user, whose containers are in user
//! namespaces. `BARQUE_REQUIRE` knows the two as `root` and `rootless`. Where control groups are of version 1, it does once more what
//! depends on them, under version 2.

#![expect(clippy::unwrap_used, reason = "tests, although their harness is not the usual one")]

#[macro_use]
mod cases;
mod isolation;
mod measure;
mod shims;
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
    let skipped = world::missing();
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    let requires = |wanted: &str| required.split(',').any(|need| need == wanted);
    if rootless && std::env::var_os(AS_USER).is_none() {
        if requires("root") {
            eprintln!("BARQUE_REQUIRE demands root");
            return ExitCode::FAILURE;
        }
        println!("skipped: the tests as root, for this is not root");
    }
    if let Some(reason) = &skipped {
        if requires(if rootless { "rootless" } else { "root" }) {
            eprintln!("BARQUE_REQUIRE demands it, but: {reason}");
            return ExitCode::FAILURE;
        }
        println!("skipped: {reason}");
    } else if !rootless && !is_under_version_2 {
        world::enter_own_network();
    }
    let is_wanted = |(name, _): &(&str, world::Test)| {
        !is_under_version_2
            || cases::UNDER_VERSION_2.contains(name)
            || isolation::UNDER_VERSION_2.contains(name)
    };
    let all = [cases::all(), isolation::all(), measure::all()].concat();
    let trials = all.into_iter().filter(is_wanted).map(|(name, test)| {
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
    let has_others = !rootless && !is_under_version_2 && !arguments.list;
    if has_others && world::can_have_version_2() && !once_more(UNDER_VERSION_2, |_| {}) {
        return ExitCode::FAILURE;
    }
    if has_others && !as_user() {
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

/// Set for the process whose control groups are of version 2.
const UNDER_VERSION_2: &str = "BARQUE_TEST_UNDER_VERSION_2";

/// Set for the process that [`as_user`] runs.
const AS_USER: &str = "BARQUE_TEST_AS_USER";
/// Whom everything belongs to that belongs to nobody.
const NOBODY: u32 = 65_534;

/// Does it all again as a plain user, in the network that the tests as root were in. False if something failed.
fn as_user() -> bool {
    let home = tempfile::tempdir().unwrap();
    std::os::unix::fs::chown(home.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    once_more(AS_USER, |command| {
        command.uid(NOBODY).gid(NOBODY).current_dir("/").env("HOME", home.path()).env("TMPDIR", home.path());
    })
}

/// Runs this program with the same arguments and another variable. False if something failed.
fn once_more(variable: &str, change: impl FnOnce(&mut Command)) -> bool {
    // By this name, for the way to the program may be closed to others.
    let mut command = Command::new("/proc/self/exe");
    command.args(std::env::args_os().skip(1)).env(variable, "1");
    change(&mut command);
    command.status().is_ok_and(|status| status.success())
}
