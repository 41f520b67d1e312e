//! Who starts and stops machines for capacity providers with managed scaling.

mod command;
mod process;
mod webhook;

use barque_controller::{Machines, ProviderError};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::Arc;

/// `[machines]` of a master's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "driver", rename_all = "lowercase", deny_unknown_fields)]
pub(crate) enum MachinesConfig {
    /// Agents on this machine, for development and tests.
    Process {
        /// Configuration that the agents get, but for their names, directories and group.
        agent: PathBuf,
        /// Where they keep their files.
        dir: PathBuf,
        /// Their zones, in turn; without any, that of the configuration.
        #[serde(default)]
        zones: Vec<String>,
    },
    /// A program of the owner, that talks to whatever the machines come from.
    Command {
        /// Program and arguments.
        command: Vec<String>,
    },
    /// A service of the owner: it gets a signed POST with the wish.
    Webhook {
        /// Where.
        url: String,
        /// What both sides sign with.
        secret: String,
    },
}

impl MachinesConfig {
    /// The driver.
    ///
    /// # Errors
    /// In words, if it cannot work as it is configured.
    pub(crate) fn driver(&self) -> Result<Arc<dyn Machines>, ProviderError> {
        Ok(match self.clone() {
            Self::Process { agent, dir, zones } => Arc::new(process::LocalAgents { agent, dir, zones }),
            Self::Command { command } => Arc::new(command::Program { command }),
            Self::Webhook { url, secret } => Arc::new(webhook::Webhook::new(url, secret)?),
        })
    }
}
