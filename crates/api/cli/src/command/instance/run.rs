//! `barque instance run`.

use super::sink::Sink;
use super::update_agent::UpdateAgent;
use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, print, table};
use crate::selection::{self, Selection};
use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action as Wanted;
use barque_proto::control::v1::machines_client::MachinesClient;
use barque_proto::control::v1::run_command_response::Message;
use barque_proto::control::v1::{InstanceView, RunCommandRequest};
use clap::{Args, ValueEnum};
use futures::{StreamExt, stream};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;
use tonic::transport::Channel;

/// A command returned no exit code on an instance.
#[derive(Debug, thiserror::Error)]
enum RunError {
    #[error("the agent is not connected")]
    Disconnected,
    #[error("{}", .0.message())]
    Rpc(#[from] tonic::Status),
    #[error(transparent)]
    Output(#[from] std::io::Error),
    /// The error that the agent reported.
    #[error("{0}")]
    Agent(String),
    #[error("the connection closed before the command finished")]
    ConnectionClosed,
}

/// Instances at a time: enough for a fleet, and what they say can still be read.
const PARALLEL: u16 = 16;

/// Options of `barque instance run`.
#[derive(Debug, Args)]
pub struct Run {
    #[command(flatten)]
    selection: Selection,
    /// Do this instead of running a command; every agent lets operators
    #[arg(long, value_enum, conflicts_with = "command")]
    action: Option<Action>,
    /// Kill the command after so many seconds, with all that it has started
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..=86_400))]
    timeout: u32,
    /// On how many instances at a time [default: 16, and 1 for `update-agent`]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=256))]
    parallel: Option<u16>,
    /// A file that each command gets as its standard input, such as a script for `sh`; at most a MiB
    #[arg(long, value_name = "FILE", conflicts_with = "action")]
    input: Option<PathBuf>,
    /// Where `collect-logs` puts the archives
    #[arg(long, value_name = "DIR", default_value = ".")]
    to: PathBuf,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
    /// Program and arguments
    #[arg(last = true, required_unless_present = "action", value_name = "COMMAND")]
    command: Vec<String>,
}

/// What every agent can do by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Remove the images that no task needs
    PruneImages,
    /// Get what agents have logged, with how they and their machines are, as one archive for each
    CollectLogs,
    /// Bring agents to the release of the masters, as `barque instance update-agent` does
    UpdateAgent,
}

/// What became of it on one instance.
#[derive(Debug, Serialize)]
struct Done {
    instance: String,
    name: String,
    /// Absent if it was not run, or was killed.
    exit_code: Option<i32>,
    error: String,
    seconds: f32,
    stdout: String,
    stderr: String,
}

impl Run {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        if self.action == Some(Action::UpdateAgent) {
            let Self { selection, parallel, timeout, target, .. } = self;
            let update = UpdateAgent::to_masters(selection, parallel.unwrap_or(1), timeout.into(), target);
            return update.run().await.map(|()| ExitCode::SUCCESS);
        }
        let command = self.wanted()?;
        let channel = self.target.connect().await?;
        let instances = self.selection.find(channel.clone()).await?;
        let width = instances.iter().map(|view| selection::name(view).len()).max().unwrap_or_default();
        let runs = instances.iter().map(|view| self.on(channel.clone(), view, command.clone(), width));
        let mut done: Vec<Done> =
            stream::iter(runs).buffer_unordered(self.parallel.unwrap_or(PARALLEL).into()).collect().await;
        done.sort_by(|one, other| one.name.cmp(&other.name));
        if self.output.is_json() {
            let text = serde_json::to_string_pretty(&serde_json::json!({ "instances": done }));
            print(&text.map_err(std::io::Error::from)?)?;
        } else {
            // Words for people: standard output is the commands'.
            eprintln!("\n{}", summary(&done));
        }
        let is_well = done.iter().all(|done| done.exit_code == Some(0));
        Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn wanted(&self) -> Result<MachineCommand, Error> {
        let unreadable =
            |path: &Path, error| Error::Input(format!("cannot read {}: {error}", path.display()));
        let input =
            self.input.as_ref().map(|path| std::fs::read(path).map_err(|error| unreadable(path, error)));
        let action = match self.action {
            None | Some(Action::UpdateAgent) => Wanted::Unspecified,
            Some(Action::PruneImages) => Wanted::PruneImages,
            Some(Action::CollectLogs) => Wanted::CollectLogs,
        };
        Ok(MachineCommand {
            command: self.command.clone(),
            action: action.into(),
            time_limit_s: self.timeout,
            input: input.transpose()?.unwrap_or_default().into(),
        })
    }

    async fn on(&self, channel: Channel, view: &InstanceView, command: MachineCommand, width: usize) -> Done {
        let (instance, name) = (selection::id(view), selection::name(view));
        let begun = Instant::now();
        let sink = match self.action {
            Some(Action::CollectLogs) => Sink::file(&self.to, &name, &instance),
            _ if self.output.is_json() => Ok(Sink::kept()),
            _ => Ok(Sink::lines(format!("{name:width$} | "))),
        };
        let (ended, sink) = match sink {
            Err(error) => (Err(error.into()), Sink::kept()),
            Ok(_) if !selection::is_connected(view) => (Err(RunError::Disconnected), Sink::kept()),
            Ok(mut sink) => {
                let request = RunCommandRequest {
                    cluster: self.selection.cluster.clone(),
                    instance: instance.clone(),
                    command: Some(command),
                };
                (follow(channel, request, &mut sink).await, sink)
            }
        };
        let (stdout, stderr) = sink.finish();
        let (exit_code, error) = match ended {
            Ok(code) => (Some(code), String::new()),
            Err(error) => (None, error.to_string()),
        };
        Done { instance, name, exit_code, error, seconds: begun.elapsed().as_secs_f32(), stdout, stderr }
    }
}

/// Runs it on one instance; its exit code, or why it has none.
async fn follow(channel: Channel, request: RunCommandRequest, sink: &mut Sink) -> Result<i32, RunError> {
    let mut answers = MachinesClient::new(channel).run_command(request).await?.into_inner();
    loop {
        match answers.message().await?.and_then(|answer| answer.message) {
            Some(Message::Output(output)) => {
                sink.take(&output.data, output.stderr)?;
            }
            Some(Message::End(end)) if end.error.is_empty() => return Ok(end.exit_code),
            Some(Message::End(end)) => return Err(RunError::Agent(end.error)),
            None => return Err(RunError::ConnectionClosed),
        }
    }
}

fn summary(done: &[Done]) -> String {
    let row = |done: &Done| {
        let exit = done.exit_code.map_or_else(|| "-".into(), |code| code.to_string());
        vec![done.name.clone(), exit, format!("{:.1}s", done.seconds), done.error.clone()]
    };
    table(&["instance", "exit", "time", ""], done.iter().map(row))
}
