//! Drivers that launch and terminate machines for capacity providers and Auto Scaling groups.

mod command;
mod payload;
mod process;
mod webhook;

pub use process::user_data::kill_all as kill_user_data;

use barque_controller::{MachineProvisioner, ProviderError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

/// The `[machines]` table of the master configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "driver", rename_all = "lowercase", deny_unknown_fields)]
pub enum MachinesConfig {
    /// Runs agents on this host, for development and tests.
    Process {
        /// Configuration template for the agents. The name, directories and group are overridden.
        agent: PathBuf,
        /// Parent directory of the agents' files.
        dir: PathBuf,
        /// Zones to assign round-robin. If empty, the template's zone is used.
        #[serde(default)]
        zones: Vec<String>,
        /// Whether user data that an administrator wrote is executed on this host, as the master's user or, for
        /// root, as user 65534. Otherwise only its common `ECS_` settings apply.
        #[serde(default)]
        run_user_data: bool,
        /// Environment variables of user data, such as `AWS_ENDPOINT_URL`.
        #[serde(default)]
        user_data_environment: BTreeMap<String, String>,
    },
    /// Runs a user-supplied executable that calls the machine provider.
    Command {
        /// Executable and arguments.
        command: Vec<String>,
    },
    /// Sends the desired state to a user-supplied service as a signed POST request.
    Webhook {
        /// URL of the service.
        url: String,
        /// Shared secret for request signatures.
        secret: String,
    },
}

impl MachinesConfig {
    /// Creates the configured driver. With the CA file `authority`, the driver `process` issues its agents' join tokens.
    ///
    /// # Errors
    ///
    /// Returns an error if the configuration is invalid.
    pub fn driver(&self, authority: Option<PathBuf>) -> Result<Arc<dyn MachineProvisioner>, ProviderError> {
        Ok(match self.clone() {
            Self::Process { agent, dir, zones, run_user_data, user_data_environment } => {
                Arc::new(process::LocalAgents {
                    agent,
                    dir,
                    zones,
                    run_user_data,
                    user_data_environment,
                    authority,
                })
            }
            Self::Command { command } => Arc::new(command::CommandDriver { command }),
            Self::Webhook { url, secret } => Arc::new(webhook::Webhook::new(url, secret)?),
        })
    }
}
