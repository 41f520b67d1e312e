//! Runs CLI client commands on a single-threaded async runtime.

use std::process::ExitCode;

pub(crate) fn run(command: impl Future<Output = ExitCode>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime {
        Ok(runtime) => {
            let code = runtime.block_on(command);
            // A name server may still owe the address of a master that the command did not need.
            runtime.shutdown_background();
            code
        }
        Err(error) => {
            eprintln!("barque: failed to start the async runtime: {error}");
            ExitCode::FAILURE
        }
    }
}
