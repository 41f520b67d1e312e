//! Barque: an Amazon ECS that anybody can run. One binary for every role.
//!
//! `barque server` is a master, `barque agent` runs containers on a machine, `barque dev` starts a whole installation on this
//! one, and everything else is a command for people.
//!
//! **Invariants**
//! - No thread and no async runtime exists before the role is known: the shim of the `oci` runtime must stay single-threaded.
//! - A process that cannot go on (a failed fsync, a state that differs) ends with its reason and a code other than 0.
//!
//! **Not here**: what the roles do. This crate reads configuration, puts the parts together, starts and stops them.

mod agent;
mod authority;
mod client;
mod config;
mod demo_web;
mod descriptors;
mod dev;
mod doctor;
mod error;
mod logging;
mod options;
mod owner;
mod program;
mod recover;
mod restore;
mod secret;
mod server;
mod shutdown;
mod unlock;

use authority::Authority;
use clap::Parser;
use options::{Command, Options};
use std::process::ExitCode;
use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;

fn main() -> ExitCode {
    // Before anything else: the shim may not share its process with a thread.
    let mut arguments = std::env::args_os();
    if arguments.nth(1).is_some_and(|word| word == "oci-shim") {
        return barque_runtime_oci::shim_main(arguments);
    }
    let options = Options::parse();
    let role = match options.command {
        Command::Server(options) => server::run(options),
        Command::Agent(options) => agent::run(options),
        Command::Dev(options) => dev::run(options),
        Command::Authority(Authority::Lost(command)) => {
            return client::run(barque_cli::run_revocation(command));
        }
        Command::Authority(Authority::Own(command)) => authority::run(command),
        Command::Recover(options) => recover::run(&options),
        Command::Restore(options) => restore::run(&options),
        Command::Unlock(options) => unlock::run(&options),
        Command::DemoWeb(options) => demo_web::run(options),
        Command::Doctor(options) => return doctor::run(options),
        Command::Client(command) => return client::run(barque_cli::run(*command)),
    };
    match role {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("barque: {error}");
            ExitCode::FAILURE
        }
    }
}
