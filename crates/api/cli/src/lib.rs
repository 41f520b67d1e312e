//! The operator commands: `barque status`, `barque task ls`, `barque run`, `barque exec` and others.
//!
//! **Invariants**
//! - The commands use only the public gRPC API, so any client can do what they do.
//! - Standard output contains only the result; with `-o json` it is a single JSON value. Progress and
//!   diagnostics go to standard error.
//! - An error states what to do next. The exit code is 0 only if everything requested succeeded.
//!
//! **Not here**: starting masters and agents (`barque`).
//!
//! **Modules**
//! - [`Command`] lists the commands, which `command/` implements in one file per noun.
//! - [`context`] stores the addresses and credentials of installations.
//! - `connection` connects to a master, `container` parses container references, and `selection` selects
//!   instances.
//! - `output` prints tables and JSON, `wait` waits for conditions, `file` reads input files, and `terminal`
//!   handles the TTY for `exec`.

mod argument;
mod command;
mod connection;
mod container;
pub mod context;
mod discovery;
mod error;
mod file;
mod invoke;
mod output;
mod selection;
mod terminal;
mod upload;
mod wait;

pub use command::{Command, Revocation};
pub use output::Output;

use barque_model::task_definition::TaskDefinitionSpec;
use std::process::ExitCode;

/// Decodes the text of a task definition file, and also returns the paths of the members that it ignored. The
/// binary supplies the AWS endpoint's decoder, so that both accept the same documents.
pub type DefinitionDecoder =
    fn(&str) -> Result<(TaskDefinitionSpec, Vec<String>), Box<dyn std::error::Error>>;

/// Runs a command, printing its result to standard output and any error to standard error.
pub async fn run(command: Command, decode: DefinitionDecoder) -> ExitCode {
    exit_code(command.run(decode).await)
}

/// Runs a `barque authority` subcommand that calls the masters, with the same output handling as [`run`].
pub async fn run_revocation(command: Revocation) -> ExitCode {
    exit_code(command.run().await.map(|()| ExitCode::SUCCESS))
}

fn exit_code(result: Result<ExitCode, error::Error>) -> ExitCode {
    match result {
        Ok(code) => code,
        Err(error) => {
            eprintln!("barque: {error}");
            if let Some(hint) = error.hint() {
                eprintln!("  {hint}");
            }
            ExitCode::FAILURE
        }
    }
}
