//! `barque compose run`.

use super::session::Pass;
use super::up::{Deployment, DeploymentArgs};
use super::{jobs, services};
use crate::DefinitionDecoder;
use crate::command::attach::Attached;
use crate::command::definition;
use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use barque_compose::{OneOff, Options};
use clap::Args;
use rustix::event::{PollFd, PollFlags, Timespec};
use serde_json::json;
use std::io::IsTerminal;
use std::process::ExitCode;

/// How long the writer of a pipe has to produce its first byte.
const INPUT_TIMEOUT: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Options of `barque compose run`.
#[derive(Debug, Args)]
pub(super) struct Run {
    /// Print the task's ID instead of waiting for it
    #[arg(long, short = 'd')]
    detach: bool,
    /// Set a variable, or pass this process's; repeatable
    #[arg(long, short = 'e', value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// Replace the entry point with this program
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    /// Run as this user
    #[arg(long, short = 'u')]
    user: Option<String>,
    /// Run in this directory
    #[arg(long, short = 'w', value_name = "DIR")]
    workdir: Option<String>,
    /// Do not deploy the services on which this one depends
    #[arg(long)]
    no_deps: bool,
    /// Keep the deployed images of services that have a `build` key
    #[arg(long)]
    no_build: bool,
    /// Accepted for scripts that were written for Docker Compose; this is the default
    #[arg(long, hide = true)]
    rm: bool,
    /// Accepted for scripts that were written for Docker Compose; the task never has a terminal or input
    #[arg(long = "no-tty", short = 'T', alias = "no-TTY", hide = true)]
    no_tty: bool,
    /// Use this execution role, by name or ARN, instead of creating one
    #[arg(long, value_name = "ROLE")]
    execution_role: Option<String>,
    /// How long to wait for each dependency
    #[arg(long, default_value_t = 300, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(..=86_400))]
    timeout: u64,
    #[command(flatten)]
    target: Target,
    /// The service, then a command that replaces the service's
    #[arg(trailing_var_arg = true, required = true, num_args = 1.., value_names = ["SERVICE", "COMMAND"])]
    words: Vec<String>,
}

impl Run {
    pub(super) async fn run(self, options: Options, decode: DefinitionDecoder) -> Result<ExitCode, Error> {
        if has_piped_input() {
            let message = "the task would not receive the standard input; pipe it to `barque compose exec`, or \
                           redirect it from /dev/null";
            return Err(Error::Input(message.into()));
        }

        let (name, command) = super::split_command(self.words.clone());
        let arguments =
            DeploymentArgs::of_service(name.clone(), self.execution_role.clone(), self.target.clone());
        let mut deployment = Deployment::open(options, &arguments, decode, Pass::Check).await?;
        deployment.prepare(!self.no_build).await?;

        let one_off = OneOff {
            entry_point: self.entrypoint.clone(),
            user: self.user.clone(),
            working_directory: self.workdir.clone(),
        };
        deployment.project.services.retain(|service| !self.no_deps || service.name == name);
        deployment.project.make_one_off(&name, &one_off);
        deployment.may_prune = false;
        let resolved = deployment.reconcile(true, self.timeout).await?;

        let Deployment { session, project, .. } = &deployment;
        let missing = || Error::Input(format!("the project has no service '{name}'"));
        let service = project.services.last().ok_or_else(missing)?;
        let definition = services::register(session, project, service, None, &resolved).await?;

        let mut request = project.request(service, &resolved);
        request["count"] = json!(1);
        request["overrides"] = json!({"containerOverrides": [{
            "name": definition.document["containerDefinitions"][0]["name"],
            "command": command, "environment": self.environment()}]});
        let ids = jobs::start(session, service, &definition, request).await?;
        let id = ids.concat();
        if self.detach {
            return print(&id).map(|()| ExitCode::SUCCESS);
        }

        let channel = session.channel.clone();
        let cluster = session.names.cluster.clone();
        Attached { channel, target: self.target, cluster, task: id }.follow(0).await
    }

    /// Returns the variables of `--env`, in the form of ECS.
    fn environment(&self) -> Vec<serde_json::Value> {
        let variables = self.env.iter().map(String::as_str).filter_map(definition::variable);
        variables.map(|(name, value)| json!({"name": name, "value": value})).collect()
    }
}

/// Returns whether the standard input is a file or pipe with data. Scripts often inherit a pipe that stays empty.
fn has_piped_input() -> bool {
    let input = std::io::stdin();
    if input.is_terminal() {
        return false;
    }

    let _ = rustix::event::poll(&mut [PollFd::new(&input, PollFlags::IN)], Some(&INPUT_TIMEOUT));
    rustix::io::ioctl_fionread(&input).is_ok_and(|count| count > 0)
}
