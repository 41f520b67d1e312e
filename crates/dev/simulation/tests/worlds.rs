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

/// Returns the count that the simulator's summary reports for `event`.
fn count(stdout: &str, event: &str) -> u64 {
    let line = stdout.lines().find(|line| line.contains(event)).unwrap_or_default();
    line.split_whitespace().find_map(|word| word.parse().ok()).unwrap_or_default()
}

#[test]
#[ignore = "full/services: slow"]
fn lease_reads_are_linearizable_at_drift_bound() {
    let (is_success, stdout) =
        simulate("run --seeds 6 --lease-drills --lease-reads true --lease-clock-percent 90");
    assert!(is_success && count(&stdout, "read confirmed by a lease") > 0, "{stdout}");
}

#[test]
#[ignore = "full/services: slow"]
fn excessive_drift_makes_only_lease_reads_stale() {
    let drills = "run --seeds 2 --lease-drills --lease-clock-percent 20";
    let (is_success, stdout) = simulate(&format!("{drills} --lease-reads true"));
    assert!(!is_success && stdout.contains("reads see all acknowledged writes"), "{stdout}");
    let (is_success, stdout) = simulate(&format!("{drills} --lease-reads false"));
    assert!(is_success && count(&stdout, "read confirmed by a lease") == 0, "{stdout}");
}
