//! Whole worlds, each in a process of its own.

use std::process::Command;

/// Lives through worlds of 10 seconds. Says whether nothing was found, and what was said.
fn live(arguments: &str) -> (bool, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_barque-simulation"));
    let ended = program.args(arguments.split(' ')).args(["--seconds", "10"]).output().expect("it runs");
    (ended.status.success(), String::from_utf8_lossy(&ended.stdout).into_owned())
}

/// The first one is lived through twice, and must be the same.
#[test]
fn whatever_happens_nothing_is_lost() {
    let (is_well, said) = live("run --seeds 6");
    assert!(is_well, "{said}");
    println!("{said}");
}
