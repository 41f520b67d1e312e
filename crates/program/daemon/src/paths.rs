//! The paths of an installed host that both the installer and the agent need.

use crate::config;
use crate::server::ServerConfig;
use std::path::{Path, PathBuf};

/// The configuration file of an installed master.
pub const MASTER_CONFIG_FILE: &str = "/etc/barque/server.toml";
/// The default data directory of an installed master.
pub const MASTER_DATA_DIR: &str = "/var/lib/barque/server";
/// The default data directory of an agent.
pub const AGENT_DATA_DIR: &str = "/var/lib/barque/agent";
/// Holds the configuration and the CA after `barque uninstall`, because the data is useless without them.
pub const RETAINED_DIR: &str = "/var/lib/barque/uninstalled";

/// Returns where `barque uninstall` keeps `file`.
pub fn retained(file: &Path) -> PathBuf {
    Path::new(RETAINED_DIR).join(file.file_name().unwrap_or_default())
}

/// Returns `file` if it exists, or else its retained copy if that exists.
pub fn find(file: &Path) -> Option<PathBuf> {
    [file.to_owned(), retained(file)].into_iter().find(|path| path.exists())
}

/// Returns the data directory that this host's master has, or would get.
pub(crate) fn master_data_dir() -> PathBuf {
    let file = find(Path::new(MASTER_CONFIG_FILE));
    let existing = file.and_then(|file| config::read::<ServerConfig>(&file).ok());
    existing.map_or_else(|| MASTER_DATA_DIR.into(), |master| master.data_dir)
}
