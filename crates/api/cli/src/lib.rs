//! Commands for people: `barque status`, `barque task ls`, `barque run`, `barque exec` and so on.
//!
//! **Invariants**
//! - Nothing but the public gRPC API is used: whatever these commands can do, any client can.
//! - Standard output holds the answer and nothing else; with `-o json` it is one JSON value. Words for people go to standard
//!   error.
//! - An error says what to do next. The exit code is 0 only if everything asked for was done.
//!
//! **Not here**: starting masters and agents (`barque`).
//!
//! Map: [`Command`] what can be asked, `command/` one file per noun, `connection` to a master, `container` how one is named,
//! `selection` which instances, `output` tables and JSON, `wait` until something is so, `file` what they read, `terminal` for `exec`.

mod argument;
mod command;
mod connection;
mod container;
mod error;
mod file;
mod output;
mod selection;
mod terminal;
mod upload;
mod wait;

pub use command::{Command, Revocation};
pub use output::Output;

use std::process::ExitCode;

/// Runs a command; what it answers is printed, errors go to standard error.
pub async fn run(command: Command) -> ExitCode {
    exit_code(command.run().await)
}

/// Likewise what `barque authority` asks the masters.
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
