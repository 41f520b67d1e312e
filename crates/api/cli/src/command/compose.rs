//! `barque compose`.
//!
//! All state of a project is in the cluster: tags and labels mark its resources, and parameters record its completed
//! jobs. Every step compares before it changes, so an interrupted command can be repeated.

mod balancer;
mod difference;
mod down;
mod exec;
mod groups;
mod images;
mod jobs;
mod lifecycle;
mod ps;
mod run;
mod secrets;
mod services;
mod session;
mod status;
mod up;
mod validate;
mod volumes;

use super::logs::Logs;
use crate::DefinitionDecoder;
use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, print};
use barque_compose::{Mode, Names, Options, Project, Resolved};
use clap::{Args, Subcommand};
use serde_json::json;
use session::{Pass, Session};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

/// Options of `barque compose`.
#[derive(Debug, Args)]
pub struct Compose {
    /// Compose file, or - for standard input; repeat it to merge files [default: compose.yaml and
    /// compose.override.yaml]
    #[arg(long = "file", short = 'f', value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Project name [default: the file's `name`, or else that of its directory]
    #[arg(long, short = 'p', global = true, value_name = "NAME")]
    project_name: Option<String>,
    /// Directory against which relative paths are resolved [default: that of the first file]
    #[arg(long, global = true, value_name = "DIR")]
    project_directory: Option<PathBuf>,
    /// File with variables for interpolation; repeatable [default: .env]
    #[arg(long = "env-file", global = true, value_name = "FILE")]
    env_files: Vec<PathBuf>,
    /// Enable the services of a profile; repeatable
    #[arg(long = "profile", global = true, value_name = "NAME")]
    profiles: Vec<String>,
    /// Cluster name
    #[arg(long, global = true, default_value = "default")]
    cluster: String,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create or update the project, changing only what differs, and wait until it is ready
    Up {
        #[command(flatten)]
        deployment: up::DeploymentArgs,
        #[command(flatten)]
        up: up::UpArgs,
    },
    /// Show what `up` would change, without building images
    Diff(up::DeploymentArgs),
    /// Show the project's services, and why any of them is not ready
    Ps {
        #[command(flatten)]
        output: Output,
        #[command(flatten)]
        target: Target,
    },
    /// Print the logs of the project's tasks
    Logs {
        /// Only these services
        #[arg(value_name = "SERVICE")]
        services: Vec<String>,
        /// Keep printing new lines, including those of tasks that start later
        #[arg(long, short = 'f')]
        follow: bool,
        /// Only lines since a duration ago (5m, 2h) or a time (2026-11-23T10:00:00Z)
        #[arg(long, value_parser = super::logs::since)]
        since: Option<u64>,
        /// Only this many of the most recent lines of each container
        #[arg(long, short = 'n', default_value_t = 0, value_name = "LINES")]
        tail: u32,
        /// Prefix each line with its timestamp
        #[arg(long, short = 't')]
        timestamps: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Run a command in a running task of a service
    Exec(exec::Exec),
    /// Run a command once, in a new task with a service's settings
    Run(run::Run),
    /// Stop services, and keep them stopped until `start` or `up`
    Stop(lifecycle::Selection),
    /// Start services that are stopped or have exited
    Start(lifecycle::Selection),
    /// Replace the tasks of services, without applying changes to the files
    Restart(lifecycle::Selection),
    /// Delete the project, except its volumes, images and stored logs
    Down(down::Down),
    /// Print the ECS task definitions and services as JSON; needs no installation
    Convert {
        /// Only these services and their dependencies
        #[arg(value_name = "SERVICE")]
        services: Vec<String>,
    },
}

impl Compose {
    pub(super) async fn run(self, decode: DefinitionDecoder) -> Result<ExitCode, Error> {
        let is_piped = self.files.iter().any(|file| file.as_os_str() == "-");
        let variables =
            std::env::vars_os().filter_map(|(name, it)| name.into_string().ok().zip(it.into_string().ok()));
        let options = Options {
            working_directory: std::env::current_dir()?,
            standard_input: is_piped.then(|| std::io::read_to_string(std::io::stdin())).transpose()?,
            files: self.files,
            project_directory: self.project_directory,
            env_files: self.env_files,
            environment: variables.collect(),
            name: self.project_name,
            profiles: self.profiles,
            cluster: self.cluster.rsplit('/').next().unwrap_or_default().to_owned(),
            ..Options::default()
        };
        let outcome = match self.action {
            Action::Exec(exec) => return exec.run(&options).await,
            Action::Run(run) => return run.run(options, decode).await,
            Action::Stop(selection) => selection.stop(&options).await,
            Action::Start(selection) => selection.start(&options, false).await,
            Action::Restart(selection) => selection.start(&options, true).await,
            Action::Up { deployment, up } => up::up(options, &deployment, &up, decode).await,
            Action::Diff(deployment) => up::diff(options, &deployment, decode).await,
            Action::Ps { output, target } => ps::print(&open(&options, &target).await?, output).await,
            Action::Logs { services, follow, since, tail, timestamps, target } => {
                let families = ps::families(&open(&options, &target).await?, &services).await?;
                Logs::of_families(families, (options.cluster, target), (follow, timestamps), (since, tail))
                    .run()
                    .await
            }
            Action::Down(down) => down.run(&open(&options, &down.target).await?, &options).await,
            Action::Convert { services } => {
                convert(&validate::load(&Options { services, ..options }, decode, &[], &mut BTreeSet::new())?)
            }
        };
        outcome.map(|()| ExitCode::SUCCESS)
    }
}

/// Connects to the cluster of a project whose files need not be valid.
async fn open(options: &Options, target: &Target) -> Result<Session, Error> {
    let names = barque_compose::names(options).map_err(|diagnostics| {
        diagnostics.iter().for_each(|diagnostic| eprintln!("{diagnostic}"));
        Error::Input("failed to determine the project; name it with --project-name".into())
    })?;
    Ok(Session::new(target.connect().await?, names, Pass::Apply))
}

/// Splits `SERVICE [--] COMMAND...`. They are parsed as one list, so that the command's options are not taken as ours.
fn split_command(words: Vec<String>) -> (String, Vec<String>) {
    let mut words = words.into_iter().peekable();
    let service = words.next().unwrap_or_default();
    words.next_if_eq("--");
    (service, words.collect())
}

/// Returns the values that stand in for those of a cluster.
fn unresolved(names: &Names) -> Resolved {
    Resolved { region: "${Region}".into(), execution_role: names.role(), ..Resolved::default() }
}

fn convert(project: &Project) -> Result<(), Error> {
    let resolved = unresolved(&project.names);
    let definitions: Vec<_> =
        project.services.iter().map(|it| project.task_definition(it, &resolved)).collect();
    let requests = |are_jobs: bool| -> Vec<_> {
        let selected = project.services.iter().filter(|service| (service.mode == Mode::Job) == are_jobs);
        selected.map(|service| project.request(service, &resolved)).collect()
    };
    print(&format!(
        "{:#}",
        json!({"taskDefinitions": definitions, "services": requests(false), "jobs": requests(true)})
    ))
}
