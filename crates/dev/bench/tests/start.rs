//! Smoke test of the container start suite, so that it does not break unnoticed.

use std::process::Command;

#[test]
fn start_suite_reports_measurements() {
    let program = env!("CARGO_BIN_EXE_barque-bench");
    let output = Command::new(program).args(["start", "--quick"]).output().unwrap();
    let (figures, stderr) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if stderr.contains("Start: skipped: ") {
        let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
        assert!(!required.split(',').any(|name| name == "root"), "{stderr}");
        println!("skipped: {}", stderr.trim());
        return;
    }
    println!("{stderr}{figures}");
    assert!(figures.contains("containers started: oci "), "{figures}");
}
