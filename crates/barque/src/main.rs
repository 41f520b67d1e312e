//! Barque is a self-hosted Amazon ECS. This is the single binary for all roles.
//!
//! `barque server` runs a master, `barque agent` runs containers on a host and `barque dev` starts a complete
//! local installation. The other subcommands are operator tools.
//!
//! **Invariants**
//! - No thread or async runtime is created before the role is known, because the `oci` runtime's shim must
//!   stay single-threaded.
//! - A process that cannot continue (after a failed fsync or a state divergence) prints the reason and exits
//!   with a non-zero code.
//!
//! **Not here**: the subcommands, which are in `crates/program` and `barque-cli`. This crate parses the command line
//! and dispatches it.

mod client;
mod options;
mod remedy;
mod trust_store;

use barque_daemon::authority::{self, Authority};
use barque_daemon::{agent, proxy, server, unlock};
use barque_doctor::support_bundle;
use barque_host::fault::stress;
use barque_install::{recover, restore, settings};
use options::{Command, Options};
use std::process::ExitCode;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    // Must come first, because the shim has to be single-threaded.
    let mut arguments = std::env::args_os();
    match arguments.nth(1).as_ref().and_then(|argument| argument.to_str()) {
        Some("oci-shim") => return barque_runtime_oci::shim_main(arguments),
        Some(stress::COMMAND) => return stress::main(arguments),
        _ => {}
    }

    let options = Options::from_command_line();
    if matches!(options.command, Command::Server(_) | Command::Agent(_) | Command::Restore(_))
        && let Err(error) = trust_store::ensure()
    {
        eprintln!("barque: failed to provide CA certificates: {error}; install the package ca-certificates");
    }

    let result = match options.command {
        Command::Install(command) => barque_install::run(command),
        Command::Server(options) => {
            let config = options.config.clone();
            server::run(options).map_err(|error| remedy::append(&error, "server", Some(&config)))
        }
        Command::Agent(options) => {
            let config = options.config.clone();
            agent::run(options).map_err(|error| remedy::append(&error, "agent", config.as_deref()))
        }
        Command::Proxy(options) => proxy::run(&options),
        Command::DnsStandby(options) => barque_daemon::dns_standby::run(&options),
        Command::Dev(options) => barque_dev::run(options),
        Command::Authority(Authority::Lost(command)) => {
            return client::run(barque_cli::run_revocation(command));
        }
        Command::Authority(Authority::Own(command)) => authority::run(command),
        Command::Config(command) => settings::run(command),
        Command::Recover(options) => recover::run(&options),
        Command::Restore(options) => restore::run(&options),
        Command::SupportBundle(options) => support_bundle::run(options),
        Command::Unlock(options) => unlock::run(&options),
        Command::Completions(options) => options.run(),
        Command::ManualPages(options) => options.run(),
        Command::Doctor(options) => return barque_doctor::run(options),
        Command::Client(command) => {
            let decode: barque_cli::DefinitionDecoder = |text| Ok(barque_ecs::decode_definition_file(text)?);
            return client::run(barque_cli::run(*command, decode));
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("barque: {error}");
            ExitCode::FAILURE
        }
    }
}
