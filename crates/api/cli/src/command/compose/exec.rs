//! `barque compose exec`.

use super::services;
use crate::command::{exec, task};
use crate::connection::Target;
use crate::error::Error;
use crate::terminal::RawTerminal;
use barque_compose::Options;
use clap::Args;
use std::num::NonZeroUsize;
use std::process::ExitCode;

/// Options of `barque compose exec`.
#[derive(Debug, Args)]
pub(super) struct Exec {
    /// Allocate no terminal; by default, the command has one if this command does
    #[arg(long = "no-tty", short = 'T', alias = "no-TTY")]
    no_tty: bool,
    /// Accepted for scripts that were written for Docker Compose; this is the default
    #[arg(long, short = 'i', hide = true)]
    interactive: bool,
    /// Accepted for scripts that were written for Docker Compose; this is the default
    #[arg(long, short = 't', hide = true)]
    tty: bool,
    /// Which of the service's tasks to use, counting from the oldest
    #[arg(long, default_value = "1", value_name = "NUMBER")]
    index: NonZeroUsize,
    #[command(flatten)]
    target: Target,
    /// The service, then the command and its arguments
    #[arg(trailing_var_arg = true, required = true, num_args = 2.., value_names = ["SERVICE", "COMMAND"])]
    words: Vec<String>,
}

impl Exec {
    pub(super) async fn run(self, options: &Options) -> Result<ExitCode, Error> {
        let session = super::open(options, &self.target).await?;
        let (service, command) = super::split_command(self.words);
        super::lifecycle::select(&session, std::slice::from_ref(&service)).await?;

        let tasks = services::running_tasks(&session, &service).await?;
        let Some(view) = tasks.get(self.index.get() - 1) else {
            return Err(Error::NotReached(format!(
                "the service {service} has no running task number {}; `barque compose ps` shows its state",
                self.index
            )));
        };

        let has_tty = !self.no_tty && RawTerminal::is_available();
        let place = (options.cluster.clone(), self.target);
        exec::Exec::in_task(task::id(Some(view)), place, (true, has_tty), command).run().await
    }
}
