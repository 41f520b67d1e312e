//! `barque instance run`.

use super::sink::Sink;
use super::update_agent::UpdateAgent;
use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, print, table};
use crate::selection::{self, Selection};
use barque_client::Channel;
use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action as WireAction;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use barque_proto::control::v1::run_command_response::Message;
use barque_proto::control::v1::{InstanceView, RunCommandRequest};
use clap::{Args, ValueEnum};
use futures::{StreamExt, stream};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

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

/// Default concurrency: high enough for a fleet, low enough to keep the output readable.
const DEFAULT_CONCURRENCY: u16 = 16;

/// Options of `barque instance run`.
#[derive(Debug, Args)]
pub struct Run {
    #[command(flatten)]
    selection: Selection,
    /// Run a built-in action instead of a command
    #[arg(long, value_enum, conflicts_with = "command")]
    action: Option<Action>,
    /// Kill the command and its child processes after this many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..=86_400))]
    timeout: u32,
    /// Number of instances to run on concurrently [default: 16, or 1 for `update-agent`]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=256))]
    parallel: Option<u16>,
    /// File to send to each command's standard input, such as a script for `sh`; at most 1 MiB
    #[arg(long, value_name = "FILE", conflicts_with = "action")]
    input: Option<PathBuf>,
    /// Directory in which `collect-logs` stores the archives
    #[arg(long, value_name = "DIR", default_value = ".")]
    to: PathBuf,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
    /// Command and arguments
    #[arg(last = true, required_unless_present = "action", value_name = "COMMAND")]
    command: Vec<String>,
}

/// A built-in agent action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Action {
    /// Remove images that no task uses
    PruneImages,
    /// Download each agent's logs and host diagnostics as an archive
    CollectLogs,
    /// Update agents to the masters' release, like `barque instance update-agent`
    UpdateAgent,
}

/// The result on one instance.
#[derive(Debug, Serialize)]
struct InstanceResult {
    instance: String,
    name: String,
    /// `None` if the command did not run or was killed.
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
            let update =
                UpdateAgent::to_master_binary(selection, parallel.unwrap_or(1), timeout.into(), target);
            return update.run().await.map(|()| ExitCode::SUCCESS);
        }
        let command = self.machine_command()?;
        let channel = self.target.connect().await?;
        let instances = self.selection.find(channel.clone()).await?;
        let width = instances.iter().map(|view| selection::name(view).len()).max().unwrap_or_default();
        let runs = instances.iter().map(|view| self.run_on(channel.clone(), view, command.clone(), width));
        let mut outcomes: Vec<InstanceResult> = stream::iter(runs)
            .buffer_unordered(self.parallel.unwrap_or(DEFAULT_CONCURRENCY).into())
            .collect()
            .await;
        outcomes.sort_by(|a, b| a.name.cmp(&b.name));
        if self.output.is_json() {
            let text = serde_json::to_string_pretty(&serde_json::json!({ "instances": outcomes }));
            print(&text.map_err(std::io::Error::from)?)?;
        } else {
            // Standard output is reserved for the commands' own output.
            eprintln!("\n{}", summary(&outcomes));
        }
        let all_succeeded = outcomes.iter().all(|outcomes| outcomes.exit_code == Some(0));
        Ok(if all_succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn machine_command(&self) -> Result<MachineCommand, Error> {
        let read_error =
            |path: &Path, error| Error::Input(format!("failed to read {}: {error}", path.display()));
        let input =
            self.input.as_ref().map(|path| std::fs::read(path).map_err(|error| read_error(path, error)));
        let action = match self.action {
            None | Some(Action::UpdateAgent) => WireAction::Unspecified,
            Some(Action::PruneImages) => WireAction::PruneImages,
            Some(Action::CollectLogs) => WireAction::CollectLogs,
        };
        Ok(MachineCommand {
            command: self.command.clone(),
            action: action.into(),
            time_limit_s: self.timeout,
            input: input.transpose()?.unwrap_or_default().into(),
            image: String::new(),
        })
    }

    async fn run_on(
        &self,
        channel: Channel,
        view: &InstanceView,
        command: MachineCommand,
        width: usize,
    ) -> InstanceResult {
        let instance = selection::id(view);
        let name = selection::name(view);
        let started_at = Instant::now();
        let sink = match self.action {
            Some(Action::CollectLogs) => Sink::file(&self.to, &name, &instance),
            _ if self.output.is_json() => Ok(Sink::buffer()),
            _ => Ok(Sink::lines(format!("{name:width$} | "))),
        };
        let (outcome, sink) = match sink {
            Err(error) => (Err(error.into()), Sink::buffer()),
            Ok(_) if !selection::is_connected(view) => (Err(RunError::Disconnected), Sink::buffer()),
            Ok(mut sink) => {
                let request = RunCommandRequest {
                    cluster: self.selection.cluster.clone(),
                    instance: instance.clone(),
                    command: Some(command),
                };
                (stream_command(channel, request, &mut sink).await, sink)
            }
        };
        let (stdout, stderr) = sink.finish();
        let (exit_code, error) = match outcome {
            Ok(code) => (Some(code), String::new()),
            Err(error) => (None, error.to_string()),
        };
        InstanceResult {
            instance,
            name,
            exit_code,
            error,
            seconds: started_at.elapsed().as_secs_f32(),
            stdout,
            stderr,
        }
    }
}

/// Runs the command on one instance. Returns its exit code, or the reason why it has none.
async fn stream_command(
    channel: Channel,
    request: RunCommandRequest,
    sink: &mut Sink,
) -> Result<i32, RunError> {
    let mut responses = MachineServiceClient::new(channel).run_command(request).await?.into_inner();
    loop {
        match responses.message().await?.and_then(|response| response.message) {
            Some(Message::Output(output)) => {
                sink.write(&output.data, output.stderr)?;
            }
            Some(Message::End(end)) if end.error.is_empty() => return Ok(end.exit_code),
            Some(Message::End(end)) => return Err(RunError::Agent(end.error)),
            None => return Err(RunError::ConnectionClosed),
        }
    }
}

fn summary(done: &[InstanceResult]) -> String {
    let row = |done: &InstanceResult| {
        let exit = done.exit_code.map_or_else(|| "-".into(), |code| code.to_string());
        vec![done.name.clone(), exit, format!("{:.1}s", done.seconds), done.error.clone()]
    };
    table(&["instance", "exit", "time", ""], done.iter().map(row))
}
