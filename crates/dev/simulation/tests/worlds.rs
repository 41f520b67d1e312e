//! Runs the full-stack simulation, one process per seed.

use std::process::Command;

/// Runs the simulator with 10 simulated seconds per seed. Returns whether it succeeded, and its output.
fn simulate(arguments: &str) -> (bool, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_barque-simulation"));
    let output = program
        .args(arguments.split(' '))
        .args(["--seconds", "10"])
        .output()
        .expect("the simulator should start");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The first seed runs twice to check determinism.
#[test]
fn invariants_hold_under_faults() {
    let (is_success, stdout) = simulate("run --seeds 6");
    assert!(is_success, "{stdout}");
    println!("{stdout}");
}
