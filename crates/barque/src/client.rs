//! Runs CLI client commands on a single-threaded async runtime.

use std::process::ExitCode;

pub(crate) fn run(command: impl Future<Output = ExitCode>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime {
        Ok(runtime) => runtime.block_on(command),
        Err(error) => {
            eprintln!("barque: failed to start the async runtime: {error}");
            ExitCode::FAILURE
        }
    }
}
