//! Generates shell completions and manual pages from the complete command tree.

use super::help;
use barque_daemon::error::Error;
use clap::Args;
use clap_complete::Shell;
use std::io::Write;
use std::path::PathBuf;

/// Options of `barque completions`.
#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// Shell to generate completions for
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    pub(crate) fn run(self) -> Result<(), Error> {
        // The generator panics if its output is closed.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut help::command(), "barque", &mut script);
        Ok(std::io::stdout().write_all(&script)?)
    }
}

/// Options of `barque manual-pages`.
#[derive(Debug, Args)]
pub(crate) struct ManualPages {
    /// Existing directory that receives one page for each command
    dir: PathBuf,
}

impl ManualPages {
    pub(crate) fn run(self) -> Result<(), Error> {
        let written = clap_mangen::generate_to(help::command(), &self.dir);
        written.map_err(|error| format!("failed to write to {}: {error}", self.dir.display()).into())
    }
}
