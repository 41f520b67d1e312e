//! Policy for remote operator actions on the host. The host's owner sets it, not the administrator of the
//! masters.

use serde::{Deserialize, Serialize};

/// The agent's configuration does not allow an operation.
#[derive(Debug, thiserror::Error)]
#[error(
    "operators may not {action}: set `{key} = true` under `[operators]` in the agent's configuration and restart the agent"
)]
pub(crate) struct OperationDisabled {
    key: &'static str,
    action: &'static str,
}

/// The actions that operators may perform. Potentially harmful ones are disabled by default; pruning and
/// collection affect only the agent's own data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OperatorPolicy {
    /// Allows running commands as the agent's user (`barque instance run`).
    pub commands: bool,
    /// Allows replacing the agent binary (`barque instance update-agent`).
    pub updates: bool,
}

impl OperatorPolicy {
    /// Checks that operators may run commands.
    ///
    /// # Errors
    ///
    /// Returns an error naming the setting to enable.
    pub(crate) fn admit_command(&self) -> Result<(), OperationDisabled> {
        admit(self.commands, "commands", "run commands on this host")
    }

    /// Checks that operators may replace the agent binary.
    ///
    /// # Errors
    ///
    /// Returns an error naming the setting to enable.
    pub(crate) fn admit_update(&self) -> Result<(), OperationDisabled> {
        admit(self.updates, "updates", "update the agent on this host")
    }
}

fn admit(is_allowed: bool, key: &'static str, action: &'static str) -> Result<(), OperationDisabled> {
    if is_allowed {
        return Ok(());
    }
    Err(OperationDisabled { key, action })
}
