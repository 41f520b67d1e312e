//! The `--config` option of commands that run on the host of a master.

use super::ServerConfig;
use super::settings::startup::read_config;
use crate::config::FileError;
use clap::Args;
use std::path::PathBuf;

/// Selects the master for a command that runs on the master's host.
#[derive(Debug, Args)]
pub struct OfMaster {
    /// Configuration file of the master
    #[arg(
        long = "config",
        value_name = "FILE",
        env = "BARQUE_SERVER_CONFIG",
        default_value = "/etc/barque/server.toml"
    )]
    pub file: PathBuf,
}

impl OfMaster {
    /// Reads the master's configuration.
    ///
    /// # Errors
    ///
    /// See [`read_config`].
    pub fn read(&self) -> Result<ServerConfig, FileError> {
        read_config(&self.file)
    }
}
