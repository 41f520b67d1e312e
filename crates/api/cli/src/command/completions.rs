//! `barque completions`.

use super::Command;
use crate::error::Error;
use clap::{Args, Subcommand};
use clap_complete::Shell;

/// Options of `barque completions`.
#[derive(Debug, Args)]
pub struct Completions {
    /// Shell to generate completions for
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    pub(super) fn run(self) -> Result<(), Error> {
        let mut command = Command::augment_subcommands(clap::Command::new("barque"));
        clap_complete::generate(self.shell, &mut command, "barque", &mut std::io::stdout());
        Ok(())
    }
}
