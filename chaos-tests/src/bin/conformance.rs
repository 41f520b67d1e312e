//! `conformance --runtime oci|docker [PART]...`: runs the cases whose name (`file: description`) contains
//! every PART.

use chaos_tests::{Runtime, conformance};
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let runtime = match (arguments.next().as_deref(), arguments.next().as_deref()) {
        (Some("--runtime"), Some("oci")) => Runtime::Oci,
        (Some("--runtime"), Some("docker")) => Runtime::Docker,
        _ => {
            eprintln!("usage: conformance --runtime oci|docker [PART]...");
            return ExitCode::FAILURE;
        }
    };
    let parts: Vec<String> = arguments.collect();
    let Ok(tokio) = tokio::runtime::Runtime::new() else { return ExitCode::FAILURE };
    let totals = tokio.block_on(conformance::run(runtime, &parts));
    if totals.failures.is_empty() && totals.passed > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
