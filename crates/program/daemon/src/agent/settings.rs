//! Merges the agent's settings. The sources, in increasing precedence, are the configuration file,
//! `/etc/ecs/ecs.config`, the environment and the command line.
//!
//! [`table`] lists the settings. Each has one key in the file, and the other sources write their values to
//! that key, so the file's validation applies to all sources.

mod flags;
mod table;

pub(crate) use flags::Flags;

use super::AgentFile;
use crate::agent::error::ConfigError;
use crate::config;
use barque_agent::environment_variables;
use std::path::Path;
use table::{SETTINGS, Setting, UNSUPPORTED_VARIABLES};
use toml::{Table, Value};

/// Looks up a variable by name.
type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The merged settings, with a warning for each ignored variable.
pub(super) struct LoadedSettings {
    pub(super) file: AgentFile,
    pub(super) ignored: Vec<String>,
}

/// Reads and merges all sources. `file` is optional, and `ecs_config` does not have to exist.
///
/// # Errors
///
/// Returns an error if the file or a flag has an invalid value, or if a required setting is missing. Invalid
/// variables are ignored, as in the ECS agent.
pub(super) fn read(
    file: Option<&Path>,
    ecs_config: &Path,
    environment: impl Fn(&str) -> Option<String>,
    flags: &Flags,
) -> Result<LoadedSettings, ConfigError> {
    let mut table = Table::new();
    if let Some(path) = file {
        // The file is parsed twice because only typed deserialization reports the location of an error.
        config::read::<AgentFile>(path)?
            .check()
            .map_err(|error| ConfigError::InFile { path: path.to_owned(), source: Box::new(error) })?;
        table = config::read(path)?;
    }
    merge(table, ecs_config, environment, flags)
}

/// Like [`read`], for the contents of a file.
pub(super) fn merge(
    mut table: Table,
    ecs_config: &Path,
    environment: impl Fn(&str) -> Option<String>,
    flags: &Flags,
) -> Result<LoadedSettings, ConfigError> {
    let mut ignored = Vec::new();
    let lines = std::fs::read_to_string(ecs_config).unwrap_or_default();
    let in_file = |name: &str| variable_in(&lines, name);
    let ecs_config = ecs_config.display().to_string();
    let sources: [(&str, Variables<'_>); 2] = [(&ecs_config, &in_file), ("the environment", &environment)];
    for (source, variable) in sources {
        ignored.extend(unsupported_warnings(source, variable));
        for setting in SETTINGS.iter().filter(|setting| !setting.variable.is_empty()) {
            let Some(text) = lookup(setting.variable, variable) else { continue };
            let updated =
                setting.parse_variable(&text).and_then(|value| with_setting(&table, setting, value));
            match updated.and_then(|changed| parse_and_validate(&changed).map(|_| changed)) {
                Ok(changed) => table = changed,
                Err(reason) => ignored.push(format!("ignoring {} from {source}: {reason}", setting.variable)),
            }
        }
    }
    for (setting, value) in flags.all() {
        table = with_setting(&table, setting, value.clone())?;
    }
    for key in ["zone", "masters"] {
        if !table.contains_key(key) {
            return Err(ConfigError::Missing(key));
        }
    }
    Ok(LoadedSettings { file: parse_and_validate(&table)?, ignored })
}

/// Returns the last value that the text of an `ecs.config` file assigns to a variable.
pub(super) fn variable_in(ecs_config: &str, name: &str) -> Option<String> {
    let value = environment_variables(ecs_config).filter(|(existing, _)| existing == name).last();
    value.map(|(_, value)| value.trim().to_owned())
}

/// Returns the value of a variable, unless it is empty. Proxy variables are often set only in lower case.
pub(super) fn lookup(name: &str, variable: Variables<'_>) -> Option<String> {
    let value = |name: &str| variable(name).filter(|text| !text.is_empty());
    value(name).or_else(|| value(&name.to_ascii_lowercase()).filter(|_| name.ends_with("_PROXY")))
}

/// Returns a warning for each variable that is set but applies only to the ECS agent.
fn unsupported_warnings(source: &str, variable: Variables<'_>) -> Vec<String> {
    let names =
        UNSUPPORTED_VARIABLES.iter().flat_map(|(names, reason)| names.iter().map(move |name| (name, reason)));
    // Variables without the `ECS_` prefix may be meant for other programs.
    let is_set = |name: &str| name.starts_with("ECS_") && variable(name).is_some();
    let set = names.filter(|(name, _)| is_set(name));
    set.map(|(name, reason)| format!("{name} from {source} is not supported: {reason}")).collect()
}

fn parse_and_validate(table: &Table) -> Result<AgentFile, ConfigError> {
    let file: AgentFile = table.clone().try_into()?;
    file.check().map(|()| file)
}

/// Returns a copy of `table` with `setting` set to `value`. Table values are merged into the existing table.
fn with_setting(table: &Table, setting: &Setting, value: Value) -> Result<Table, ConfigError> {
    let mut changed = table.clone();
    let (parents, key) =
        setting.key.rsplit_once('.').map_or((None, setting.key), |(parents, key)| (Some(parents), key));
    let mut parent_table = &mut changed;
    for parent in parents.into_iter().flat_map(|parents| parents.split('.')) {
        let inner = parent_table.entry(parent).or_insert_with(|| Value::Table(Table::new()));
        parent_table = inner.as_table_mut().ok_or(ConfigError::NotATable(parent))?;
    }
    if let (Value::Table(additions), Some(Value::Table(existing))) = (&value, parent_table.get_mut(key)) {
        existing.extend(additions.clone());
    } else {
        parent_table.insert(key.to_owned(), value);
    }
    Ok(changed)
}

#[cfg(test)]
mod tests;
