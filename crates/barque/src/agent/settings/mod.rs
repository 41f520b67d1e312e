//! Who may say how an agent is to be: its file, `/etc/ecs/ecs.config`, the environment, the command line. Who comes later in this
//! list counts more.
//!
//! All of them say the same settings, which [`table`] lists; a setting has one place in the file, and whoever else says it puts his
//! value there. So the file's own rules hold for everybody.

mod flags;
mod table;

pub(crate) use flags::Flags;

use super::AgentFile;
use crate::agent::error::ConfigError;
use crate::config;
use barque_agent::environment_variables;
use std::path::Path;
use table::{SETTINGS, Setting, WITHOUT_MEANING};
use toml::{Table, Value};

/// Knows variables by their names.
type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// What an agent is told, and what of it was passed over, in words.
pub(super) struct Told {
    pub(super) file: AgentFile,
    pub(super) ignored: Vec<String>,
}

/// Reads what everybody says. Without `file` there is none; `ecs_config` may be missing.
///
/// # Errors
/// A sentence that says what in the file or on the command line cannot be, or what nobody has said. A variable that makes no sense
/// is passed over, as ECS's agent does.
pub(super) fn read(
    file: Option<&Path>,
    ecs_config: &Path,
    environment: impl Fn(&str) -> Option<String>,
    flags: &Flags,
) -> Result<Told, ConfigError> {
    let mut table = Table::new();
    if let Some(path) = file {
        // Read twice: only what is read as the whole can say where in the file something is wrong.
        config::read::<AgentFile>(path)?
            .check()
            .map_err(|error| ConfigError::InFile { path: path.to_owned(), source: Box::new(error) })?;
        table = config::read(path)?;
    }
    let mut ignored = Vec::new();
    let lines = std::fs::read_to_string(ecs_config).unwrap_or_default();
    let in_file = |name: &str| {
        let value = environment_variables(&lines).filter(|(known, _)| known == name).last();
        value.map(|(_, value)| value.trim().to_owned())
    };
    let ecs_config = ecs_config.display().to_string();
    let sources: [(&str, Variables<'_>); 2] = [(&ecs_config, &in_file), ("the environment", &environment)];
    for (source, variable) in sources {
        ignored.extend(without_meaning(source, variable));
        for setting in SETTINGS.iter().filter(|setting| !setting.variable.is_empty()) {
            let Some(text) = variable(setting.variable).filter(|text| !text.is_empty()) else { continue };
            let said = setting.of_variable(&text).and_then(|value| with(&table, setting, value));
            match said.and_then(|changed| typed(&changed).map(|_| changed)) {
                Ok(changed) => table = changed,
                Err(why) => ignored.push(format!("{} of {source} is ignored: {why}", setting.variable)),
            }
        }
    }
    for (setting, value) in flags.all() {
        table = with(&table, setting, value.clone())?;
    }
    for key in ["zone", "masters"] {
        if !table.contains_key(key) {
            return Err(ConfigError::Missing(key));
        }
    }
    Ok(Told { file: typed(&table)?, ignored })
}

/// A word about each variable that only ECS's agent knows.
fn without_meaning(source: &str, variable: Variables<'_>) -> Vec<String> {
    let names = WITHOUT_MEANING.iter().flat_map(|(names, why)| names.iter().map(move |name| (name, why)));
    // The others are there for many programs.
    let is_set = |name: &str| name.starts_with("ECS_") && variable(name).is_some();
    let set = names.filter(|(name, _)| is_set(name));
    set.map(|(name, why)| format!("{name} of {source} has no meaning here: {why}")).collect()
}

fn typed(table: &Table) -> Result<AgentFile, ConfigError> {
    let file: AgentFile = table.clone().try_into()?;
    file.check().map(|()| file)
}

/// The table with a value in the place of a setting. What is a table itself is added to.
fn with(table: &Table, setting: &Setting, value: Value) -> Result<Table, ConfigError> {
    let mut changed = table.clone();
    let (parents, key) =
        setting.key.rsplit_once('.').map_or((None, setting.key), |(parents, key)| (Some(parents), key));
    let mut place = &mut changed;
    for parent in parents.into_iter().flat_map(|parents| parents.split('.')) {
        let inner = place.entry(parent).or_insert_with(|| Value::Table(Table::new()));
        place = inner.as_table_mut().ok_or(ConfigError::NotATable(parent))?;
    }
    if let (Value::Table(more), Some(Value::Table(known))) = (&value, place.get_mut(key)) {
        known.extend(more.clone());
    } else {
        place.insert(key.to_owned(), value);
    }
    Ok(changed)
}

#[cfg(test)]
mod tests;
