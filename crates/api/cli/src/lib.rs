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
//! - `lookup` finds an object by its name, and `document` reads the output of `show -o json` back.
//! - `output` prints tables and JSON, `wait` waits for conditions, `file` reads input files, and `terminal`
//!   handles the TTY for `exec`.

mod argument;
mod command;
mod connection;
mod container;
pub mod context;
mod diagnosis;
mod discovery;
mod document;
mod error;
mod file;
mod invoke;
mod lookup;
mod output;
mod selection;
mod stored_logs;
mod terminal;
mod upload;
mod wait;

pub use command::{Command, Revocation};
pub use output::Output;
pub use stored_logs::log_configuration;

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

/// Creates the load balancer of `barque service create --publish PORT:CONTAINER_PORT` unless it exists, adds it to
/// `request`, and returns its URL. `request` must name its cluster.
///
/// # Errors
///
/// Returns an error if a resource cannot be created, or the load balancer does not become active.
pub async fn publish(
    channel: tonic::transport::Channel,
    request: &mut barque_proto::control::v1::CreateServiceRequest,
    (listener, container): (u16, u16),
) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
    use command::lb::publish::{Ports, PublishArgs, name, url};
    let arguments = PublishArgs {
        publish: Some(Ports { listener, container, is_tcp: false }),
        health_path: None,
        domains: Vec::new(),
    };
    let channel = barque_client::Channel::from(channel);
    arguments.attach(channel.clone(), request).await?;
    let (url, problem) = url(channel, &name(&request.cluster, &request.name), &[], true).await?;
    problem.map_or(Ok(url), |problem| Err(problem.into()))
}

/// Returns the addresses that receive health alarms, each with the reason why its last delivery failed, if it did.
///
/// # Errors
///
/// Returns an error if the topics cannot be read.
pub async fn health_alarm_subscribers(
    channel: tonic::transport::Channel,
) -> Result<Vec<(String, Option<String>)>, Box<dyn std::error::Error + Send + Sync>> {
    use command::alarm::notify::{list, problem};
    let subscriptions = list(&invoke::Invoker::new(channel.into())).await?;
    Ok(subscriptions.iter().map(|each| (invoke::text(&each["Endpoint"]), problem(each))).collect())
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
