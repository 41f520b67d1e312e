//! Smoke test of the container start suite, so that it does not break unnoticed.

use barque_test_support::need::{Need, require};
use std::process::Command;

#[test]
#[ignore = "ci: needs root"]
fn start_suite_reports_measurements() {
    require(&[Need::Root]);

    let program = env!("CARGO_BIN_EXE_barque-bench");
    let output = Command::new(program).args(["start", "--quick"]).output().unwrap();
    let figures = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    println!("{stderr}{figures}");
    assert!(figures.contains("containers started: oci "), "{figures}");
}
