//! Runs a few seeds of each workload.

use std::process::Command;

#[test]
#[ignore = "ci: slow"]
fn services_keep_their_promises_under_faults() {
    let mut simulator = Command::new(env!("CARGO_BIN_EXE_barque-service-simulation"));
    let output = simulator.args(["run", "--seeds", "5", "--seconds", "20"]).output().unwrap();

    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}");

    // An invariant about something that never happens would always hold.
    for occurrence in
        ["task of a slot", "task of an event", "task of a function", "scale-in", "machine launch", "target"]
    {
        assert!(report.contains(&format!("seen: {occurrence}")), "{occurrence}: {report}");
    }
}
