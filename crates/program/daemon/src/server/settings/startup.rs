//! The installation's settings that a master reads only when it starts.
//!
//! A master cannot read the replicated document that early, so it saves these settings in its data directory and
//! restarts. The masters take turns, which keeps the quorum.

use super::document::STARTUP_KEYS;
use super::{APPLY_BACKOFF, ServerConfig, Settings, SettingsError};
use crate::config::{self, FileError};
use barque_operations::Consistency;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;
use toml::{Table, Value};

const FILE_NAME: &str = "settings.toml";
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between the restarts of two masters. By then, a master that has not returned is known to be down.
const TURN_MS: u64 = 10_000;

/// The content of [`FILE_NAME`].
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Saved {
    /// The installation's values.
    values: Table,
    /// The values that `server.toml` had at the time. A value that has been edited since takes precedence.
    file: Table,
}

impl Saved {
    /// A file that is missing or damaged counts as empty, because the master saves it again.
    fn read(data_dir: &Path) -> Self {
        config::read(&data_dir.join(FILE_NAME)).unwrap_or_default()
    }

    fn overlay(self, mut file: Table) -> Table {
        for (key, value) in self.values {
            if file.get(&key) == self.file.get(&key) {
                file.insert(key, value);
            }
        }
        file
    }
}

/// Returns the configuration with which the master of the file at `path` starts.
///
/// # Errors
///
/// See [`config::read`].
pub fn read_config(path: &Path) -> Result<ServerConfig, FileError> {
    let config: ServerConfig = config::read(path)?;
    let table = Saved::read(&config.data_dir).overlay(config::read(path)?);
    Ok(table.try_into().unwrap_or(config))
}

/// Returns the entries of `settings` that have one of `STARTUP_KEYS`.
pub fn select(settings: &Table) -> Table {
    let mut selected = settings.clone();
    selected.retain(|key, _| STARTUP_KEYS.contains(&key));
    selected
}

/// Returns the value of each of [`STARTUP_KEYS`] in `config`, including the defaults.
pub(super) fn values_of(config: &ServerConfig) -> Result<Table, SettingsError> {
    let mut values = select(&Table::try_from(config).map_err(SettingsError::invalid)?);
    values.insert("registry_address".into(), config.registry_address().into());
    values.insert("timing".into(), Value::try_from(config.timing).map_err(SettingsError::invalid)?);
    Ok(values)
}

impl Settings {
    /// Returns a key of `values` that this process has started with another value of.
    pub(super) fn outdated_key<'a>(&self, values: &'a Table) -> Option<&'a str> {
        let differs =
            |key: &str| values.get(key).is_some_and(|value| self.started_with.get(key) != Some(value));
        values.keys().map(String::as_str).find(|key| STARTUP_KEYS.contains(key) && differs(key))
    }

    /// Returns when this master must restart to apply its settings. Unless it `is_unattended`, it only saves
    /// them for the operator's next restart.
    pub(in crate::server) async fn wait_for_restart(&self, is_unattended: bool) {
        let mut changes = self.subscribe();
        loop {
            match self.prepare_restart(is_unattended).await {
                Ok(Restart::Now) => return tracing::info!("restarting to apply the installation's settings"),
                Ok(Restart::Unnecessary) => drop(changes.changed().await),
                Ok(Restart::Later) => {}
                Err(error) => {
                    tracing::warn!(%error, "failed to prepare a restart with new settings; retrying");
                    tokio::time::sleep(APPLY_BACKOFF).await;
                }
            }

            // This also lets the call that has changed the settings return.
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn prepare_restart(&self, is_unattended: bool) -> Result<Restart, SettingsError> {
        let data_dir = self.current.borrow().data_dir.clone();
        let is_outdated = self.outdated_key(&self.desired()?.values).is_some();
        if !is_outdated && !data_dir.join(FILE_NAME).exists() {
            return Ok(Restart::Unnecessary);
        }

        // A master that is replaying its log sees values that have long been replaced.
        if self.operations.ready(Consistency::Linearizable).await.is_err() {
            return Ok(Restart::Later);
        }

        let mut document = self.desired()?;
        let saved = Saved { values: select(&document.values), file: select(&self.file) };
        tokio::task::spawn_blocking(move || save(&data_dir, &saved))
            .await
            .map_err(SettingsError::invalid)??;

        if !is_unattended || self.outdated_key(&document.values).is_none() {
            return Ok(Restart::Unnecessary);
        }

        let replica = self.operations.replica();
        let health = replica.health();
        let now_ms = replica.now().0;
        let can_be_spared = health.failure_tolerance > 0 || health.faults.is_empty();
        if !can_be_spared || now_ms.abs_diff(document.restarted_at_ms) < TURN_MS {
            return Ok(Restart::Later);
        }

        // The commit is conditional, so only one master gets the turn.
        document.restarted_at_ms = now_ms;
        Ok(if self.commit(&document).await.is_ok() { Restart::Now } else { Restart::Later })
    }
}

enum Restart {
    Now,
    Later,
    Unnecessary,
}

fn save(data_dir: &Path, saved: &Saved) -> Result<(), SettingsError> {
    if Saved::read(data_dir) == *saved {
        return Ok(());
    }

    let path = data_dir.join(FILE_NAME);
    let text = toml::to_string(saved).map_err(SettingsError::invalid)?;
    barque_files::durable::write(&path, text.as_bytes())
        .map_err(|source| SettingsError::Save { path, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edited_file_takes_precedence_over_saved_value() {
        let table = |text: &str| text.parse::<Table>().unwrap();
        let saved =
            || Saved { values: table("timing = 'wan'\nlost_after_ms = 9000"), file: table("timing = 'lan'") };

        assert_eq!(saved().overlay(table("timing = 'lan'")), saved().values);
        assert_eq!(
            saved().overlay(table("timing = 'regional'")),
            table("timing = 'regional'\nlost_after_ms = 9000")
        );
    }
}
