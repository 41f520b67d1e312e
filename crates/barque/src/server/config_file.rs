//! The `--config` option of commands that run on the host of a master.

use super::ServerConfig;
use super::settings::startup::read_config;
use crate::config::FileError;
use clap::Args;
use std::path::PathBuf;

/// Selects the master for a command that runs on the master's host.
#[derive(Debug, Args)]
pub(crate) struct OfMaster {
    /// Configuration file of the master
    #[arg(
        long = "config",
        value_name = "FILE",
        env = "BARQUE_SERVER_CONFIG",
        default_value = "/etc/barque/server.toml"
    )]
    pub(crate) file: PathBuf,
}

impl OfMaster {
    /// Reads the master's configuration.
    ///
    /// # Errors
    ///
    /// See [`read_config`].
    pub(crate) fn read(&self) -> Result<ServerConfig, FileError> {
        read_config(&self.file)
    }
}
