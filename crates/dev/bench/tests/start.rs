//! The suite that starts containers is tried, so that it still works on the day when somebody wants its figures.

use std::process::Command;

#[test]
fn containers_that_start_are_measured() {
    let program = env!("CARGO_BIN_EXE_barque-bench");
    let output = Command::new(program).args(["start", "--quick"]).output().unwrap();
    let (figures, missing) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if missing.contains("Start: left out: ") {
        let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
        assert!(!required.split(',').any(|name| name == "root"), "{missing}");
        println!("skipped: {}", missing.trim());
        return;
    }
    println!("{missing}{figures}");
    assert!(figures.contains("containers started: oci "), "{figures}");
}
