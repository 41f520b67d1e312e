//! The replicated document that holds the installation's settings, and its relation to a master's file.

use super::SettingsError;
use barque_identity::Sealer;
use barque_state::store::{BASE_LEVEL, Commit, Condition, Key, Row, Selector, Store, Write};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use toml::{Table, Value};

/// The kind of the document's row.
pub const KIND: &str = "settings:installation";

/// The top-level keys that running masters take from the document.
pub(crate) const LIVE_KEYS: [&str; 21] = [
    "acme",
    "api_destination_networks",
    "api_rate_administrators",
    "api_rate_users",
    "backup",
    "blobs",
    "deregister_after_s",
    "efs",
    "functions",
    "healthy_after_s",
    "kubernetes",
    "load_balancer_domain",
    "logs",
    "machines",
    "mail",
    "metrics",
    "oidc",
    "outbound_networks",
    "replace_masters_after_s",
    "stopped_tasks_kept_s",
    "stopped_tasks_max",
];

/// The keys that a master needs before it can read the document. New masters copy them into their files.
pub(crate) const STARTUP_KEYS: [&str; 5] =
    ["account", "lost_after_ms", "region", "registry_address", "timing"];

/// The settings, by table, that can also be given as `KEY_file`.
const FILE_KEYS: [(&str, &str); 2] = [("backup", "key"), ("logs", "otlp_headers")];

/// The installation's settings.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Document {
    /// The keys that are set, in the form of `server.toml`.
    pub values: Table,
    /// By key and master, the digest of the value that was last seen in the master's file.
    imported: BTreeMap<String, BTreeMap<String, String>>,
    /// The masters whose files have been imported, even if they had none of the keys.
    #[serde(default)]
    known: BTreeSet<String>,
    /// By master, the log budget that suits its disk.
    #[serde(default)]
    pub(super) log_budgets_mib: BTreeMap<String, u64>,
    /// When a master last took its turn to restart with new values of [`STARTUP_KEYS`].
    #[serde(default)]
    pub(super) restarted_at_ms: u64,
    /// The version of the row, or 0 if there is none.
    #[serde(skip)]
    version: u64,
}

fn row_key() -> Key {
    Key::new(KIND, "current")
}

impl Document {
    /// Reads the document, which is empty if nothing has been set.
    pub fn read(store: &Store, sealer: &Sealer) -> Result<Self, SettingsError> {
        let Some(found) = store.get(&row_key()) else { return Ok(Self::default()) };
        Ok(Self { version: found.version, ..Self::open(&found.row, sealer)? })
    }

    /// Returns an empty document whose commit replaces the stored one.
    pub(super) fn replacing(store: &Store) -> Self {
        Self { version: store.get(&row_key()).map_or(0, |found| found.version), ..Self::default() }
    }

    /// Decrypts the document in a row of [`KIND`].
    pub fn open(row: &Row, sealer: &Sealer) -> Result<Self, SettingsError> {
        let text = sealer.open(KIND, &row.secret).ok_or(SettingsError::Undecryptable)?;
        Ok(toml::from_str(&String::from_utf8_lossy(&text))?)
    }

    /// Returns a commit that stores the document, unless it has changed since it was read.
    pub(super) fn to_commit(&self, sealer: &Sealer) -> Result<Commit, SettingsError> {
        let text = toml::to_string(self).map_err(SettingsError::invalid)?;
        let secret = sealer.seal(KIND, text.as_bytes()).map_err(SettingsError::invalid)?;
        let row = Arc::new(Row { secret, ..Row::new(row_key(), Vec::new()) });

        let unchanged = Condition {
            selector: Selector::Key(row_key()),
            count: (self.version > 0).into(),
            version: self.version,
        };
        Ok(Commit {
            level: BASE_LEVEL,
            conditions: vec![unchanged],
            writes: vec![Write::Put { row, quota: 1 }],
        })
    }

    /// Returns the bucket that serves as the blob store, if any, with its endpoint.
    pub(super) fn bucket(&self) -> Option<(&Value, Option<&Value>)> {
        Some((get(&self.values, "blobs", "bucket")?, get(&self.values, "blobs", "endpoint")))
    }

    /// Returns the default log budget of the embedded store. As the median, it does not depend on one small disk.
    pub(super) fn log_budget_mib(&self) -> Option<u64> {
        let mut budgets: Vec<u64> = self.log_budgets_mib.values().copied().collect();
        budgets.sort_unstable();
        budgets.get(budgets.len() / 2).copied()
    }

    /// Adopts the values that have been edited in the file of `master`.
    pub(super) fn import(&mut self, master: &str, file: &Table) {
        let is_known = !self.known.insert(master.to_owned());

        for key in LIVE_KEYS.into_iter().chain(STARTUP_KEYS) {
            let Some(value) = shared_value(file, key) else { continue };
            let digest = hex::encode(Sha256::digest(value.to_string()));
            let seen = self.imported.entry(key.to_owned()).or_default();

            // A new master's file may be a template or an old copy, which must not undo later changes.
            let is_edited = match seen.get(master) {
                Some(previous) => *previous != digest,
                None => is_known || seen.is_empty() && !self.values.contains_key(key),
            };

            seen.insert(master.to_owned(), digest);
            if is_edited {
                self.values.insert(key.to_owned(), value);
            }
        }
    }

    /// Returns a master's `file` with the document's values for [`LIVE_KEYS`].
    pub(super) fn overlay(&self, file: &Table) -> Table {
        let mut table = file.clone();
        table.retain(|key, _| !LIVE_KEYS.contains(&key));
        table.extend(self.values.clone().into_iter().filter(|(key, _)| LIVE_KEYS.contains(&key.as_str())));

        if let Some(quota) = get(file, "blobs", "quota_mib")
            && let Value::Table(blobs) = table.entry("blobs").or_insert(Table::new().into())
            && !blobs.contains_key("bucket")
        {
            blobs.insert("quota_mib".into(), quota.clone());
        }
        table
    }
}

/// Returns the value of `table.key`.
pub(super) fn get<'a>(settings: &'a Table, table: &str, key: &str) -> Option<&'a Value> {
    settings.get(table)?.get(key)
}

/// Returns a file's value without the quota of the embedded store, which depends on the host's disk.
fn shared_value(file: &Table, key: &str) -> Option<Value> {
    let mut value = file.get(key)?.clone();
    if let ("blobs", Value::Table(blobs)) = (key, &mut value) {
        blobs.remove("quota_mib");
        if blobs.is_empty() {
            return None;
        }
    }
    Some(value)
}

/// Replaces the paths of secret files, which other hosts lack, with their contents in hexadecimal.
pub fn inline_files(settings: &mut Table) -> Result<(), SettingsError> {
    for (table, key) in FILE_KEYS {
        let Some(Value::Table(table)) = settings.get_mut(table) else { continue };
        let Some(path) = table.remove(&format!("{key}_file")) else { continue };

        let path = path.as_str().map_or_else(|| path.to_string(), str::to_owned);
        let content = crate::secret::read_file(Path::new(&path));
        let content = content.map_err(|source| SettingsError::File { key, path, source })?;
        table.insert(format!("{key}_hex"), hex::encode(content).into());
    }
    Ok(())
}

/// Sets each key of `changes`, and keeps the other keys of its table.
pub fn set(settings: &mut Table, changes: Table) {
    for (key, change) in changes {
        match (settings.get_mut(&key), change) {
            (Some(Value::Table(table)), Value::Table(changes)) => set(table, changes),
            (_, value) => drop(settings.insert(key, value)),
        }
    }
}

/// Removes each key of `keys`.
pub(super) fn unset(settings: &mut Table, keys: &Table) -> Result<(), SettingsError> {
    for (key, inner) in keys {
        match (settings.get_mut(key), inner) {
            (Some(Value::Table(table)), Value::Table(keys)) => unset(table, keys)?,
            (None, _) | (_, Value::Table(_)) => return Err(SettingsError::NotSet(key.clone())),
            (Some(_), _) => drop(settings.remove(key)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(text: &str) -> Table {
        text.parse().unwrap()
    }

    #[test]
    fn only_an_edited_file_changes_a_setting() {
        let mut document = Document::default();
        document.import("m1", &table("name = 'm1'\nhealthy_after_s = 1"));
        assert_eq!(document.values, table("healthy_after_s = 1"));

        set(&mut document.values, table("healthy_after_s = 2"));
        document.import("m1", &table("healthy_after_s = 1"));
        document.import("new", &table("healthy_after_s = 40"));
        document.import("m1", &Table::new());
        assert_eq!(document.values, table("healthy_after_s = 2"));

        document.import("m1", &table("healthy_after_s = 3"));
        assert_eq!(document.values, table("healthy_after_s = 3"));
    }

    #[test]
    fn quota_stays_on_its_host() {
        let file = table("blobs.quota_mib = 5");
        let mut document = Document::default();
        assert_eq!(document.overlay(&file), file);

        set(&mut document.values, table("blobs.bucket = 's3://b'"));
        document.import("m1", &file);
        assert_eq!(document.overlay(&file), table("blobs.bucket = 's3://b'"));
    }
}
