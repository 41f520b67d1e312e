//! `scenarios [PART]...`: runs the scenarios in `/chaos-tests/README.md` whose line contains every PART, and
//! prints a summary.

use chaos_tests::scenarios;
use std::process::ExitCode;

fn main() -> ExitCode {
    let parts: Vec<String> = std::env::args().skip(1).collect();
    match scenarios::run(&parts) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("scenarios: {error:#}");
            ExitCode::FAILURE
        }
    }
}
